package master

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/history"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/ports"
	"github.com/varvefs/varve/wire"
)

// last gives the newest value of a series that is known; -1: none is.
func last(h *wire.History, name string) float64 {
	v := -1.0
	for _, s := range h.Series {
		for _, p := range s.Values {
			if s.Name == name && p != nil {
				v = *p
			}
		}
	}
	return v
}

// known gives the values of a series by their seconds since 1970.
func known(h *wire.History, name string) map[int64]float64 {
	out := map[int64]float64{}
	for _, s := range h.Series {
		for i, p := range s.Values {
			if s.Name == name && p != nil {
				out[h.End/int64(time.Second)-int64(len(s.Values)-i)] = *p
			}
		}
	}
	return out
}

// remembers waits until a master itself, without asking another one, knows at least these values.
func remembers(t *testing.T, m *Master, of, name string, want map[int64]float64) {
	t.Helper()
	missing := ""
	for end := time.Now().Add(latency.Bound(20 * time.Second)); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		h, err := m.loop.history.Chart(wire.HistoryArgs{Of: of})
		if missing = ""; err != nil {
			missing = err.Error()
			continue
		}
		have := known(h, name)
		for at, v := range want {
			if got, ok := have[at]; !ok || got != v {
				missing = fmt.Sprintf("%d is %v, not %v", at, got, v)
			}
		}
		if missing == "" {
			return
		}
	}
	t.Fatalf("%s does not remember %s of %s: %s", m.cfg.Name, name, of, missing)
}

// seen waits until a leader knows a value of now, and gives all that it knows.
func seen(t *testing.T, m *Master, of, name string, want float64) map[int64]float64 {
	t.Helper()
	var all map[int64]float64
	eventually(t, fmt.Sprintf("%s of %s is %v", name, of, want), func() bool {
		h, err := askHere[wire.History](t, m, wire.AskHistory, wire.HistoryArgs{Of: of})
		all = known(&h, name)
		return err == nil && last(&h, name) == want
	})
	return all
}

// TestHistoryFailover: the series go on when another of three masters leads, and when the one that was killed
// comes back; all have the same.
func TestHistoryFailover(t *testing.T) {
	t.Parallel()
	c := &trio{t: t, peers: map[uint64]string{}, dirs: map[uint64]string{}, cfg: map[uint64]Config{}, masters: map[uint64]*Master{}}
	t.Cleanup(c.stop)
	for id := uint64(1); id <= 3; id++ {
		c.peers[id], c.dirs[id] = ports.Free(t), t.TempDir()
	}
	for id := uint64(1); id <= 3; id++ {
		cfg := testConfig(t, c.dirs[id])
		cfg.ID, cfg.Peers, cfg.RaftAddr, cfg.Name = id, c.peers, c.peers[id], fmt.Sprint("m", id)
		cfg.ClientAddr, cfg.ServerAddr, cfg.historyEvery = ports.Free(t), ports.Free(t), 100*time.Millisecond
		c.cfg[id] = cfg
		c.start(id)
	}
	first := c.leader()
	server := newChunkd(t, first, 7)
	a := newMount(t, first)
	a.mkfile(1, "one")
	before := seen(t, first, "cluster", "inodes", 2)
	of := server.id.String()
	disk := seen(t, first, of+"/d", "total_bytes", 2.147484e11)
	for _, m := range c.masters {
		remembers(t, m, "", "inodes", before)
		remembers(t, m, of+"/d", "total_bytes", disk)
	}
	killed := first.cfg.ID
	c.kill(first)
	second := c.leader()
	remembers(t, second, "", "inodes", before)
	b, err := a.again(second)
	if err != nil {
		t.Fatal(err)
	}
	b.mkfile(1, "two")
	after := seen(t, second, "cluster", "inodes", 3)
	for at, v := range before {
		if after[at] != v {
			t.Errorf("of %d it is known that there were %v inodes, not %v", at, after[at], v)
		}
	}
	c.start(killed)
	for _, m := range c.masters {
		remembers(t, m, "", "inodes", after)
	}
}

// TestHistoryRestart: what a master has saved is there again, after a kill and after a stop, and damage of the
// file does not keep it from starting.
func TestHistoryRestart(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	cfg.historyEvery = 100 * time.Millisecond
	file := filepath.Join(cfg.Dir, history.FileName)
	m := startMaster(t, cfg)
	all := seen(t, m, "", "inodes", 1)
	eventually(t, "it is saved", func() bool {
		info, err := os.Stat(file)
		return err == nil && info.Size() > 100
	})
	kill(m)
	m = startMaster(t, cfg)
	remembers(t, m, "", "inodes", all)
	newMount(t, m).mkfile(1, "f")
	all = seen(t, m, "", "inodes", 2)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = startMaster(t, cfg)
	remembers(t, m, "", "inodes", all)
	kill(m)
	for name, content := range map[string]string{"cut off": "VARVPAST", "nonsense": "no history at all, but longer than a header"} {
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		m = startMaster(t, cfg)
		if got := seen(t, m, "", "inodes", 2); len(got) == 0 {
			t.Errorf("%s: nothing is known", name)
		}
		kill(m)
	}
}

