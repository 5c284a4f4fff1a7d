package grants

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/sched/optim"
)

// busyDir has mounts that make names in one directory, each after a lookup, on the clock of a fixture.
type busyDir struct {
	*fixture

	dir    inode.Ino
	makers []*maker

	roundTrip   time.Duration
	revocations int
}

type maker struct {
	id          uint64
	pause       time.Duration // of its program between two names
	asked, next time.Time
	made, async int
	longest     time.Duration // that a lookup has waited
}

const asyncCost, loggedCost = 500 * time.Microsecond, 6 * time.Millisecond

func newBusyDir(t *testing.T, mounts int, pause time.Duration) *busyDir {
	x := &busyDir{fixture: newFixture(t)}
	x.dir = x.Mkdir("d")
	for i := range mounts {
		id := d + 1 + uint64(i)
		x.m.Join(id, &mount{})
		x.makers = append(x.makers, &maker{id: id, pause: pause})
	}
	return x
}

func (x *busyDir) run(span time.Duration) {
	for end := x.Now().Add(span); x.Now().Before(end); x.Advance(asyncCost) {
		for _, k := range x.makers {
			if !x.Now().Before(k.next) {
				x.step(k)
			}
		}
		x.revocations += x.answer()
	}
}

func (x *busyDir) step(k *maker) {
	now, m := x.Now(), x.m
	if k.asked.IsZero() {
		k.asked = now
	}
	cost := asyncCost + x.roundTrip // for the lookup
	if m.writes(k.id, x.dir) {
		k.async++
	} else if left := x.await(k.id); left > 0 {
		k.next = now.Add(left)
		return
	} else {
		cost = loggedCost + 4*x.roundTrip
	}
	x.marked = m.dirs.Of(x.dir).Owner() != k.id // its change overlaps with another
	m.RevokeName(nil, k.id, x.dir, "name")
	x.marked = false
	m.RevokeOthers(nil, k.id, x.dir, rw)
	x.revocations += x.answer()
	m.GrantAlone(k.id, x.dir, true)
	k.made, k.longest = k.made+1, max(k.longest, now.Sub(k.asked))
	k.asked, k.next = time.Time{}, now.Add(cost+k.pause)
}

func (x *busyDir) await(id uint64) time.Duration { return time.Duration(x.m.AwaitSlice(id, x.dir)) }

func (x *busyDir) made() (all, async int) {
	for _, k := range x.makers {
		all, async = all+k.made, async+k.async
	}
	return all, async
}

func TestBusyMountsGetSlices(t *testing.T) {
	for _, mounts := range []int{2, 4, 6} {
		x := newBusyDir(t, mounts, 0)
		x.run(5 * time.Second)
		all, async := x.made()
		if async < all*9/10 || x.revocations > all/25 {
			t.Errorf("%d mounts: %d of %d changes are async, with %d revocations", mounts, async, all, x.revocations)
		}
		for _, k := range x.makers {
			if k.made < all/mounts*9/10 || k.longest > time.Duration(mounts-1)*9*loggedCost {
				t.Errorf("%d mounts: one has made %d of %d names, and waited for %v", mounts, k.made, all, k.longest)
			}
		}
	}
}

// Where each change of the owner still needs a lookup, slices help two distant mounts, and must not hold up eight.
func TestSlicesOverADelayedLink(t *testing.T) {
	for _, roundTrip := range []time.Duration{2 * time.Millisecond, 5 * time.Millisecond, 10 * time.Millisecond} {
		for mounts, percent := range map[int]int{2: 150, 4: 95, 8: 95} {
			const span = 20 * time.Second
			x := newBusyDir(t, mounts, 0)
			x.roundTrip = roundTrip
			x.run(span)
			shared := mounts * int(span/(loggedCost+4*roundTrip))
			all, _ := x.made()
			if t.Logf("%v, %d mounts: %d names, side by side %d", roundTrip, mounts, all, shared); all < shared*percent/100 {
				t.Errorf("want %d%%", percent)
			}
		}
	}
}

func TestManyMountsWorkSideBySide(t *testing.T) {
	x := newBusyDir(t, 33, 0)
	x.run(2 * time.Second)
	if slices.ContainsFunc(x.makers, func(k *maker) bool { return k.longest > 0 }) {
		t.Error("a mount has waited")
	}
}

func TestSlicesEndWhereTheyAreSlower(t *testing.T) {
	const pause, span = 4 * time.Millisecond, time.Minute
	x := newBusyDir(t, 4, pause)
	x.run(span)
	if all, _ := x.made(); all < 4*int(span/(pause+loggedCost))*95/100 {
		t.Errorf("only %d names were made", all)
	}
}

func TestOnlyBusyMountsWaitForSlices(t *testing.T) {
	x := newBusyDir(t, 4, 0)
	for range 100 {
		if x.run(7 * time.Millisecond); x.await(a) != 0 {
			t.Fatal("a mount that only looks has to wait")
		}
	}
	var waited time.Duration // they all go on to look up names
	for range 1000 {
		for _, k := range x.makers {
			left := x.await(k.id)
			x.answer()
			x.Advance(left)
			waited += left
		}
	}
	if waited == 0 || waited > 6*loggedCost {
		t.Errorf("after the last change lookups wait for %v", waited)
	}
}

func TestSliceBeginsAfterTheHandOver(t *testing.T) {
	x := newBusyDir(t, 2, 0)
	x.run(time.Second + 20*time.Millisecond)
	last, next := x.makers[0].id, x.makers[1].id
	if x.m.writes(next, x.dir) {
		last, next = next, last
	}
	x.Advance(x.await(next))
	for range 10 { // the answer to the revocation takes long
		if x.await(next) != 0 || !x.m.Revoking(x.dir, last) {
			t.Fatal("the next mount has no turn, or the last one keeps W")
		}
		x.Advance(x.await(last))
	}
}

func TestSlicesCanBeDisabled(t *testing.T) {
	for _, disabled := range []optim.Set{optim.DirSlices, optim.All &^ optim.DirSlices} {
		x := newBusyDir(t, 2, 0)
		x.m.Disabled = disabled
		x.run(time.Second)
		if waited := x.makers[0].longest; (waited > 0) == disabled.Has(optim.DirSlices) {
			t.Errorf("disabled: %v; a mount has waited for %v", disabled, waited)
		}
	}
}
