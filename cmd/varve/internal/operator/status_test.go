package operator

import (
	"bytes"
	stdjson "encoding/json"
	"strings"
	"testing"

	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/wire"
)

// Columns stand below their heads, whatever the rows between hold.
func TestStatusColumns(t *testing.T) {
	none, far := uint64(0), uint64(12345)
	disk := wire.DiskStatus{Path: "/var/lib/varve/chunks", State: "ok", Backend: "uring"}
	odd := wire.DiskStatus{Path: "/d", State: "failed", Error: "input/output error", Backend: "posix", Chunks: 123456789}
	st := &wire.Status{
		Cluster: "c",
		Masters: []wire.MasterStatus{
			{ID: 1, Name: "master1", Role: "leader", Addr: "10.77.0.11:9421", Pid: 4711, Epoch: 7, Applied: 100, Commit: 101, Lease: "held", LeaseLeft: 0.412, HoldsVIP: true, Lag: &none, Version: "v1.2"},
			{ID: 2, Name: "a-much-longer-name", Role: "standby", Addr: "10.77.0.12:9421", Lag: &far, Version: "v1.1-7"},
			{ID: 3, Role: "metalogger", Raft: "10.77.0.13:9419", Down: true},
		},
		Servers: []wire.ServerStatus{{ID: "1", Addr: "10.77.0.21:9422", State: "up", Disks: []wire.DiskStatus{disk, odd}}, {ID: "7a31d30507e3ed9e", Addr: "c2:9422", State: "down", Disks: []wire.DiskStatus{odd}}},
		Mounts:  []wire.MountStatus{{Mount: "/mnt", Host: "client", Path: "/", State: "connected", Version: "v1.0"}},
		Quotas: &wire.QuotaStatus{Total: 3, Worst: []wire.QuotaInfo{
			{Of: "dir", Path: "/home/ann", Used: map[string]uint64{"inodes": 7, "size": 5 << 30}, Soft: map[string]uint64{"size": 4 << 30}, Hard: map[string]uint64{"inodes": 7, "size": 6 << 30}},
			{Of: "user", ID: 4000000001, Used: map[string]uint64{"length": 7}, Hard: map[string]uint64{"length": 1 << 40}},
		}},
		Failover: &wire.FailoverStatus{Epoch: 7, From: 2, To: 1, ToName: "master1", Cause: "voter 2 died", Votes: 0.012, Ready: 0.003},
	}
	var b strings.Builder
	printStatus(&b, st)
	out := b.String()
	for _, want := range []string{"412 ms", "10.77.0.13:9419  3 ", "here", "last failover", "to master1 in epoch 7: voter 2 died; votes took 12 ms, then 3 ms to serve", "metalogger (down)", "failed: input/output error", " 12345 ", " v1.2\n", " v1.1-7\n", " v1.0\n", "user 4000000001", "and 1 others"} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is missing:\n%s", want, out)
		}
	}
	for head, tables := range map[string][]string{"MASTER": {"ROLE", "NUMBER", "LAG", "LEASE", "VIP", "BUSY", "VERSION"}, "SERVER": {"STATE", "ERRORS", "VERSION"}, "MOUNT": {"HOST", "VERSION"}, "DISK": {"OF", "STATE", "SCRUB"}, "QUOTA": {"OF", "USED", "SOFT", "HARD", "STATE"}} {
		lines := strings.Split(out[strings.Index(out, "\n"+head)+1:], "\n")
		for _, column := range tables {
			at := strings.Index(lines[0], column)
			for _, row := range lines[1:] {
				if row == "" || strings.HasPrefix(row, "last failover") || strings.HasPrefix(row, "and ") {
					break
				}
				if at >= len(row) || row[at] == ' ' || row[at-1] != ' ' {
					t.Errorf("column %s of table %s: no cell begins at %d of %q\n%s", column, head, at, row, out)
				}
			}
		}
	}
}

