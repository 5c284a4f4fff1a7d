package writeback

import (
	"errors"
	"slices"
	"testing"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// TestChainsAndOrder: a write waits for one in flight to the same bytes if either goes down the chain, and only then.
func TestChainsAndOrder(t *testing.T) {
	const small, large = 100, 2 * FanOut
	for _, c := range []struct {
		first, second int
		waits         bool
	}{{large, small, true}, {small, large, true}, {large, large, true}, {small, small, false}} {
		f, w := leased(c.first)
		conns := []Conn{&conn{}, &conn{}}
		f.Flush()
		first := sendNext(t, w, conns...)
		f.Write(1, 0, make([]byte, c.second), false)
		f.Push()
		if waits := w.Next(1).Do != Send; waits != c.waits {
			t.Fatalf("%+v: the second write waits: %v", c, waits)
		}
		if !c.waits {
			continue
		}
		for e := first.Extents[0]; e.waiting > 0; {
			w.Answered(1, e, first.Round, 1, nil)
		}
		sendNext(t, w, conns...)
	}
}

// apart is Routes where no chunkserver reaches another.
type apart struct{}

func (apart) Chains([]wire.Replica) bool { return false }

// TestBrokenChain: a large write goes to each replica, and one that is left has an error that says why.
func TestBrokenChain(t *testing.T) {
	f, w := leased(2 * FanOut)
	f.cfg.Routes = apart{}
	f.Flush()
	s := sendNext(t, w, &conn{}, &conn{})
	e, replicas := s.Extents[0], s.Loc.Replicas
	if e.Chained {
		t.Fatal("it goes down the chain")
	}
	var waited int64
	if f.Waiting(e.left+5, func(_ *Chunk, nanos int64, _ bool) { waited = nanos }); waited != 5 {
		t.Errorf("it has waited for %d ns", waited)
	}
	w.Answered(1, e, s.Round, replicas[0].Server, nil)
	w.Answered(1, e, s.Round, replicas[1].Server, status.Timeout)
	probe := w.Next(1)
	w.recovery.hasty = true // it answers a probe, and fails again and again
	w.Probed(1, &probe, nil, false)
	if !slices.ContainsFunc(f.Take(), func(e Effect) bool { return e.Do == Refused && errors.Is(e.Err, status.Timeout) }) {
		t.Error("the log is not told why")
	}
	if drop := w.Next(1); drop.Do != Drop || !drop.Whole || len(drop.Failed) != 1 {
		t.Errorf("%+v", drop)
	}
}
