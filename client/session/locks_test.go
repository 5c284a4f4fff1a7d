package session

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The book agrees, byte by byte, with a table that has one entry a byte.
func TestLockBook(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	var b lockBook
	const size = 40
	model := [size]uint8{}
	for i := range model {
		model[i] = wire.LockFree
	}
	for range 5000 {
		start := rnd.Uint64N(size)
		l := wire.Lock{Ino: 7, Owner: 3, Type: uint8(rnd.IntN(3)), Start: start, End: start + rnd.Uint64N(size-start)}
		b.note(&l)
		for i := l.Start; i <= l.End; i++ {
			model[i] = l.Type
		}
		have := [size]uint8{}
		for i := range have {
			have[i] = wire.LockFree
		}
		for _, h := range listOf(b.locks) {
			for i := h.Start; i <= h.End; i++ {
				if have[i] != wire.LockFree {
					t.Fatalf("byte %d is in two locks", i)
				}
				have[i] = h.Type
			}
		}
		if have != model {
			t.Fatalf("after %+v: %v, want %v", l, have, model)
		}
	}
	b.note(&wire.Lock{Ino: 7, Owner: 3, Type: wire.LockFree, End: ^uint64(0)})
	b.note(&wire.Lock{Ino: 7, Owner: 4, Flock: true, Type: wire.LockWrite})
	if l := listOf(b.locks); len(l) != 1 || !l[0].Flock || l[0].End != ^uint64(0) {
		t.Fatalf("left: %+v", l)
	}
}

// A new master is not asked for what the former one may have granted to another mount already.
func TestClaimsLeaveOutWhatIsGivenUp(t *testing.T) {
	const read, write, free, end = wire.LockRead, wire.LockWrite, wire.LockFree, ^uint64(0)
	flock := func(kind uint8) wire.Lock { return wire.Lock{Flock: true, Type: kind} }
	record := func(kind uint8, start, end uint64) wire.Lock { return wire.Lock{Type: kind, Start: start, End: end} }
	for name, c := range map[string]struct {
		held, unanswered wire.Lock
		want             []wire.HeldLock
	}{
		"unlock":    {record(write, 0, 9), record(free, 0, 4), []wire.HeldLock{{Type: write, Start: 5, End: 9}}},
		"downgrade": {record(write, 0, 9), record(read, 5, 20), []wire.HeldLock{{Type: write, End: 4}, {Type: read, Start: 5, End: 9}}},
		"upgrade":   {record(read, 0, 9), record(write, 0, 9), []wire.HeldLock{{Type: read, End: 9}}},
		"test":      {record(write, 0, 9), wire.Lock{Test: true, End: 9}, []wire.HeldLock{{Type: write, End: 9}}},

		"flock freed":      {flock(write), flock(free), nil},
		"flock upgraded":   {flock(read), flock(write), nil},
		"flock downgraded": {flock(write), flock(read), []wire.HeldLock{{Flock: true, Type: read, End: end}}},
		"flock again":      {flock(write), flock(write), []wire.HeldLock{{Flock: true, Type: write, End: end}}},
	} {
		var b lockBook
		b.answered(&c.held, nil)
		if got, _ := b.claims([]*wire.Lock{&c.unanswered}); !slices.Equal(got, c.want) {
			t.Errorf("%s: claims %+v, want %+v", name, got, c.want)
		}
		if b.loseAll(); len(b.takeLost()) != 1 {
			t.Errorf("%s: without the answer the lock does not count as lost", name)
		}
	}
	var b lockBook
	b.answered(new(flock(read)), nil)
	b.answered(new(flock(write)), status.NotWaited)
	if got, _ := b.claims(nil); len(got) != 0 {
		t.Errorf("after a conversion that failed: %+v", got)
	}
}

func TestUnclaimedLocksAreLost(t *testing.T) {
	var b lockBook
	for owner := range uint64(maxLocks + 2) {
		b.note(&wire.Lock{Owner: owner, Flock: true})
	}
	claimed, left := b.claims(nil)
	b.lose(left)
	if lost := b.takeLost(); len(claimed) != maxLocks || len(lost) != 2 || b.locks.Len() != maxLocks {
		t.Errorf("%d claimed, %d lost, %d kept", len(claimed), len(lost), b.locks.Len())
	}
}

// The mount counts locks as the master does, which joins neighbours.
func TestNeighboursAreOneClaim(t *testing.T) {
	var b lockBook
	for first := range uint64(2) {
		for at := first; at <= maxLocks; at += 2 {
			b.note(&wire.Lock{Start: at, End: at})
		}
	}
	if claimed, _ := b.claims(nil); !slices.Equal(claimed, []wire.HeldLock{{End: maxLocks}}) {
		t.Errorf("%d claims", len(claimed))
	}
}
