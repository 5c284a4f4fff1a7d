package suspects

import (
	"fmt"
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

func mount(n uint64) Party        { return Party{Session: n} }
func server(n chunk.Server) Party { return Party{Server: n} }

func silent(ids ...chunk.Server) (list []wire.Fault) {
	for _, id := range ids {
		list = append(list, wire.Fault{Server: id, What: wire.FaultSilent})
	}
	return list
}

func summary(v Verdict) string {
	var blamed []Party
	for _, b := range v.Blamed {
		blamed = append(blamed, b.Party)
	}
	return fmt.Sprintf("blamed %v, single %d, apart %d, starved %d, avoid %d", blamed, len(v.Single), len(v.Apart), len(v.Starved), len(v.Avoid))
}

// TestBlame: the party that several reports have in common is blamed, and nobody else.
func TestBlame(t *testing.T) {
	type reports = map[Party][]wire.Fault
	for name, c := range map[string]struct {
		reports reports
		want    Verdict
	}{
		"one witness":  {reports{mount(1): silent(1)}, Verdict{Single: make([]Path, 1)}},
		"the master":   {reports{{}: silent(1)}, Verdict{Single: make([]Path, 1), Avoid: []chunk.Server{1}}},
		"a server":     {reports{mount(1): silent(1), server(2): silent(1)}, Verdict{Blamed: []Blamed{{Party: server(1)}}, Avoid: []chunk.Server{1}}},
		"a mount":      {reports{mount(1): silent(0, 1, 2)}, Verdict{Blamed: []Blamed{{Party: mount(1)}}}},
		"two mounts":   {reports{mount(1): silent(1, 2), mount(2): silent(1, 2)}, Verdict{Blamed: []Blamed{{Party: mount(1)}, {Party: mount(2)}}}},
		"apart":        {reports{server(1): silent(2, 3), server(2): silent(1, 3), server(3): silent(1)}, Verdict{Apart: make([]Path, 5)}},
		"a slow disk":  {reports{mount(1): {{Server: 1, What: wire.FaultSlowDisk}}, mount(2): {{Server: 1, What: wire.FaultSlowDisk}}}, Verdict{}},
		"a later kind": {reports{mount(1): {{Server: 1, What: 200}}}, Verdict{}},
		"a server and a mount": {
			reports{mount(1): silent(1, 2, 3), mount(2): silent(1), mount(3): silent(1), mount(4): silent(1)},
			Verdict{Blamed: []Blamed{{Party: server(1)}, {Party: mount(1)}}, Avoid: []chunk.Server{1}},
		},
		"no descriptors, and no firewall": {
			reports{server(1): append(silent(2), wire.Fault{Server: 1, What: wire.FaultDescriptors}), mount(1): silent(1), mount(2): silent(1)},
			Verdict{Starved: make([]wire.Fault, 1), Avoid: []chunk.Server{1}},
		},
	} {
		table := New()
		for from, faults := range c.reports {
			table.Report(0, from, faults)
		}
		table.Judge(0, 3)
		if got := table.Verdict(); summary(got) != summary(c.want) || !slices.Equal(got.Avoid, c.want.Avoid) {
			t.Errorf("%s: %s %v, want %s", name, summary(got), got.Avoid, summary(c.want))
		}
		if table.Judge(reportLife+1, 3); summary(table.Verdict()) != summary(Verdict{}) {
			t.Errorf("%s: reports that are not repeated stay: %s", name, summary(table.Verdict()))
		}
	}
}

// TestRestart: a chunkserver that was down is not held to what was measured then.
func TestRestart(t *testing.T) {
	table := New()
	table.Report(0, mount(1), silent(1))
	table.Lost(second, 1)
	table.Connected(2*second, 1)
	table.Report(3*second, mount(2), []wire.Fault{{Server: 1, What: wire.FaultRefused, Age: 1500}})
	if table.Judge(3*second, 3); summary(table.Verdict()) != summary(Verdict{}) || len(table.Unusable(mount(1))) > 0 {
		t.Error(summary(table.Verdict()))
	}
}

// TestFlapping: a chunkserver that comes and goes is avoided until it stays, unless most do the same.
func TestFlapping(t *testing.T) {
	table, now := New(), int64(0)
	flap := func(times int, every int64, ids ...chunk.Server) []chunk.Server {
		for range times {
			now += every
			table.Judge(now, 3)
			for _, id := range ids {
				table.Lost(now, id)
			}
		}
		table.Judge(now, 3)
		return table.Verdict().Avoid
	}
	if got := flap(5, 2*StableAfter, 1); len(got) > 0 {
		t.Errorf("restarts now and then: %v", got)
	}
	if got := flap(2, 10*second, 1); !slices.Equal(got, []chunk.Server{1}) {
		t.Errorf("three losses: %v", got)
	}
	if got := flap(1, StableAfter+1); len(got) > 0 {
		t.Errorf("after it has stayed: %v", got)
	}
	if got := flap(3, 10*second, 1, 2, 3); len(got) > 0 {
		t.Errorf("all at once: %v", got)
	}
}

// TestManyWitnesses: a rack that a thousand mounts do not reach is ten findings, and repeated reports cost no judging.
func TestManyWitnesses(t *testing.T) {
	table := New()
	for round := range int64(2) {
		for n := range uint64(1000) {
			table.Report(round*second, mount(n+1), silent(1, 2, 3, 4, 5, 6, 7, 8, 9, 10))
		}
		if judged := table.Judge(round*second, 100); judged != (round == 0) || len(table.Verdict().Blamed) != 10 || len(table.Verdict().Avoid) != 10 {
			t.Errorf("round %d: judged %v, %s", round, judged, summary(table.Verdict()))
		}
	}
}
