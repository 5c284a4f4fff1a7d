package history

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/past"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/wire"
)

// start starts a recorder in dir, whose queries go to the recorder other.
func start(t *testing.T, dir string, other *Recorder) *Recorder {
	t.Helper()
	query := func(_ string, _ time.Duration, _ string, text []byte) ([]byte, error) {
		var args SyncArgs
		if err := json.Unmarshal(text, &args); err != nil || other == nil {
			return nil, errors.Join(err, status.Closed)
		}
		reply, err := other.Sync(args)
		if err != nil {
			return nil, err
		}
		return json.Marshal(reply)
	}
	return Start(Config{Dir: dir, Bytes: 16 << 20, Every: time.Second, Query: query, Log: slog.New(slog.DiscardHandler)})
}

// lead records a leader's sample for each of the last seconds, up to now.
func lead(t *testing.T, r *Recorder, s Sample) {
	t.Helper()
	now := time.Now()
	for ago := 5; ago >= 0; ago-- {
		s.Now, s.Leads = now.Add(-time.Duration(ago)*time.Second), true
		if err := r.call(func() { r.record(&s) }); err != nil {
			t.Fatal(err)
		}
	}
}

// values returns the known values of a series, each once.
func values(t *testing.T, r *Recorder, of, name string) (list []float64) {
	t.Helper()
	h, err := r.Chart(wire.HistoryArgs{Of: of})
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range h.Series {
		for _, v := range s.Values {
			if s.Name == name && v != nil {
				list = append(list, *v)
			}
		}
	}
	return slices.Compact(list)
}

func TestSeries(t *testing.T) {
	server := Server{
		ID:   7,
		Beat: wire.Beat{Disks: []wire.Disk{{ID: 1, Path: "/d", Total: 100}, {ID: 2, Path: "/bad", Total: 50, Failed: true}}},
		Load: &wire.DiskLoad{Nanos: 10e9, Disks: []wire.DiskCalls{{ID: 1, Reads: wire.Calls{Count: 50}}}},
	}
	id := server.ID.String()
	for _, complete := range []bool{true, false} {
		r := start(t, t.TempDir(), nil)
		lead(t, r, Sample{Cluster: Cluster{Complete: complete, Inodes: 3}, Servers: []Server{server}})
		var total []float64 // unknown until all chunkservers have reported
		if complete {
			total = []float64{100}
		}
		for _, c := range []struct {
			of, name string
			want     []float64
		}{
			{"", "inodes", []float64{3}}, {"cluster", "total_bytes", total}, {id, "total_bytes", []float64{100}},
			{id + "/d", "read_ops_rate", []float64{5}}, {id + "//bad", "read_ops_rate", nil},
		} {
			if got := values(t, r, c.of, c.name); !slices.Equal(got, c.want) {
				t.Errorf("complete %v: %s of %q is %v, want %v", complete, c.name, c.of, got, c.want)
			}
		}
		r.Close(false)
	}
}

func TestChartErrors(t *testing.T) {
	r := start(t, t.TempDir(), nil)
	for args, want := range map[wire.HistoryArgs]status.Code{{Span: "week"}: status.Invalid, {Of: "ff"}: status.NotFound} {
		if _, err := r.Chart(args); status.CodeOf(err) != want {
			t.Errorf("%+v: %v", args, err)
		}
	}
	r.Close(false)
	if _, err := r.Chart(wire.HistoryArgs{}); status.CodeOf(err) != status.Closed {
		t.Errorf("after Close: %v", err)
	}
}

// TestRestart: Close saves the series, also in place of a damaged file.
func TestRestart(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, FileName), []byte("no history, but longer than a header"), 0o600); err != nil {
		t.Fatal(err)
	}
	r := start(t, dir, nil)
	lead(t, r, Sample{Cluster: Cluster{Inodes: 3}})
	r.Close(true)
	r = start(t, dir, nil)
	defer r.Close(false)
	if got := values(t, r, "", "inodes"); !slices.Equal(got, []float64{3}) {
		t.Errorf("inodes %v", got)
	}
}

func TestStandbyFollowsLeader(t *testing.T) {
	leader := start(t, t.TempDir(), nil)
	defer leader.Close(false)
	lead(t, leader, Sample{Cluster: Cluster{Inodes: 3}})
	standby := start(t, t.TempDir(), leader)
	defer standby.Close(false)
	standby.Add(Sample{Now: time.Now(), Masters: []string{"leader:9421"}})
	for end := time.Now().Add(latency.Bound(20 * time.Second)); !slices.Equal(values(t, standby, "", "inodes"), []float64{3}); {
		if time.Now().After(end) {
			t.Fatal("the standby has not fetched the leader's series")
		}
		time.Sleep(time.Millisecond)
	}
}

// BenchmarkRecord is what a sample takes of the recorder's goroutine each second.
func BenchmarkRecord(b *testing.B) {
	for _, servers := range []int{10, 1000} {
		s := Sample{Now: time.Unix(1_780_000_000, 0), Leads: true, Cluster: Cluster{Complete: true}}
		for i := range servers {
			disks := make([]wire.Disk, 4)
			for k := range disks {
				disks[k] = wire.Disk{Path: fmt.Sprint("/srv/disk", k), Total: 8 << 40, Used: uint64(i+k) << 30}
			}
			beat := wire.Beat{Disks: disks, ReadBytes: uint64(i) << 20}
			s.Servers = append(s.Servers, Server{ID: chunk.Server(i + 1), Beat: beat})
		}
		b.Run(fmt.Sprint("servers=", servers), func(b *testing.B) {
			series := past.New(16 << 20)
			for b.Loop() {
				s.Now = s.Now.Add(time.Second)
				series.Add(s.Now.UnixNano(), s.things())
			}
		})
	}
}
