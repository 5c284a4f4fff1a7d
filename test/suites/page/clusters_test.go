package page

import (
	"fmt"
	"math"
	"net/url"
	"strings"
	"time"

	"github.com/varvefs/varve/wire"
)

const (
	gib = 1 << 30
	tib = 1 << 40
)

// answers are what a made-up master says at /api/NAME. A func(url.Values) any is called, an error is
// answered as one, and a name that is missing is not found, as with a master of an older version.
type answers map[string]any

func status(a answers) *wire.Status { return a["status"].(*wire.Status) }

// empty returns the answers of a newly created cluster.
func empty() answers {
	return answers{
		"status": &wire.Status{
			Cluster: "5f0c2a91", Version: "1.0", Time: time.Now().UnixNano(), Safe: wire.LevelGood, Advice: []wire.Problem{},
			Masters: []wire.MasterStatus{{ID: 1, Name: "node1", Role: "leader", Addr: "10.0.0.11:9421", Version: "1.0", Lease: "alone", Lag: new(uint64)}},
		},
		"missing": wire.MissingList{}, "openfiles": wire.OpenFileList{}, "locks": wire.LockList{}, "operations": wire.OperationList{},
		"quotas": wire.QuotaList{}, "top": wire.Top{Seconds: 10}, "history": wire.History{}, "events": wire.EventList{},
	}
}

// busy returns the answers of a healthy cluster with the given number of chunkservers, and of disks in each.
func busy(servers, disks int) answers {
	now := time.Now()
	s := &wire.Status{
		Cluster: "5f0c2a91", Version: "1.0", Time: now.UnixNano(), Safe: wire.LevelGood, Advice: []wire.Problem{},
		Masters: []wire.MasterStatus{
			master(1, "leader", "held"), master(2, "standby", ""), master(3, "metalogger", ""),
		},
		Failover: &wire.FailoverStatus{Time: now.Add(-20 * time.Minute).UnixNano(), Epoch: 7, From: 2, FromName: "node2", To: 1, ToName: "node1",
			Cause: "the leader's process has died", Silent: 0.012, Votes: 0.004, Ready: 0.021},
		Inodes:  wire.InodeStatus{Total: 8_412_377, Files: 8_100_200, Dirs: 312_160, Orphans: 17, Bytes: 31 * tib},
		Trash:   &wire.TrashStatus{Inodes: 120_000, Bytes: 2 * tib, Real: 4 * tib},
		Classes: []wire.ClassStatus{{Name: "2", Goal: 2, Files: 8_000_000, Dirs: 312_000, Chunks: 8_200_000, Can: true}, {Name: "3", Goal: 3, Files: 100_200, Dirs: 160, Chunks: 130_000, Can: true}},
		Rates:   wire.RateStatus{Reads: 8210, Changes: 1204, Batches: 210},
	}
	for i := range servers {
		s.Servers = append(s.Servers, server(i, disks))
		s.Space.Total += s.Servers[i].Total
		s.Space.Used += s.Servers[i].Used
		s.Space.Free += s.Servers[i].Free
	}
	s.Chunks = wire.ChunkStatus{Total: 8_330_000, Copies: 16_790_000, OverGoal: 12, Leased: 340, Saved: 41_000, Matrix: make([][]uint64, 11)}
	for i := range s.Chunks.Matrix {
		s.Chunks.Matrix[i] = make([]uint64, 11)
	}
	s.Chunks.Matrix[2][2], s.Chunks.Matrix[2][3], s.Chunks.Matrix[3][3] = 8_199_988, 12, 130_000
	a := answers{"status": s, "missing": wire.MissingList{}, "history": history, "events": wire.EventList{}}
	use(a)
	return a
}

func master(id uint64, role, lease string) wire.MasterStatus {
	return wire.MasterStatus{
		ID: id, Name: fmt.Sprintf("node%d", id), Role: role, Addr: fmt.Sprintf("10.0.0.1%d:9421", id), Version: "1.0", Pid: 800 + int(id), Epoch: 7,
		Applied: 91_204_881, Commit: 91_204_881, Lag: new(uint64), ImageAt: 91_100_000, UptimeSec: 86400 * 12, LoopBusy: 0.21 / float64(id), Lease: lease, LeaseLeft: 0.4,
		HoldsVIP: id == 1, MemBytes: 6 * gib,
	}
}

