package writeback

import "testing"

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