// Each line PROBLEM has its remedy and its command, the worst first.
func TestProblemLines(t *testing.T) {
	st := &wire.Status{Problems: []string{"Copies are made.", "A disk\nis missing."}, Advice: []wire.Problem{
		{Level: wire.LevelWarning, Text: "A disk\nis missing.", Remedy: "Put it back.", Command: "varve disk list"},
		{Level: wire.LevelNote, Text: "In maintenance.", Remedy: "End it."},
		{Level: wire.LevelNote, Text: "Copies are made."},
	}}
	check := func(want string) {
		t.Helper()
		var b strings.Builder
		if printAdvice(&b, st); b.String() != want {
			t.Errorf("got\n%swant\n%s", b.String(), want)
		}
	}
	check("PROBLEM: A disk\\nis missing. Put it back. Command: varve disk list\nPROBLEM: Copies are made.\nnote: In maintenance. End it.\n")
	st.Advice = nil // a master of an earlier version
	check("PROBLEM: Copies are made.\nPROBLEM: A disk\\nis missing.\n")
}

// TestStatusOfOddNames: what mounts, hosts and disks are called cannot steer the terminal, and JSON stays JSON.
func TestStatusOfOddNames(t *testing.T) {
	const odd = "\x1b[2J\nx\xff"
	st := &wire.Status{
		Problems: []string{odd},
		Masters:  []wire.MasterStatus{{Name: odd, Version: odd}},
		Servers:  []wire.ServerStatus{{Addr: "a", Version: odd, Disks: []wire.DiskStatus{{Path: odd, Error: odd}}}},
		Mounts:   []wire.MountStatus{{Mount: odd, Host: odd, Path: odd, Version: odd}},
	}
	var out bytes.Buffer
	printStatus(&out, st)
	if strings.Contains(out.String(), "\x1b") || strings.Contains(out.String(), "\nx") {
		t.Errorf("got %q", out.String())
	}
	b, err := json.Marshal(st)
	if err != nil || !stdjson.Valid(b) || !bytes.Contains(b, []byte(`"\u001b[2J\nx\udcff"`)) || bytes.ContainsAny(b, "\x1b\xff") {
		t.Errorf("got %q, %v", b, err)
	}
}

func TestStatusShowsHitRates(t *testing.T) {
	var out bytes.Buffer
	printServers(&out, &wire.Status{Servers: []wire.ServerStatus{{Cache: wire.CacheUse{Bytes: 1 << 30, Hits: 3, Misses: 1}}, {}}})
	if got := out.String(); !strings.Contains(got, "HITS\n") || !strings.Contains(got, " 75 %\n") || strings.Contains(got, "NaN") {
		t.Error(got)
	}
}

func TestStatusShowsSSDs(t *testing.T) {
	var out bytes.Buffer
	ssd := wire.SSDUse{Path: "/srv/nvme", Cache: wire.CacheUse{Hits: 1, Misses: 1}, Backlog: 3 << 20}
	printServers(&out, &wire.Status{Servers: []wire.ServerStatus{
		{State: "up", Addr: "a:1", SSD: ssd}, {State: "up"}, {State: "up", SSD: wire.SSDUse{Path: "/gone", Failed: true}},
		{State: "up", SSD: wire.SSDUse{Path: "/worn", Failed: true, State: "slow"}},
	}})
	got := strings.Join(strings.Fields(out.String()), " ")
	if strings.Count(got, "BACKLOG") != 1 || !strings.Contains(got, " slow ") ||
		!strings.Contains(got, "/srv/nvme a:1 ok 0 B 0 B 50 % 3.0 MiB") || !strings.Contains(got, " failed ") {
		t.Error(out.String())
	}
}

func TestCausesFirst(t *testing.T) {
	var kinds string
	for _, p := range causesFirst([]wire.Problem{
		{Kind: "missing", Level: wire.LevelLost}, {Kind: "under-goal", Level: wire.LevelRisk},
		{Kind: "quota", Level: wire.LevelWarning}, {Kind: "server-down", Level: wire.LevelWarning},
	}) {
		kinds += p.Kind + " "
	}
	if kinds != "missing server-down under-goal quota " {
		t.Error(kinds)
	}
}