func server(i, disks int) wire.ServerStatus {
	s := wire.ServerStatus{
		ID: fmt.Sprintf("c%07x", i+1), Addr: fmt.Sprintf("10.0.%d.%d:9422", 1+i/200, 21+i%200), HTTP: ":9428", State: "up", Pid: 900, Version: "1.0", Labels: "rack" + string(rune('A'+i%3)),
		Host: fmt.Sprintf("store%d", i+1), Read: uint64(40+i%7) << 20, Written: uint64(20+i%5) << 20, Reads: 900, Writes: 300, Queue: uint32(i % 4), Seen: 0.3,
		Cache: wire.CacheUse{Bytes: 3 << 30, Limit: 4 << 30, Hits: 900, Misses: 100},
		SSD: wire.SSDUse{
			Path: "/srv/nvme", Cache: wire.CacheUse{Bytes: 500 << 30, Limit: 799 << 30, Hits: 80, Misses: 20},
			Backlog: 5 << 20, LogSize: 1 << 30, Written: 2 << 40,
		},
	}
	for k := range disks {
		d := wire.DiskStatus{
			Path: fmt.Sprintf("/data/disk%d", k+1), State: "ok", Backend: "io_uring", Total: 8 * tib, Used: uint64(3+(i+k)%3) * tib, Chunks: 61_000,
			ScrubPasses: 9, ScrubProgress: 0.42, ScrubFinished: time.Now().Add(-50 * time.Hour).UnixNano(),
			Load: &wire.LoadStatus{Minute: work(60, i+k), Hour: work(3600, i+k), Day: work(86400, i+k)},
		}
		d.Free = d.Total - d.Used
		s.Disks = append(s.Disks, d)
		s.Total += d.Total
		s.Used += d.Used
		s.Free += d.Free
		s.Chunks += d.Chunks
	}
	return s
}

func work(seconds float64, i int) wire.DiskWork {
	n := uint64(seconds) * uint64(20+i%11)
	return wire.DiskWork{
		Seconds: seconds, Reads: 3 * n, Writes: n, Syncs: n / 4, ReadBytes: 3 * n << 17, WriteBytes: n << 17,
		ReadSeconds: float64(3*n) * 0.004, WriteSeconds: float64(n) * 0.0007, SyncSeconds: float64(n/4) * 0.006, ReadLongest: 0.08, WriteLongest: 0.02, SyncLongest: 0.11,
	}
}

