package mfscli

import (
	"bytes"
	"context"
	"encoding/json"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// sameCluster tells of Varve what a MooseFS told of itself when testdata was written.
type sameCluster struct{ st wire.Status }

func newSameCluster() *sameCluster {
	load := func(rate, writes, longest, mean float64) *wire.LoadStatus {
		bytes := math.Round(rate * writes * (mean + 0.5) / 1e6)
		w := wire.DiskWork{Seconds: 60, Writes: uint64(writes), WriteBytes: uint64(bytes), WriteSeconds: bytes / (rate + 0.5), WriteLongest: longest / 1e6}
		return &wire.LoadStatus{Minute: w, Hour: w, Day: w}
	}
	server := func(port, id string, used uint64, l *wire.LoadStatus) wire.ServerStatus {
		return wire.ServerStatus{
			ID: id, Addr: "10.77.0.1:" + port, State: "up", Version: "3.0.117", Chunks: 4, Used: used, Total: 97793294336,
			Disks: []wire.DiskStatus{{Path: "/srv/cs" + id + "/hdd/", State: "ok", Chunks: 4, Used: used, Total: 97793294336, Load: l}},
		}
	}
	matrix := make([][]uint64, 11)
	for i := range matrix {
		matrix[i] = make([]uint64, 11)
	}
	matrix[1][0], matrix[1][1], matrix[2][1], matrix[2][2] = 2, 4, 2, 1
	return &sameCluster{wire.Status{
		Time: 1798011914923922000,
		Masters: []wire.MasterStatus{
			{ID: 1, Role: "leader", Version: "3.0.117", Addr: "10.77.0.1:9421", Applied: 68, MemBytes: 481021952, LoopBusy: 0.005341426},
			{ID: 2, Role: "metalogger", Version: "3.0.117", Raft: "10.77.0.1:9419"},
		},
		Servers: []wire.ServerStatus{
			server("9502", "2", 71638429696, load(524750743, 93, 621, 122)),
			server("9501", "1", 71638388736, load(371563041, 93, 1252, 173)),
			{ID: "3", Addr: "10.77.0.1:9503", State: "down", Maintenance: true},
		},
		Mounts:  []wire.MountStatus{{Session: "1", Addr: "10.77.0.1:40000", Mount: "/mnt/mfs", Open: 10, Version: "3.0.117", Path: "/", State: "connected"}},
		Space:   wire.SpaceStatus{Total: 195586588672, Free: 52309770240},
		Chunks:  wire.ChunkStatus{Total: 9, Copies: 8, Matrix: matrix},
		Inodes:  wire.InodeStatus{Total: 13, Dirs: 3, Files: 10},
		Trash:   &wire.TrashStatus{Inodes: 1, Bytes: 3000000},
		Classes: []wire.ClassStatus{{Name: "2", Goal: 2, Files: 4, Dirs: 2, Chunks: 3, Can: true}, {Name: "3", Goal: 3, Can: true}},
	}}
}

func (c *sameCluster) Status(context.Context) (*wire.Status, error) { return &c.st, nil }

func (c *sameCluster) Missing(context.Context) ([]wire.MissingChunk, error) { return nil, nil }

func (c *sameCluster) OpenFiles(context.Context, string) (list []wire.OpenFile, err error) {
	add := func(ino uint64, path string) {
		list = append(list, wire.OpenFile{Session: "1", Ino: ino, Paths: []string{path}})
	}
	for i, path := range []string{"/d/f1", "/d/f2", "/.trash/d/f3", "/d/lock"} {
		add(uint64(3+i), path)
	}
	for i := range uint64(6) {
		add(8+i, "/one/x"+string(rune('1'+i)))
	}
	return list, nil
}

func (c *sameCluster) Exports(context.Context) (*wire.ExportList, error) {
	return nil, status.Unsupported
}

func (c *sameCluster) Locks(context.Context) ([]wire.LockInfo, error) {
	return []wire.LockInfo{
		{Session: "1", Ino: 3, Kind: "posix", Type: "exclusive", Owner: 7291286788243700654, Pid: 30618, Start: 5, End: 14},
		{Session: "1", Ino: 3, Kind: "posix", Type: "exclusive", Owner: 1, Pid: 30619, Start: 5, End: 14, Waits: true},
	}, nil
}

func (c *sameCluster) Operations(context.Context) (*wire.OperationList, error) {
	return &wire.OperationList{
		Names:  wire.CallNames[:],
		Mounts: []wire.MountOperations{{Session: "1", Last: make([]uint64, wire.CallKinds), This: []uint64{3, 2, 0, 20, 2, 0, 0, 0, 0, 1, 0, 0, 0, 2, 0, 9, 10, 0, 99}}},
	}, nil
}

func (c *sameCluster) Quotas(context.Context) ([]wire.QuotaInfo, error) {
	return []wire.QuotaInfo{
		{Of: wire.QuotaOfUser, ID: 1000, Hard: map[string]uint64{"inodes": 1}},
		{
			Of: wire.QuotaOfDir, Path: "/d", Used: map[string]uint64{"inodes": 3, "length": 6000000, "size": 6045696, "realsize": 12091392},
			Soft: map[string]uint64{"size": 1 << 30}, Hard: map[string]uint64{"inodes": 100},
		},
	}, nil
}

func (c *sameCluster) History(_ context.Context, of, span string) (*wire.History, error) {
	h := someHistory()
	h.Of, h.Step = of+" "+span, 60
	h.Series = append(h.Series, wire.Series{Name: "master_busy", Unit: "share", Values: h.Series[1].Values})
	return h, nil
}

func (c *sameCluster) server(addr string) error {
	if slices.ContainsFunc(c.st.Servers, func(s wire.ServerStatus) bool { return s.Addr == addr }) {
		return nil
	}
	return status.Errorf(status.NotKnown, "chunkserver %q", addr)
}

func (c *sameCluster) ForgetServer(_ context.Context, addr string, _ bool) (*wire.ForgetReply, error) {
	if err := c.server(addr); err != nil {
		return nil, err
	}
	return nil, status.Errorf(status.Busy, "it is connected")
}

func (c *sameCluster) MaintainServer(_ context.Context, addr string, _ bool, _ time.Duration) (*wire.ForgetReply, error) {
	return nil, c.server(addr)
}

func (c *sameCluster) EndSession(_ context.Context, session string) error {
	if session == "1" {
		return status.Errorf(status.Busy, "it is connected")
	}
	return status.Errorf(status.NotKnown, "session %s", session)
}

// cliRun runs mfscli on a cluster.
func cliRun(t *testing.T, from source, args ...string) (string, error) {
	t.Helper()
	call := &invocation{separator: "\t"}
	cmd := &cobra.Command{Use: "mfscli"}
	call.flags(cmd)
	if err := cmd.ParseFlags(args); err != nil {
		return "", err
	}
	var out bytes.Buffer
	err := call.run(t.Context(), &out, from)
	return out.String(), err
}

// others are the fields, counted from the title on, in which Varve says something else than MooseFS: in general, or
// what it does not have.
var others = map[string][]int{
	"metadata servers:":             {8, 12}, // time of the system, checksum of the exports
	"master info:CPU used (system)": {2},
	"memory usage detailed info:":   {2, 3},
	"Disconnected chunk servers:":   {4}, // Varve does not begin a maintenance by itself
	"exports:":                      {6}, // the key of the cluster is a password
	"open file:":                    {5}, // the trash is a directory
}

// TestCliLines: every line has the fields of the real tool, in their order. Empty lines between tables do not count.
func TestCliLines(t *testing.T) {
	text, err := os.ReadFile("testdata/moosefs-3.0.117")
	if err != nil {
		t.Fatal(err)
	}
	for _, example := range strings.Split(strings.TrimPrefix(string(text), "$ mfscli "), "\n$ mfscli ") {
		command, want, _ := strings.Cut(example, "\n")
		args := strings.Fields(command)
		got, err := cliRun(t, newSameCluster(), args...)
		if failed := strings.Contains(want, "n't be "); (err != nil) != (failed || strings.Contains(want, "hasn't")) {
			t.Errorf("%s: %v", command, err)
		}
		got = strings.TrimSpace(strings.ReplaceAll(strings.ReplaceAll(got, "\n\n", "\n"), "\n\n", "\n"))
		a, b := strings.Split(got, "\n"), strings.Split(strings.TrimSpace(want), "\n")
		if len(a) != len(b) {
			t.Errorf("%s: %d lines, not %d\n%s", command, len(a), len(b), got)
			continue
		}
		for i := range a {
			compareFields(t, command, a[i], b[i])
		}
	}
}

func compareFields(t *testing.T, command, got, want string) {
	t.Helper()
	separator := "\t"
	if strings.Contains(command, "-s ;") {
		separator = ";"
	}
	a, b := strings.Split(got, separator), strings.Split(want, separator)
	if len(a) != len(b) {
		t.Errorf("%s: %d fields, not %d:\n%s\n%s", command, len(a), len(b), got, want)
		return
	}
	for i := range a {
		known := slices.Contains(others[a[0]], i) || i > 0 && slices.Contains(others[a[0]+a[1]], i)
		if a[i] != b[i] && !known {
			t.Errorf("%s: field %d is %q, not %q:\n%s\n%s", command, i, a[i], b[i], got, want)
		}
	}
}

// TestCliJSON: what scripts read of the JSON of MooseFS 4 is there: paths in it, and values where they are plain.
func TestCliJSON(t *testing.T) {
	text, err := cliRun(t, newSameCluster(), "-j", "-SIN", "-SCS", "-SMB", "-SHD", "-SEX", "-SMS", "-SMO", "-SRS", "-SQU")
	if err != nil {
		t.Fatal(err)
	}
	var all any
	if err := json.Unmarshal([]byte(text), &all); err != nil {
		t.Fatal(err)
	}
	for _, line := range strings.Split(strings.TrimSpace(`
version "3.0.117"
timestamp 1798011914
shifted_timestamp 1798011914
dataset.info.general.version "3.0.117"
dataset.info.general.total_space 195586588672
dataset.info.general.total_space_human "182.2 GiB"
dataset.info.general.avail_space,free_space,trash_space,trash_files,sustained_space,sustained_files,filesystem_objects,directories,files,chunks,last_metadata_save_time,last_metadata_save_status
dataset.info.masters.0.ip "10.77.0.1"
dataset.info.masters.0.state,metadata_version,metadata_delay
dataset.info.chunks.summary.allchunks.missing 2
dataset.info.chunks.allchunks.0.chunks 2
dataset.info.missing,memory
dataset.chunkservers.1.port 9501
dataset.chunkservers.1.csid "1"
dataset.chunkservers.1.connected true
dataset.chunkservers.1.hdd_regular_used 71638388736
dataset.chunkservers.1.hostname,ip,version,labels,load,maintenance_mode,gracetime,errors,hdd_regular_total,hdd_regular_free,hdd_regular_used_percent,hdd_regular_chunks,hdd_removal_used,hdd_removal_total,hdd_removal_free,hdd_removal_used_percent,hdd_removal_chunks,hdd_removal_stat
dataset.chunkservers.2.connected false
dataset.chunkservers.2.maintenance_mode "on"
dataset.metaloggers.0.ip "10.77.0.1"
dataset.disks.1.path "/srv/cs1/hdd/"
dataset.disks.1.status_str "ok"
dataset.disks.1.stats_min.write_max_usec 1252
dataset.disks.1.ip,port,chunks,status,last_error_time,used,total,stats_hour,stats_day
dataset.exports.0.ip_range_from,ip_range_to,path,access_rw,admin,map_root_uid,trash_retention_min,disables
dataset.mounts.0.session_id 1
dataset.mounts.0.mount_point "/mnt/mfs"
dataset.mounts.0.ip,open_files,version,connected,seconds_to_expire,path,access_rw,admin,map_root_uid,trash_retention_min,disables
dataset.operations.0.stats_current_hour.lookup 20
dataset.operations.0.stats_current_hour.total 59
dataset.operations.0.stats_last_hour.total 0
dataset.storage_classes.1.sclassname "2"
dataset.storage_classes.1.files,dirs
dataset.storage_classes.1.storage_modes.keep.labels_str "*,*"
dataset.storage_classes.1.storage_modes.create.can_be_fulfilled_str "YES"
dataset.storage_classes.1.storage_modes.trash.chunks_undergoal_copy 0
dataset.openfiles.0.session_id,inode,paths
dataset.locks.0.lock_type 2
dataset.locks.0.pid,start,end
dataset.quotas.0.path "/d"
dataset.quotas.0.exceeded false
dataset.quotas.0.soft_quota_inodes null
dataset.quotas.0.soft_quota_size 1073741824
dataset.quotas.0.current_quota_inodes 3
dataset.quotas.0.time_to_expire null`), "\n") {
		path, want, exact := strings.Cut(line, " ")
		paths := []string{path}
		if dot := strings.LastIndex(path, "."); strings.Contains(path, ",") {
			paths = nil
			for _, key := range strings.Split(path[dot+1:], ",") {
				paths = append(paths, path[:dot+1]+key)
			}
		}
		for _, path := range paths {
			got, there := valueAt(all, strings.Split(path, "."))
			if text, _ := json.Marshal(got); !there || exact && !strings.Contains(want, "_") && string(text) != want {
				t.Errorf("%s is %s, not %s", path, text, want)
			}
		}
	}
}

// valueAt follows keys and indexes.
func valueAt(v any, path []string) (any, bool) {
	for _, key := range path {
		switch in := v.(type) {
		case map[string]any:
			next, ok := in[key]
			if !ok {
				return nil, false
			}
			v = next
		case []any:
			i := int(key[0] - '0')
			if i >= len(in) {
				return nil, false
			}
			v = in[i]
		default:
			return nil, false
		}
	}
	return v, true
}

// TestCliTells: what cannot be shown or done is an error, and so is a cluster that nobody leads.
func TestCliTells(t *testing.T) {
	for _, args := range [][]string{{"-SXX"}, {"-CXX/1"}, {"-CRC/10.77.0.1"}, {"-CRS/x"}, {"-CBW/10.77.0.1/9501"}, {"-o", "x", "-SCS"}, {"-b", "nonsense", "-SMC"}, {"-d", "10.0.0.9:cpu", "-SCC"}} {
		if out, err := cliRun(t, newSameCluster(), args...); err == nil {
			t.Errorf("%q has worked:\n%s", args, out)
		}
	}
	c := newSameCluster()
	c.st.Masters[0].Role = "standby"
	if out, err := cliRun(t, c, "-SCS"); err == nil || !strings.Contains(out, "9501") {
		t.Errorf("without a leader: %v\n%s", err, out)
	}
}

// TestCliOrder: numbers count as such, and shares can be sorted by.
func TestCliOrder(t *testing.T) {
	c := newSameCluster()
	c.st.Servers[0].Addr, c.st.Servers[0].Used = "10.77.0.1:10000", 1<<40
	for args, first := range map[string]string{"-o 3": "9501", "-o 3 -r": "10000", "-o 13": "9501", "-o 13 -r": "10000", "-o 4 -r": "10000", "-o 99": "9501"} {
		out, err := cliRun(t, c, append([]string{"-SCS"}, strings.Fields(args)...)...)
		if fields := strings.Split(out, "\t"); err != nil || len(fields) < 3 || fields[2] != first {
			t.Errorf("-SCS %s: %v\n%s", args, err, out)
		}
	}
}

// TestCliCharts: columns that Varve has figures for have values, the others of MooseFS are "-".
func TestCliCharts(t *testing.T) {
	out, err := cliRun(t, newSameCluster(), "-SMC", "-a", "2", "-b", "cpu,+ucpu,statfs")
	want := "Master chart data:\t" + someTime(-60) + "\t25.00%\t25.00000000%\t-\nMaster chart data:\t" + someTime(-120) + "\t-\t-\t-\n"
	if err != nil || out != want {
		t.Errorf("%v\n%swant\n%s", err, out, want)
	}
	out, err = cliRun(t, newSameCluster(), "-j", "-SMC", "-a", "2", "-b", "cpu")
	if err != nil || !strings.Contains(out, `"mastercharts":[{"data_ranges":{"0":{"data_array_1":[25,null],`) {
		t.Errorf("%v\n%s", err, out)
	}
}

func someTime(seconds int64) string {
	return time.Unix(0, someHistory().End+seconds*int64(time.Second)).UTC().Format("2006-01-02 15:04")
}

// TestCliFrames: on a terminal there are columns, which have the same width in each line.
func TestCliFrames(t *testing.T) {
	v := &view{ctx: t.Context(), from: newSameCluster(), st: &newSameCluster().st, charts: &chartOptions{}}
	for _, s := range sections {
		tables, err := s.tables(v, &options{})
		if err != nil {
			t.Fatal(err)
		}
		for frame := range frames {
			for i := range tables {
				var b bytes.Buffer
				tables[i].draw(&b, frame)
				lines := strings.Split(strings.TrimSpace(b.String()), "\n")
				for _, line := range lines[1:] {
					if tables[i].lines == nil && len([]rune(line)) != len([]rune(lines[1])) {
						t.Fatalf("%s:\n%s", s.name, b.String())
					}
				}
			}
		}
	}
}

// someHistory is that of a disk, with a gap.
func someHistory() *wire.History {
	v := func(list ...float64) (out []*float64) {
		for _, x := range list {
			if x < 0 {
				out = append(out, nil)
				continue
			}
			out = append(out, &x)
		}
		return out
	}
	return &wire.History{Of: "a1/srv/d", Step: 1800, End: time.Date(2026, 5, 4, 12, 0, 0, 0, time.Local).UnixNano(), Series: []wire.Series{
		{Name: "used_bytes", Unit: "bytes", Values: v(-1, 0, 1024, -1, 4096)},
		{Name: "read_seconds", Unit: "seconds", Values: v(-1, -1, 0.0015, -1, 0.25)},
		{Name: "sync_ops_rate", Unit: "1/s", Values: v(-1, -1, -1, -1, -1)},
	}}
}
