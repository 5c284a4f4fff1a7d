package dircache

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/wire"
)

// The protocol is tested in test/sim/data, with few names. These tests have many.

type roomyHost struct{}

func (roomyHost) Alive() bool       { return true }
func (roomyHost) Connected() uint64 { return 0 }
func (roomyHost) CountNames(int)    {}
func (roomyHost) CountListed(int)   {}
func (roomyHost) ListingRoom() int  { return 1 << 30 }
func (roomyHost) Crowded() bool     { return false }

func TestLongListingFollowsChanges(t *testing.T) {
	const names = 8 * blockSize
	for seed := range seeds.Of(t, 3) {
		rng, held, truth := rand.New(rand.NewPCG(seed, 0)), &caps.State{}, map[string]Entry{}
		held.Own(inode.D)
		d, page := New(roomyHost{}, held), &wire.ReadDirReply{DirRights: inode.D, End: true}
		for i := uint64(names); i > 0; i-- {
			e := Entry{Name: fmt.Sprint(i), Ino: inode.Ino(i), Cookie: i}
			truth[e.Name] = e
			page.Entries = append(page.Entries, wire.DirEntry{Name: e.Name, Cookie: i, Attr: inode.Attr{Ino: e.Ino}})
		}
		d.Install(0, Page(&wire.ReadDir{}, page))
		change := func(e Entry) {
			if truth[e.Name] = e; e.Ino == 0 {
				delete(truth, e.Name)
			}
			d.Install(0, Changed(e, &inode.Attr{}, inode.D, false))
		}
		for next := uint64(names + 1); next < 20*names; next++ {
			name, other := fmt.Sprint(1+rng.IntN(names)), fmt.Sprint(1+rng.IntN(names))
			if old, exists := truth[name]; !exists {
				change(Entry{Name: name, Ino: inode.Ino(next), Cookie: next})
			} else {
				if rng.IntN(3) == 0 { // a rename keeps the cookie
					change(Entry{Name: other, Ino: old.Ino, Cookie: old.Cookie})
				}
				change(Entry{Name: name})
			}
			if next%names == 0 {
				checkSeeks(t, &d, truth, next)
			}
		}
	}
}

// checkSeeks seeks to each cookie that was ever given.
func checkSeeks(t *testing.T, d *Dir, truth map[string]Entry, last uint64) {
	t.Helper()
	want := slices.SortedFunc(maps.Values(truth), func(a, b Entry) int { return cmp.Compare(b.Cookie, a.Cookie) })
	want = append(want, Entry{})
	for cookie := last + 1; cookie > 0; cookie-- {
		if want[0].Cookie == cookie {
			want = want[1:]
		}
		if got, step := d.Next(cookie); got != want[0] || step > End {
			t.Fatalf("after cookie %d: %+v, step %d; want %+v", cookie, got, step, want[0])
		}
		if run, step := d.Run(nil, cookie); !slices.Equal(run, want[:len(run)]) || (step == Show) != (len(want) > 1) {
			t.Fatalf("after cookie %d: the run %+v, step %d", cookie, run, step)
		}
	}
	for _, b := range d.listing.blocks {
		if len(b) > blockSize {
			t.Fatalf("a change moves up to %d entries", len(b))
		}
	}
}

func inactiveOf(inodes, limit int) *Inactive {
	l, idle := NewInactive(), make([]Kept, inodes)
	for i := range idle {
		idle[inodes-1-i] = Kept{Ino: inode.Ino(i), Order: uint64(i)}
	}
	l.Add(idle, limit)
	return l
}

func TestBatchesGrowWithUse(t *testing.T) {
	const inodes = 10_000
	for name, c := range map[string]struct{ uses, stride, requests int }{
		"all in order": {inodes, 1, 5},
		"all shuffled": {inodes, 3571, inodes / batchLeast},
		"one":          {1, 1, 1},
		"a few":        {10, 1000, 10},
	} {
		l, requests, regained := inactiveOf(inodes, inodes), 0, 0
		for i := range c.uses {
			if batch := l.Batch(inode.Ino(i*c.stride%inodes), wire.MaxRevalidate); batch != nil {
				requests, regained = requests+1, regained+len(batch)
			}
			l.Used()
		}
		if requests > c.requests || regained > requests*batchLeast+c.uses*useGain || regained+l.Size() != inodes {
			t.Errorf("%s: %d requests regain %d inodes, and %d are left", name, requests, regained, l.Size())
		}
	}
}

func TestInactiveIsBounded(t *testing.T) {
	l := inactiveOf(100, 10)
	if l.Size() != 10 || l.Batch(89, 1) != nil || l.Batch(90, 1) == nil {
		t.Fatalf("%d are left, or not the latest", l.Size())
	}
	attr := &inode.Attr{Version: 1}
	l.Add([]Kept{{Ino: 1, Contents: KeepTarget(1, make([]byte, 4000))}, {Ino: 2, Contents: KeepTarget(1, []byte("x"))}}, 10)
	l.Add([]Kept{{Ino: 2}}, 10)
	if l.Size() != 10 || l.Batch(1, 1)[0].Contents != nil {
		t.Errorf("one large item has displaced the others: %d are left", l.Size())
	}
	if k := l.Batch(2, 1)[0]; string(k.Target(attr)) != "x" || k.Target(&inode.Attr{Version: 2}) != nil {
		t.Errorf("the target is lost, or valid at another version")
	}
}

type reconnectedHost struct{ roomyHost }

func (reconnectedHost) Connected() uint64 { return 10 }

func TestChangesWithAnUncertainResult(t *testing.T) {
	for what, change := range map[string]func(*Dir){
		"a resent change has failed": func(d *Dir) { d.Failed(9, "x") },
		"a master of 0.5.0 answers with D after a revocation": func(d *Dir) {
			d.Queue("x", 5)
			d.Revoke("x")
			d.Install(11, Changed(Entry{Name: "x", Ino: 5}, &inode.Attr{}, inode.D, true))
		},
	} {
		held := &caps.State{}
		held.Own(inode.D)
		d := New(reconnectedHost{}, held)
		if d.Install(11, Empty(&inode.Attr{}, inode.D)); d.Failed(11, "x") || !d.Means("x", 0) {
			t.Fatal("an ordinary refusal has cost the name")
		}
		change(&d)
		if ino, known := d.Lookup("x"); known {
			t.Errorf("%s, and the name is cached as %d", what, ino)
		}
	}
}

func TestRunEndsBeforeAQueuedName(t *testing.T) {
	held, page := &caps.State{}, &wire.ReadDirReply{DirRights: inode.D, End: true}
	held.Own(inode.D)
	for i := uint64(4); i > 0; i-- {
		page.Entries = append(page.Entries, wire.DirEntry{Name: fmt.Sprint(i), Cookie: i, Attr: inode.Attr{Ino: inode.Ino(i)}})
	}
	d := New(roomyHost{}, held)
	d.Install(0, Page(&wire.ReadDir{}, page))
	d.Queue("2", 0)
	d.NoteKind(Entry{Name: "3", Ino: 3, Cookie: 3}, inode.FIFO)
	d.NoteKind(Entry{Name: "3", Ino: 9, Cookie: 3}, inode.Dir) // the name has had another inode
	if run, _ := d.Run(nil, 4); !slices.Equal(run, []Entry{{"3", 3, 3, inode.FIFO}}) {
		t.Errorf("the run is %v", run)
	}
	if run, step := d.Run(nil, 3); len(run) > 0 || step != Await {
		t.Errorf("at the name: %v, step %d", run, step)
	}
}