// use adds mounts and their activity to the answers.
func use(a answers) {
	s, ops := status(a), wire.OperationList{Names: []string{"lookup", "getattr", "open", "read", "write", "fsync", "unlink", "statfs"}}
	var top wire.Top
	var files wire.OpenFileList
	for i := range 12 {
		m := wire.MountStatus{
			Session: fmt.Sprint(4000 + i), Host: fmt.Sprintf("web%d", i+1), Addr: fmt.Sprintf("10.0.9.%d:41822", i+1), Version: "1.0", Mount: "/mnt/varve", Path: "/", State: "connected",
			Open: 12 * i, Rights: 90, Seen: 0.8, Ops: uint64(i) * 90_000, OpsRate: uint64(i * 120), Read: uint64(i) << 21, Written: uint64(11-i) << 20,
		}
		if i == 3 {
			m.Host, m.Written = "backup", 412<<20
		}
		s.Mounts = append(s.Mounts, m)
		ops.Mounts = append(ops.Mounts, wire.MountOperations{Session: m.Session, This: []uint64{9000, 12000, 300, uint64(4000 * i), 800, 20, 4, 0}, Last: []uint64{19000, 22000, 600, uint64(9000 * i), 1800, 40, 9, 0}})
		entry := wire.TopEntry{Name: m.Host + ":" + m.Mount, Session: m.Session, Ops: m.OpsRate, Read: m.Read, Written: m.Written}
		top.Mounts = append(top.Mounts, entry)
		entry.Name, entry.Ino = fmt.Sprintf("/projects/p%d/data.bin", i), uint64(900+i)
		top.Files = append(top.Files, entry)
		files.Files = append(files.Files, wire.OpenFile{Session: m.Session, Ino: entry.Ino, Paths: []string{entry.Name}, Writes: i%2 == 0})
	}
	top.Seconds = 5
	top.Users = []wire.TopEntry{{Name: "1004", Ops: 900, Read: 3 << 20, Written: 412 << 20}, {Name: "1000", User: "anna", Ops: 4000, Read: 120 << 20, Written: 10 << 20}}
	for _, x := range s.Servers[:min(6, len(s.Servers))] {
		top.Servers = append(top.Servers, wire.TopEntry{Name: x.Addr, Ops: x.Reads + x.Writes, Read: x.Read, Written: x.Written})
	}
	a["operations"], a["top"], a["openfiles"] = ops, top, files
	a["locks"] = wire.LockList{Locks: []wire.LockInfo{
		{Session: "4001", Ino: 900, Path: "/projects/p0/data.bin", Kind: "posix", Type: "exclusive", Pid: 4711, End: math.MaxInt64},
		{Session: "4002", Ino: 900, Path: "/projects/p0/data.bin", Kind: "posix", Type: "exclusive", Pid: 1222, Start: 4096, End: 8191, Waits: true},
	}}
	a["quotas"] = wire.QuotaList{Quotas: []wire.QuotaInfo{
		{Of: wire.QuotaOfDir, ID: 77, Path: "/home/anna", Used: map[string]uint64{"length": 99 * gib, "inodes": 1200}, Hard: map[string]uint64{"length": 100 * gib, "inodes": 100_000}},
		{Of: wire.QuotaOfUser, ID: 1004, Used: map[string]uint64{"realsize": 2 * tib}, Hard: map[string]uint64{"realsize": 2 * tib}},
		{Of: wire.QuotaOfUser, ID: 1000, Name: "anna", Used: map[string]uint64{"inodes": 7}, Hard: map[string]uint64{"inodes": 70}},
		{Of: wire.QuotaOfGroup, ID: 50, Used: map[string]uint64{"size": 40 * gib}, Soft: map[string]uint64{"size": 30 * gib}, Passed: map[string]int64{"size": time.Now().Add(-30 * time.Hour).UnixNano()}},
	}}
	s.Quotas = &wire.QuotaStatus{Total: 4, Worst: a["quotas"].(wire.QuotaList).Quotas}
}

// history returns made-up time series that go up and down, with a gap where the master was down.
func history(args url.Values) any {
	steps := map[string]struct{ step, n int }{"hour": {1, 3600}, "day": {60, 1440}, "month": {1800, 1488}, "years": {86400, 1100}}
	span := steps["hour"]
	if s, ok := steps[args.Get("span")]; ok {
		span = s
	}
	h := wire.History{Of: args.Get("of"), Step: float64(span.step), End: time.Now().UnixNano()}
	add := func(name, unit string, low, high float64) {
		s := wire.Series{Name: name, Unit: unit}
		for i := range span.n {
			if gap := span.n / 3; i >= gap && i < gap+span.n/20 {
				s.Values = append(s.Values, nil)
				continue
			}
			x := float64(i) / float64(span.n)
			v := low + (high-low)*(0.5+0.3*math.Sin(9*x+float64(len(name)))+0.2*math.Sin(float64(i)*1.7)*math.Sin(40*x))
			s.Values = append(s.Values, &v)
		}
		h.Series = append(h.Series, s)
	}
	add("read_bytes_rate", "bytes/s", 1<<28, 1<<30)
	add("write_bytes_rate", "bytes/s", 1<<26, 1<<29)
	add("used_bytes", "bytes", 90*tib, 92*tib)
	add("total_bytes", "bytes", 192*tib, 192*tib)
	switch of := args.Get("of"); {
	case of == "" || of == "cluster":
		add("ops_rate", "1/s", 2000, 9000)
		add("trash_bytes", "bytes", 3*tib, 4*tib)
		add("metadata_reads_rate", "1/s", 1000, 9000)
		add("metadata_changes_rate", "1/s", 100, 1200)
		add("chunks_under_goal", "", 0, 40)
		add("chunks_missing", "", 0, 0)
		add("chunkservers", "", 5, 6)
		add("mounts", "", 11, 13)
		add("master_busy", "share", 0.1, 0.3)
	case strings.Contains(of, "/"):
		add("read_seconds", "seconds", 0.001, 0.009)
		add("write_seconds", "seconds", 0.0002, 0.002)
		add("sync_seconds", "seconds", 0.002, 0.01)
		fallthrough
	default:
		add("read_ops_rate", "1/s", 400, 900)
		add("write_ops_rate", "1/s", 100, 300)
	}
	return h
}

