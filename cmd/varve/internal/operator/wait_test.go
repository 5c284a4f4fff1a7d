package operator

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// sixMachines is the status of a healthy cluster with a leader, a standby, a metalogger and two chunkservers.
func sixMachines() *wire.Status {
	st := &wire.Status{Safe: wire.LevelGood}
	st.Chunks = wire.ChunkStatus{Total: 9, Matrix: [][]uint64{{}, {0, 0}, {0, 0, 9}}}
	for i, role := range []string{"leader", "standby", "metalogger"} {
		st.Masters = append(st.Masters, wire.MasterStatus{
			ID: uint64(i + 1), Name: role, Role: role, Raft: fmt.Sprintf("10.0.0.%d:9419", i+1), Pid: 100, Epoch: 4,
			Lag: new(uint64(0)), UptimeSec: 1000,
		})
	}
	st.Servers = []wire.ServerStatus{serverOn("a"), serverOn("b")}
	return st
}

func serverOn(host string) wire.ServerStatus {
	return wire.ServerStatus{
		ID: host, Host: host, Addr: host + ":9422", State: "up", Pid: 100,
		Disks: []wire.DiskStatus{{Path: "/d", State: "ok"}},
	}
}

func (v verdict) String() string {
	switch {
	case len(v.obstacles) > 0:
		return "never: " + sentences(v.obstacles)
	case len(v.waits) > 0:
		return "wait: " + sentences(v.waits)
	}
	return "go: " + sentences(v.notes)
}