// TestHistoryOfDisks: what a chunkserver tells of its disks' work becomes rates and latencies; the path may be written
// with one slash, as people do.
func TestHistoryOfDisks(t *testing.T) {
	t.Parallel()
	m := startMaster(t, testConfig(t, t.TempDir()))
	s := newChunkd(t, m, 7)
	if err := s.conn.Call(t.Context(), &wire.DiskLoad{Nanos: 10e9, Disks: []wire.DiskCalls{
		{ID: 99, Reads: wire.Calls{Count: 1, Bytes: 1}},
		{ID: uint64(s.id), Reads: wire.Calls{Count: 50, Bytes: 1e6, Nanos: 1e8}, Writes: wire.Calls{Count: 10, Bytes: 5e8, Nanos: 1e9}},
	}}, nil, nil); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]float64{
		"read_bytes_rate": 1e5, "write_bytes_rate": 5e7, "read_ops_rate": 5, "write_ops_rate": 1, "sync_ops_rate": 0,
		"read_seconds": 0.002, "write_seconds": 0.1, "total_bytes": 2.147484e11,
	} {
		seen(t, m, s.id.String()+"/d", name, want)
	}
	if h, err := askHere[wire.History](t, m, wire.AskHistory, wire.HistoryArgs{Of: s.id.String() + "//d"}); err != nil || last(&h, "sync_seconds") != -1 {
		t.Errorf("without a sync one takes %v s: %v", last(&h, "sync_seconds"), err)
	}
}

// TestHistoryOfPrograms: what mounts tell of their programs is summed up.
func TestHistoryOfPrograms(t *testing.T) {
	t.Parallel()
	m := startMaster(t, testConfig(t, t.TempDir()))
	for range 2 {
		newMount(t, m).keepAlive().must(&wire.Activity{Nanos: 2e9, Did: wire.Usage{Ops: 30}}, &wire.ActivityReply{})
	}
	seen(t, m, "", "ops_rate", 30)
}

// TestHistoryOfAStart: while a new leader waits for the chunkservers, what they have is not known. It would look as if all
// chunks had been lost for a moment, at each failover.
func TestHistoryOfAStart(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	m := startMaster(t, cfg)
	newChunkd(t, m, 7)
	mt := newMount(t, m)
	mt.must(&wire.Make{Parent: 1, Name: "f", What: inode.File, Open: true, Lease: true}, &wire.EntryReply{})
	seen(t, m, "", "chunkservers", 1)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	cfg.RepairDelay = time.Hour // it does not come back
	m = startMaster(t, cfg)
	var h wire.History
	eventually(t, "the new leader has seen a second", func() bool {
		var err error
		if h, err = askHere[wire.History](t, m, wire.AskHistory, nil); err != nil {
			return false
		}
		begun := m.loop.begun.Unix()
		for at := range known(&h, "inodes") {
			if at > begun {
				return true
			}
		}
		return false
	})
	for _, name := range []string{"chunkservers", "total_bytes", "chunks_missing", "chunks_under_goal"} {
		for at, v := range known(&h, name) {
			if at > m.loop.begun.Unix() {
				t.Errorf("%s is %v", name, v)
			}
		}
	}
}

// TestHistoryAnswers: what there is no history of is an error, and each span has its steps.
func TestHistoryAnswers(t *testing.T) {
	t.Parallel()
	m := startMaster(t, testConfig(t, t.TempDir()))
	for span, want := range map[string][2]float64{"": {1, 3600}, "hour": {1, 3600}, "day": {60, 1440}, "Day": {60, 1440}, "month": {1800, 1488}, "years": {86400, 731}} {
		h, err := askHere[wire.History](t, m, wire.AskHistory, wire.HistoryArgs{Span: span})
		if err != nil || h.Of != "cluster" || h.Step != want[0] || float64(len(h.Series[0].Values)) != want[1] {
			t.Errorf("%q: %v, of %s, steps of %v s", span, err, h.Of, h.Step)
		}
		if ago := time.Since(time.Unix(0, h.End)); ago > time.Minute || ago < -time.Duration(want[0]*1e9) {
			t.Errorf("%q ends %v ago", span, ago)
		}
	}
	if _, err := askHere[wire.History](t, m, wire.AskHistory, wire.HistoryArgs{Span: "week"}); status.CodeOf(err) != status.Invalid {
		t.Errorf("a week: %v", err)
	}
	for _, of := range []string{"00000000000000ff", "00000000000000ff/disk", "/"} {
		if _, err := askHere[wire.History](t, m, wire.AskHistory, wire.HistoryArgs{Of: of}); status.CodeOf(err) != status.NotFound {
			t.Errorf("%s: %v", of, err)
		}
	}
}