// troubled returns the answers of a cluster that has lost a chunkserver, a disk, a chunk and a mount. Another disk is
// full, and one is slow.
func troubled() answers {
	a := busy(6, 4)
	s := status(a)
	down, full, slow := &s.Servers[1], &s.Servers[2].Disks[0], &s.Servers[4].Disks[2]
	down.State, down.Seen = "down", 840
	full.State, full.Used, full.Free = "full", full.Total, 0
	slow.State, slow.Error = "slow", "reads take 2.1 s"
	slow.Load.Minute.ReadSeconds *= 400
	slow.Load.Minute.ReadLongest = 9.5
	s.Servers[5].Maintenance, s.Servers[5].Until = true, time.Now().Add(time.Hour).UnixNano()
	s.Mounts[2].State, s.Mounts[2].Seen = "lost", 44
	s.Chunks.Missing, s.Chunks.UnderGoal, s.Chunks.Replicating = 2, 61_000, 24
	s.Chunks.Matrix[2][1], s.Chunks.Matrix[2][0] = 60_998, 2
	s.Classes[1].Can, s.Classes[0].Under, s.Classes[0].Gone = false, 61_000, 2
	s.Repair = &wire.RepairStatus{Chunks: 61_000, Bytes: 3 * tib, Rate: 400 << 20, Left: 7864}
	moving(a)
	s.Safe = wire.LevelLost
	s.Advice = []wire.Problem{
		{Kind: "missing", Level: wire.LevelLost, Text: "2 chunks have no usable copy.", Remedy: "Bring back the chunkservers and disks that are away: they have them.", Command: "varve missing"},
		{Kind: "server-down", Level: wire.LevelRisk, Text: "Chunkserver " + down.Addr + " is not connected.", Remedy: "Start it again.", Command: "ssh store2 systemctl restart varve-chunkd", Server: down.ID},
		{Kind: "disk-full", Level: wire.LevelWarning, Text: "Disk /data/disk1 of chunkserver 10.0.1.23:9422 is full.", Remedy: "Nothing new is placed on it. Add a disk.", Server: s.Servers[2].ID, Disk: full.Path},
		{Kind: "under-goal", Level: wire.LevelNote, Text: "61000 chunks have fewer copies than their goal; 24 are being copied."},
	}
	for _, p := range s.Advice {
		s.Problems = append(s.Problems, p.Text)
	}
	a["missing"] = wire.MissingList{Chunks: []wire.MissingChunk{
		{ID: "00000000000a11f2", Ino: 901, Index: 3, Paths: []string{"/projects/p1/data.bin", "/projects/links/same.bin"}, Why: "no-copy", Server: down.ID},
		{ID: "00000000000a11f9", Ino: 907, Paths: nil, Why: "wrong-version"},
	}}
	ago := func(d time.Duration) int64 { return s.Time - int64(d) }
	a["events"] = wire.EventList{Earlier: 7, Events: []wire.Event{
		{Time: ago(30 * time.Hour), Kind: wire.EventDiskFailed, Subject: s.Servers[2].Addr + ":" + full.Path,
			Text: "write /data/disk1/segments/00000012: input/output error"},
		{Time: ago(20 * time.Minute), Kind: wire.EventMasterFailover, Subject: "node1",
			Text: "leads after node2, in epoch 7: voter 2 handed over: an operator's order"},
		{Time: ago(14 * time.Minute), Kind: wire.EventServerLost, Subject: down.Addr, Text: "connection reset", Omitted: 14},
		{Time: ago(time.Minute), Kind: wire.EventMaintenanceBegun, Subject: s.Servers[5].Addr, Text: "for 1h0m0s",
			By: "anna@ws1.example.org (10.0.0.7)"},
	}}
	return a
}

