package health

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

const ms = time.Millisecond

// model is how a chunkserver with one disk answers probes at some time since the examination began.
type model func(at time.Duration) (link, disk time.Duration, ops, traffic uint64)

// steady takes the same time for each probe, and does so much in a second.
func steady(link, disk time.Duration, ops, traffic float64) model {
	return func(at time.Duration) (time.Duration, time.Duration, uint64, uint64) {
		return link, disk, uint64(ops * at.Seconds()), uint64(traffic * at.Seconds())
	}
}

// hung has a disk that does nothing until some time.
func hung(until time.Duration) model {
	return func(at time.Duration) (time.Duration, time.Duration, uint64, uint64) {
		if at < until {
			return ms, -1, 0, 0
		}
		return ms, ms, 0, 0
	}
}

// examine runs an examination of chunkservers 1, 2, ..., and returns what it blames and how long it took.
func examine(known bool, servers ...model) (blamed []part, at time.Duration) {
	e := exam{known: func(part) bool { return known }}
	for more := true; more; at += look {
		var samples []sample
		longest := time.Duration(0)
		for i, m := range servers {
			link, took, ops, traffic := m(at)
			d := wire.DiskProbe{ID: 7, Took: uint64(took), Done: took >= 0, Ops: ops}
			if !d.Done {
				took, d.Took = 500*ms, uint64(at+500*ms)
			}
			samples = append(samples, sample{server: chunk.Server(i + 1), link: link, answered: true, traffic: traffic, disks: []wire.DiskProbe{d}})
			longest = max(longest, link+took)
		}
		at += longest
		var slow []verdict
		slow, more = e.round(at, samples)
		for _, v := range slow {
			blamed = append(blamed, v.part)
		}
	}
	return blamed, at
}

// TestExam: slow is what the peers are not, what lasts, and what the load does not explain.
func TestExam(t *testing.T) {
	quick, forever := steady(2*ms, ms, 0, 0), hung(time.Hour)
	queued := steady(5*ms, 450*ms, 150, 100e6)
	for name, c := range map[string]struct {
		servers []model
		want    []part
	}{
		"all well":                          {[]model{quick, quick}, nil},
		"a hard disk beside flash":          {[]model{steady(2*ms, 60*ms, 5, 0), steady(2*ms, ms/10, 0, 0)}, nil},
		"a long queue beside an idle disk":  {[]model{queued, quick}, nil},
		"a full link beside an idle one":    {[]model{steady(400*ms, ms, 0, 110e6), quick}, nil},
		"an overloaded machine":             {[]model{steady(900*ms, 400*ms, 1, 0), steady(100*ms, 50*ms, 1, 0), steady(300*ms, 90*ms, 1, 0)}, nil},
		"all disks stall":                   {[]model{forever, forever, forever}, nil},
		"one that is quicker than the rest": {[]model{quick, steady(2*ms, 300*ms, 1, 0), steady(2*ms, 300*ms, 1, 0), steady(2*ms, 300*ms, 1, 0)}, nil},
		"a hiccup":                          {[]model{hung(1500 * ms), quick}, nil},
		"no peer":                           {[]model{forever}, nil},
		"a hung disk":                       {[]model{quick, forever, quick}, []part{{2, 7}}},
		"a hung disk beside a long queue":   {[]model{forever, steady(5*ms, 200*ms, 150, 0)}, []part{{1, 7}}},
		"a disk a hundred times slower":     {[]model{steady(2*ms, 400*ms, 2, 0), steady(2*ms, 4*ms, 0, 0)}, []part{{1, 7}}},
		"a link a hundred times slower":     {[]model{quick, steady(300*ms, ms, 0, 1e6)}, []part{{2, 0}}},
	} {
		if got, took := examine(false, c.servers...); !slices.Equal(got, c.want) || len(got) > 0 && took > 5*time.Second {
			t.Errorf("%s: blamed %v after %v, want %v", name, got, took, c.want)
		}
	}
	if got, took := examine(true, forever, quick); len(got) != 1 || took > time.Second {
		t.Errorf("a disk that is known: blamed %v after %v", got, took)
	}
}

// TestPace: short waits now and then cost no probe, a stall is examined at once, and an overloaded cluster seldom.
func TestPace(t *testing.T) {
	count := func(every, longest time.Duration) (exams int, first time.Duration) {
		p := newPace()
		for now := every; now < time.Hour; now += every {
			if p.due(now, longest, false) {
				if exams++; exams == 1 {
					first = now
				}
				p.examined(now, false)
			}
		}
		return exams, first
	}
	if n, _ := count(time.Second, 200*ms); n != 0 {
		t.Errorf("a short wait a second: %d examinations", n)
	}
	if n, first := count(look, 200*ms); n > 130 || first > 3*time.Second {
		t.Errorf("short waits all the time: %d examinations in an hour, the first after %v", n, first)
	}
	if n, first := count(look, stallAfter); n > 910 || first != look {
		t.Errorf("stalls all the time: %d examinations in an hour, the first after %v", n, first)
	}
}

// A link that does not answer has not recovered, however long its peers take.
func TestSilentBesideBusyPeers(t *testing.T) {
	for _, answered := range []bool{false, true} {
		e := exam{known: func(part) bool { return true }}
		slow, _ := e.round(0, []sample{{server: 1, link: bulkLimit, answered: answered}, {server: 2, link: 150 * ms, answered: true}})
		if suspect := e.suspects(part{server: 1}); len(slow) > 0 || suspect == answered {
			t.Errorf("answered %v: verdicts %v, suspect %v", answered, slow, suspect)
		}
	}
}
