package turns

import (
	"math/rand/v2"
	"testing"

	"github.com/varvefs/varve/internal/sched/optim"
	"github.com/varvefs/varve/internal/sched/timeslice"
	"github.com/varvefs/varve/master/locks"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/seeds"
)

// gap is how long an owner near the master may stay away in the shortest turn.
const gap = turnaround + timeslice.IdleLeast

// rig is the loop, with one owner in each session and one file.
type rig struct {
	*Table
	now     int64
	tokens  uint64
	holder  uint64 // as the programs see it; 0: none
	waiting map[uint64]bool
	t       *testing.T
}

func newRig(t *testing.T) *rig {
	x := &rig{t: t, now: 1e9, waiting: map[uint64]bool{}}
	x.Table = New(locks.New(), x.woken)
	return x
}

func (x *rig) woken(list []locks.Woken) {
	for _, w := range list {
		r := w.Tag.(*locks.Request)
		x.Granted(r, x.now)
		delete(x.waiting, r.Owner.Session)
		x.acquired(r.Owner.Session)
	}
}

func (x *rig) acquired(id uint64) {
	if x.holder != 0 {
		x.t.Fatalf("%d gets the lock of %d", id, x.holder)
	}
	x.holder = id
}

// ask is answer for a test that looks only at who holds the lock.
func (x *rig) ask(id uint64, kind locks.Type, wait bool) { _ = x.answer(id, kind, wait) }

func (x *rig) answer(id uint64, kind locks.Type, wait bool) (code status.Code) {
	x.tokens++
	r := &locks.Request{Ino: 7, Wait: wait, Token: x.tokens, Lock: locks.Lock{Owner: locks.Owner{Session: id}, Type: kind, End: 9}}
	if r.Tag = r; kind == locks.Free {
		x.holder = 0
	}
	var woken []locks.Woken
	if !x.Take(r, x.now) {
		code, woken = x.locks.Set(*r)
	}
	if x.woken(woken); code == status.Again {
		x.waiting[id] = true
	} else if code == status.OK && kind != locks.Free {
		x.acquired(id)
	}
	return code
}

func (x *rig) pass(ns int64) {
	x.now += ns
	for id := range uint64(5) {
		x.Expire(id, x.now)
	}
}

// contend leaves 1 with the lock in a turn, and 2 waiting.
func (x *rig) contend() {
	x.ask(1, locks.Write, true)
	for _, id := range []uint64{1, 2} {
		x.ask(3-id, locks.Write, true)
		x.ask(id, locks.Free, false)
	}
	x.ask(2, locks.Write, true)
}

func TestLoopsTakeTurns(t *testing.T) {
	x := newRig(t)
	for id := uint64(1); id <= 4; id++ {
		x.ask(id, locks.Write, true)
	}
	const steps, step = 10000, 200e3
	moves, held, last := 0, map[uint64]int64{}, uint64(0)
	for range steps {
		id := x.holder
		if id != last {
			if since := x.now - held[id]; held[id] != 0 && since > 3*(timeslice.Length(step)+2*step) {
				t.Fatalf("%d has waited for %d ns", id, since)
			}
			moves, last = moves+1, id
		}
		x.pass(step)
		held[id] = x.now
		x.ask(id, locks.Free, false)
		x.ask(id, locks.Write, true)
	}
	if moves > steps/20 || len(held) != 4 {
		t.Errorf("the lock has moved %d times in %d steps, among %d sessions", moves, steps, len(held))
	}
}

func TestTurnsOverADelayedLink(t *testing.T) {
	for _, roundTrip := range []int64{2e6, 5e6, 10e6} {
		x := newRig(t)
		for id := uint64(1); id <= 4; id++ {
			x.ask(id, locks.Write, true)
			for _, took := range [probes]int64{100 * roundTrip, roundTrip, 2 * roundTrip, 50 * roundTrip} {
				x.Probe(id)(took)
			}
		}
		const steps = 1000
		moves := func(pause int64) (n int) {
			for last, i := uint64(0), 0; i < steps; i++ {
				id := x.holder
				if x.pass(roundTrip); id != last {
					x.pass(5 * roundTrip) // the file follows the lock
					n, last = n+1, id
				}
				x.ask(id, locks.Free, false)
				x.pass(roundTrip + pause)
				x.ask(id, locks.Write, true)
			}
			return n
		}
		if busy, slow := moves(100e3), moves(2*gap); busy > steps/8 || slow < steps*9/10 || x.Probe(1) != nil {
			t.Errorf("round trip %d ns: %d hand-overs in %d steps, and %d if the programs pause", roundTrip, busy, steps, slow)
		}
	}
}

func TestOwnerThatTakesItsTimeGetsNoTurn(t *testing.T) {
	x := newRig(t)
	x.ask(1, locks.Write, true)
	for range 10 {
		id := x.holder
		x.pass(2 * gap)
		x.ask(3-id, locks.Write, true)
		if x.ask(id, locks.Free, false); x.holder != 3-id {
			t.Fatal("the waiter does not get the lock with the unlock")
		}
	}
}

func TestTurnEnds(t *testing.T) {
	for name, end := range map[string]func(*rig){
		"its owner stays away":      func(x *rig) { x.pass(gap) },
		"its connection ends":       func(x *rig) { x.Leave(1) },
		"another tries to lock":     func(x *rig) { x.ask(3, locks.Write, false) },
		"its owner wants another":   func(x *rig) { x.Take(&locks.Request{Ino: 8, Lock: locks.Lock{Owner: locks.Owner{Session: 1}}}, x.now) },
		"its owner wants it weaker": func(x *rig) { x.ask(1, locks.Read, true) },
	} {
		x := newRig(t)
		x.contend()
		if x.ask(1, locks.Free, false); x.holder != 0 {
			t.Fatalf("%s: there was no turn", name)
		}
		if end(x); x.holder != 2 {
			t.Errorf("%s: the holder is %d, not the waiter", name, x.holder)
		}
	}
}

// The rig fails when two hold the lock. Besides, a free lock is never refused, nor left with waiters for long.
func TestRandomPrograms(t *testing.T) {
	seeds.Run(t, randomPrograms)
}

func randomPrograms(t *testing.T, seed uint64) {
	x, random := newRig(t), rand.New(rand.NewPCG(seed, 0))
	for range 20000 {
		switch id := 1 + random.Uint64N(4); {
		case x.holder == id:
			x.ask(id, locks.Free, false)
		case x.waiting[id]:
			if random.IntN(8) == 0 {
				x.locks.DropWaits(id)
				delete(x.waiting, id)
			}
		case x.answer(id, locks.Write, random.IntN(8) > 0) == status.NotWaited && x.holder == 0:
			t.Fatal("a free lock is refused")
		}
		if random.IntN(30) == 0 {
			x.pass(10 * gap)
			if _, waiting := x.locks.Len(); x.holder == 0 && waiting > 0 {
				t.Fatal("a free lock has waiters")
			}
		}
	}
}

func TestTurnsCanBeDisabled(t *testing.T) {
	for disabled, holder := range map[optim.Set]uint64{optim.LockSlices: 2, optim.All &^ optim.LockSlices: 0} {
		x := newRig(t)
		x.Disabled = disabled
		x.contend()
		x.ask(1, locks.Free, false)
		if x.holder != holder {
			t.Errorf("disabled: %v; after an unlock %d has the lock, want %d", disabled, x.holder, holder)
		}
	}
}