// moving adds racks, drains, the rules of classes, and moves that wait for a repair.
func moving(a answers) {
	s := status(a)
	for i := range s.Servers {
		s.Servers[i].Rack, s.Servers[i].RackFrom = fmt.Sprint("dc1|r", 1+i%2), wire.FromMap
	}
	whole, part := &s.Servers[3], &s.Servers[0]
	disk := &part.Disks[1]
	whole.Drain, disk.Drain, disk.ID, disk.Labels = wire.DrainRunning, wire.DrainRemovable, "00000000000000ab", "ssd"
	s.Drains = []wire.DrainStatus{
		{Server: whole.ID, Addr: whole.Addr, State: whole.Drain, Since: s.Time, Bytes: tib, Total: 4 * tib, Left: 9000,
			By: "anna@ws1.example.org (10.0.0.7)"},
		{Server: part.ID, Addr: part.Addr, Disk: disk.ID, Path: disk.Path, State: disk.Drain, Since: s.Time, Ended: s.Time},
	}
	waiting := wire.RepairStatus{Chunks: 20_000, Bytes: tib, Left: -1, Waits: "repair comes first"}
	s.Moves = []wire.MoveStatus{
		{Reason: wire.MoveRepair, RepairStatus: *s.Repair, Copying: 24}, {Reason: wire.MoveDrain, RepairStatus: waiting},
	}
	s.Limits = &wire.Limits{Repair: wire.Limit{DiskTime: 100}, Move: wire.Limit{Rate: 100 << 20, DiskTime: 20}}
	a["classes"] = wire.ClassList{Classes: []wire.ClassInfo{
		{Name: "3", States: []wire.ClassState{{State: wire.StateKeep, Rule: "3 apart=rack", Why: "it needs 3 racks"}}},
	}}
}

// leaderless returns the answers of a standby without a leader, which repeats the last leader's status.
func leaderless() answers {
	a := busy(3, 2)
	s := status(a)
	s.Masters[0].Down, s.Masters[0].Lag = true, nil
	s.Masters[2].Down, s.Masters[2].Role, s.Masters[2].Lag = true, "unknown", nil
	s.Source = &wire.SourceStatus{Master: "node1", Time: time.Now().Add(-3 * time.Minute).UnixNano(), Age: 180}
	s.Safe = wire.LevelUnknown
	s.Advice = []wire.Problem{{Kind: "no-leader", Level: wire.LevelRisk, Text: "No master leads: 1 of 3 voters answers, and 2 are needed.", Remedy: "Start one of the others again.", Command: "ssh node1 systemctl restart varve-master"}}
	s.Problems = []string{s.Advice[0].Text}
	for _, name := range []string{"missing", "openfiles", "locks", "operations", "top", "quotas"} {
		a[name] = fmt.Errorf("no master leads")
	}
	return a
}

// older returns the answers of an older master, which offers only the status, with fewer fields.
func older() answers {
	s := status(troubled())
	s.Safe, s.Advice, s.Repair, s.Classes = "", nil, nil, nil
	s.Moves, s.Drains, s.Limits = nil, nil, nil
	for i := range s.Servers {
		for k := range s.Servers[i].Disks {
			s.Servers[i].Disks[k].Load = nil
		}
	}
	return answers{"status": s}
}