// A status that stays the same gets its verdict when the daemons have settled.
func TestStopCheck(t *testing.T) {
	type change = func(*wire.Status)
	problem := func(kind, level string) change {
		return func(s *wire.Status) {
			s.Advice = append(s.Advice, wire.Problem{Kind: kind, Level: level, Text: "It is " + kind + "."})
		}
	}
	third := func(state string, lacking uint64) change {
		return func(s *wire.Status) {
			s.Servers = append(s.Servers, serverOn("c"))
			s.Servers[2].State, s.Chunks.UnderGoal = state, lacking
		}
	}
	disk := func(d wire.DiskStatus, missing uint64) change {
		return func(s *wire.Status) { s.Servers[0].Disks, s.Chunks.Missing = append(s.Servers[0].Disks, d), missing }
	}
	for name, c := range map[string]struct {
		change change
		want   string // the start of the verdict
	}{
		"healthy":          {func(*wire.Status) {}, "go: Only two hosts"},
		"no leader":        {func(s *wire.Status) { s.Masters[0].Role = "standby" }, "wait: No leader"},
		"a standby's word": {func(s *wire.Status) { s.Source = &wire.SourceStatus{} }, "wait: No leader"},
		"ancient leader":   {func(s *wire.Status) { s.Safe = "" }, "never: The leader is too old"},
		"single master":    {func(s *wire.Status) { s.Masters = s.Masters[:1] }, "never: The cluster has a single master"},
		"two voters": {
			func(s *wire.Status) { s.Masters = s.Masters[:2] }, "never: Without the host 10.0.0.1, 1 of 2",
		},
		"shared host": {func(s *wire.Status) { s.Masters[2].Raft = "10.0.0.2:1" }, "never: Without the host 10.0.0.2"},
		"two metaloggers": {
			func(s *wire.Status) { s.Masters[1].Role = "metalogger" }, "never: Without the host 10.0.0.1, only metaloggers",
		},
		"voter never heard": {
			func(s *wire.Status) {
				s.Masters[1] = wire.MasterStatus{ID: 2, Raft: "m:1", Role: "unknown", Down: true}
			},
			"wait: No answer from voter 2 (m:1)",
		},
		"voter lags":        {func(s *wire.Status) { *s.Masters[1].Lag = 1 }, "wait: The changelog of voter 2"},
		"lag unknown":       {func(s *wire.Status) { s.Masters[2].Lag = nil }, "wait: The changelog of voter 3"},
		"voter's old epoch": {func(s *wire.Status) { s.Masters[1].Epoch = 3 }, "wait: The changelog of voter 2"},
		"voter just begun":  {func(s *wire.Status) { s.Masters[1].UptimeSec = 1 }, "wait: Not yet seen to run"},
		"voter in trouble":  {problem("voter-trouble", wire.LevelWarning), "wait: It is voter-trouble"},

		"still counting": {
			func(s *wire.Status) { s.Safe = wire.LevelUnknown }, "wait: The leader has not yet counted",
		},
		"unexplained risk":   {func(s *wire.Status) { s.Safe = wire.LevelRisk }, "wait: The leader finds data at risk"},
		"one copy left":      {problem("under-goal", wire.LevelRisk), "wait: It is under-goal"},
		"risk of a new kind": {problem("novel", wire.LevelRisk), "wait: It is novel"},
		"rolled back":        {problem("old-master", wire.LevelLost), "wait: It is old-master"},
		"full quota":         {problem("quota", wire.LevelWarning), "go"},
		"expired credential": {problem("credential-expires", wire.LevelRisk), "go"},
		"goal above hosts":   {func(s *wire.Status) { s.Chunks.UnderGoal = 9 }, "go"},
		"goal 1":             {func(s *wire.Status) { s.Chunks.Matrix[1][1] = 2 }, "go: 2 chunks have the goal 1"},
		"lost long ago":      {func(s *wire.Status) { s.Chunks.Missing = 1 }, "go: 1 chunks are missing already"},
		"server away":        {third("down", 5), "wait: 5 chunks lack copies. Away: chunkserver c:9422."},
		"server replaced":    {third("down", 0), "go"},
		"disk opens": {
			disk(wire.DiskStatus{Path: "/e", State: wire.DiskOpening}, 0), "wait: Still opening: disk /e",
		},
		"disk failed":        {disk(wire.DiskStatus{Path: "/e", State: "failed"}, 1), "wait: 1 chunks lack copies"},
		"disk replaced":      {disk(wire.DiskStatus{State: "failed"}, 0), "go"},
		"disk given up":      {disk(wire.DiskStatus{State: "failed", Forgotten: true}, 1), "go"},
		"one of two away":    {func(s *wire.Status) { s.Servers[1].State = "down" }, "wait: Hosts with a working"},
		"one without a disk": {func(s *wire.Status) { s.Servers[1].Disks = nil }, "wait: Hosts with a working"},
		"servers on one host": {
			func(s *wire.Status) { s.Servers[1].Host = "a" }, "never: All chunkservers are on one host",
		},
		"new cluster": {
			func(s *wire.Status) { s.Servers, s.Chunks = s.Servers[:1], wire.ChunkStatus{} }, "wait: Hosts with a working",
		},
	} {
		st, check := sixMachines(), stopCheck{}
		c.change(st)
		if first := check.next(st, 0).String(); strings.HasPrefix(first, "go") {
			t.Errorf("%s: at the first sight: %s", name, first)
		}
		if got := check.next(st, settleTime).String(); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

// The whole wait, for clusters that change with the seconds since it began.
func TestAwaitSafeStop(t *testing.T) {
	for name, c := range map[string]struct {
		at    func(second float64, st *wire.Status) error
		takes time.Duration
		says  string // in the output or the error
		fails bool
	}{
		"healthy": {func(float64, *wire.Status) error { return nil }, settleTime, "any one machine may go down", false},
		"a voter has ended, and the leader has not noticed": {func(s float64, st *wire.Status) error {
			st.Masters[1].Seen = s
			return nil
		}, time.Minute, "(1m0s have passed): Not yet seen to run for 3s: voter 2 (standby).", true},
		"a chunkserver is restarted late": {func(s float64, st *wire.Status) error {
			if s >= 2 {
				st.Servers[0].Pid++
			}
			return nil
		}, 2*time.Second + settleTime, "waiting: Not yet seen", false},
		"a chunkserver fails after each start": {func(s float64, st *wire.Status) error {
			st.Servers[1].Pid += int(s / 2)
			return nil
		}, time.Minute, "chunkserver b:9422", true},
		"failover": {func(s float64, st *wire.Status) error {
			switch {
			case s >= 2 && s < 10:
				return status.Errorf(status.Closed, "connection refused")
			case s >= 10 && s < 20:
				st.Safe = wire.LevelUnknown
			}
			return nil
		}, 20 * time.Second, "waiting: No master answers: connection refused", false},
		"a new leader between two looks": {func(s float64, st *wire.Status) error {
			for i := range st.Masters {
				st.Masters[i].Epoch += uint64(min(s/2, 1))
			}
			return nil
		}, 2*time.Second + settleTime, "may go down", false},
		"single master": {func(_ float64, st *wire.Status) error {
			st.Masters = st.Masters[:1]
			return nil
		}, 0, "waiting cannot help", true},
		"wrong key": {func(float64, *wire.Status) error { return status.Errorf(status.BadKey, "proof") }, 0, "proof", true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			begun := time.Now()
			err := awaitSafeStop(t.Context(), &out, time.Minute, func(context.Context) (*wire.Status, error) {
				st := sixMachines()
				return st, c.at(time.Since(begun).Seconds(), st)
			})
			fmt.Fprint(&out, err)
			took := time.Since(begun)
			if took != c.takes || (err != nil) != c.fails || !strings.Contains(out.String(), c.says) {
				t.Errorf("%s: after %v, want %v and %q:\n%s", name, took, c.takes, c.says, &out)
			}
		})
	}
}
