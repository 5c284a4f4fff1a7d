package master

import (
	"slices"
	"testing"
	"testing/synctest"
)

func (b *inbox) called() bool {
	select {
	case <-b.wake:
		return true
	default:
		return false
	}
}

func TestInboxRingsOnce(t *testing.T) {
	b, f := newInbox(), func(*loop) {}
	b.ring()
	if b.called() {
		t.Error("rung for nothing")
	}
	b.put(nil, f)
	b.put(nil, f)
	if b.called() {
		t.Error("rung before all were put")
	}
	b.ring()
	b.ring()
	if !b.called() || b.called() {
		t.Error("not rung once")
	}
	if got := len(b.take()); got != 2 {
		t.Errorf("%d functions, want 2", got)
	}
	b.put(nil, f)
	b.post(f) // takes along what was put
	if !b.called() || len(b.take()) != 2 {
		t.Error("post does not ring")
	}
	for range putMost {
		b.put(nil, f)
	}
	if !b.called() {
		t.Error("many functions wait for a ring that may be late")
	}
	b.close()
	if b.put(nil, f) || b.post(f) {
		t.Error("a closed inbox takes functions")
	}
}

// However much the mounts have sent, a turn is short and has as much of each. One alone fills it.
func TestInboxTakesTurns(t *testing.T) {
	for mounts, most := range map[int]int{1: turnMost, 16: turnMost / 16, 200: shareLeast} {
		synctest.Test(t, func(t *testing.T) {
			b, served := newInbox(), make([]int, mounts)
			for i := range mounts {
				go func() {
					for s := new(share); b.put(s, func(*loop) { served[i]++ }); {
					}
				}()
			}
			for turn := range 4 {
				synctest.Wait()
				if !b.called() || !b.put(new(share), func(*loop) {}) {
					t.Fatal("mounts wait for a loop that sleeps")
				}
				clear(served)
				for _, f := range b.take() {
					f(nil)
				}
				if least := max(shareLeast, most*mounts/(mounts+1)); turn > 0 && (slices.Min(served) < least || slices.Max(served) > most) {
					t.Errorf("%d mounts have %v of a turn, want %d to %d each", mounts, served, least, most)
				}
			}
			b.close()
		})
	}
}