// wordy returns the answers of a troubled cluster whose names are as long as real ones.
func wordy() answers {
	const version = "0.0.0+20261226010219.g1234567"
	a := troubled()
	s := status(a)
	for i := range s.Masters {
		m := &s.Masters[i]
		m.Name, m.Addr, m.Version = m.Name+".storage.example.org", fmt.Sprintf("192.168.100.11%d:9421", i), version
	}
	for i := range s.Servers {
		x := &s.Servers[i]
		x.Host, x.Addr, x.Version = x.Host+".storage.example.org", fmt.Sprintf("192.168.100.12%d:9422", i), version
		for k := range x.Disks {
			x.Disks[k].Path, x.Disks[k].LastError = fmt.Sprintf("/dev/disk/by-id/wwn-0x5000c500e1b2c3d%d", k), s.Time-int64(50*time.Hour)
		}
	}
	for i := range s.Mounts {
		m := &s.Mounts[i]
		m.Host, m.Mount, m.Version = m.Host+".compute.example.org", "/srv/projects/shared", version
	}
	return a
}

// evil is a name that users or other hosts could choose, with markup, quotes, control characters and bidi overrides.
const evil = `<img src=x onerror="document.title='owned'">"'&amp;` + "\u202egnp.\u2066\n\t\x1b[31m`$(id)`\u200b\xfc</script><script>fail()</script>"

// hostile returns the answers of a cluster that has the name evil wherever a name can be.
func hostile() answers {
	a := troubled()
	s := status(a)
	s.Cluster, s.Version = evil, evil
	for i := range s.Masters {
		m := &s.Masters[i]
		m.Name, m.Version, m.Addr, m.Trouble = evil, evil, evil, evil
	}
	s.Failover.Cause, s.Failover.FromName, s.Failover.ToName = evil, evil, evil
	s.Repair.Waits, s.Moves[0].Reason, s.Moves[0].Waits = evil, evil, evil
	d := &s.Drains[1]
	d.Addr, d.Path, d.By, d.Waits = evil, evil, evil, evil
	a["classes"] = wire.ClassList{Classes: []wire.ClassInfo{
		{Name: evil, States: []wire.ClassState{{State: evil, Rule: evil, Why: evil}}},
	}}
	for i := range s.Servers {
		x := &s.Servers[i]
		x.ID, x.Addr, x.Host, x.Labels, x.Version, x.HTTP = fmt.Sprint(i, evil), evil, evil, evil, evil, evil
		x.Name, x.Rack = evil, evil
		for k := range x.Disks {
			x.Disks[k].Path, x.Disks[k].Error, x.Disks[k].Backend = fmt.Sprint(k, evil), evil, evil
		}
	}
	for i := range s.Mounts {
		m := &s.Mounts[i]
		m.Session, m.Host, m.Mount, m.Path, m.Version, m.Addr = fmt.Sprint(i, evil), evil, evil, evil, evil, evil
	}
	for i := range s.Advice {
		p := &s.Advice[i]
		p.Text, p.Remedy, p.Command, p.Server, p.Disk = evil, evil, evil, s.Servers[0].ID, s.Servers[0].Disks[0].Path
	}
	for i := range s.Classes {
		s.Classes[i].Name = evil
	}
	chunks := a["missing"].(wire.MissingList).Chunks
	chunks[0].ID, chunks[0].Paths, chunks[0].Why, chunks[0].Server = evil, []string{evil}, evil, s.Servers[1].ID
	a["events"].(wire.EventList).Events[0] = wire.Event{Kind: evil, Subject: evil, ID: evil, Text: evil, By: evil}
	top := a["top"].(wire.Top)
	for _, list := range [][]wire.TopEntry{top.Mounts, top.Users, top.Files, top.Servers} {
		for i := range list {
			list[i].Name, list[i].User = evil, evil
		}
	}
	ops := a["operations"].(wire.OperationList)
	ops.Names[0], ops.Mounts[0].Session = evil, s.Mounts[0].Session
	file := &a["openfiles"].(wire.OpenFileList).Files[0]
	file.Paths[0], file.Session = evil, s.Mounts[0].Session
	lock := &a["locks"].(wire.LockList).Locks[0]
	lock.Path, lock.Kind, lock.Type, lock.Session = evil, evil, evil, s.Mounts[0].Session
	a["quotas"].(wire.QuotaList).Quotas[0].Path = strings.Repeat(evil, 3)
	a["history"] = func(args url.Values) any {
		h := history(args).(wire.History)
		h.Of, h.Series[0].Name, h.Series[0].Unit = evil, evil, evil
		return h
	}
	return a
}
