package cache

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/varvefs/varve/inode"
)

func TestDirsForgetWhatIsOver(t *testing.T) {
	d := newDirs()
	d.BeginChange(3)
	if !d.EndChange(3) {
		t.Error("the entry may not be cached")
	}
	if len(d.shard(3).m) != 0 {
		t.Error("an idle directory is remembered")
	}
	d.BeginLook(3)
	if !d.EndLook(3) {
		t.Error("the entry may not be cached")
	}
	s := d.shard(3)
	s.mu.Lock()
	s.sweep(time.Now().Add(time.Minute))
	if len(s.m) != 0 {
		t.Error("an idle directory is remembered")
	}
	s.mu.Unlock()
}

func TestDirsBecomeHot(t *testing.T) {
	d := newDirs()
	if pending, start, later := d.Changed(3, "a"); !pending || !start || later {
		t.Fatalf("first change: %v %v %v", pending, start, later)
	}
	if _, start, _ := d.Changed(3, "b"); start {
		t.Error("a second goroutine is started")
	}
	if name, ok := d.next(3, 0); name != "a" || !ok || !d.Pending(3) {
		t.Error("names come in another order")
	}
	if name, ok := d.next(3, 1); name != "b" || !ok || !d.Pending(3) {
		t.Error("the second name is lost")
	}
	if _, ok := d.next(3, 1); ok || d.Pending(3) {
		t.Error("a name from nowhere")
	}
	d.BeginLook(3)
	if d.EndLook(3) {
		t.Error("an entry of a hot directory may be cached")
	}
	if _, start, later := d.Changed(3, "c"); !start || later {
		t.Error("a lookup in a hot directory brings nothing back")
	}
	d.next(3, 0)
	d.next(3, 1)
	// Later, when all TTLs from before are over, there is nothing to expire.
	s := d.shard(3)
	s.mu.Lock()
	s.m[3].ttlUntil = time.Now().Add(-time.Second)
	s.mu.Unlock()
	if pending, _, _ := d.Changed(3, "d"); pending {
		t.Error("a name is expired that cannot be cached")
	}
}

// TestDirsDoubtSlowRequests: what a request has found before another mount's change is not given to the kernel to
// keep, even if the directory has long been quiet again when it is answered.
func TestDirsDoubtSlowRequests(t *testing.T) {
	d := newDirs()
	for what, request := range map[string]struct {
		begin func(inode.Ino)
		end   func(inode.Ino) bool
	}{"lookup": {d.BeginLook, d.EndLook}, "change": {d.BeginChange, d.EndChange}} {
		request.begin(3)
		d.Changed(3, "a")
		d.shard(3).m[3].hotUntil = time.Now().Add(-time.Minute)
		if request.end(3) {
			t.Errorf("the entry of a slow %s may be cached", what)
		}
		if request.begin(3); !request.end(3) {
			t.Errorf("the entry of the next %s may not be cached", what)
		}
	}
}

func TestDirsExpireTwiceBehindALookup(t *testing.T) {
	d := newDirs()
	d.BeginLook(3)
	d.EndLook(3)
	pending, start, later := d.Changed(3, "a")
	if !pending || !start || !later {
		t.Fatalf("%v %v %v", pending, start, later)
	}
	d.next(3, 0)
	if _, ok := d.next(3, 1); ok || !d.Pending(3) {
		t.Error("the second expiry is not waited for")
	}
	if !d.again(3, "a") {
		t.Error("nobody carries out the second expiry")
	}
	if name, ok := d.next(3, 0); name != "a" || !ok {
		t.Error("the second expiry is lost")
	}
	if d.next(3, 1); d.Pending(3) {
		t.Error("still pending")
	}
}

func TestAwaitExpired(t *testing.T) {
	d := newDirs()
	yes, no := func() bool { return true }, func() bool { return false }
	d.AwaitExpired(t.Context(), 3, yes) // nothing to wait for
	waits := func(leaves func() bool) <-chan bool {
		t.Helper()
		passed := make(chan bool)
		go func() { d.AwaitExpired(t.Context(), 3, leaves); close(passed) }()
		select {
		case <-passed:
			t.Fatal("does not wait")
		case <-time.After(4 * heldPatience):
		}
		return passed
	}
	d.BeginChange(3)
	d.Changed(3, "a")
	first, second := waits(no), waits(yes) // a change is in work
	d.EndChange(3)
	third := waits(yes) // it may be in the way itself, but the expiry is not under way yet
	d.next(3, 0)
	d.next(3, 1)
	<-first
	<-second
	<-third
}

// TestEveryNameIsExpiredAgain: a revocation of D brings many names, and a reply on its way may be about any of them.
func TestEveryNameIsExpiredAgain(t *testing.T) {
	d := newDirs()
	d.BeginLook(3)
	d.EndLook(3)
	e := d.shard(3).m[3]
	e.lastLook = e.lastLook.Add(MaxTTL) // however slow this test is
	for _, name := range []string{"a", "b"} {
		if _, _, later := d.Changed(3, name); !later {
			t.Errorf("%s is expired only once", name)
		}
	}
}

// TestNamesAreWaitedOut: while an expiry cannot pass, a caller waits until no name from before can be valid.
func TestNamesAreWaitedOut(t *testing.T) {
	for what, c := range map[string]struct {
		prepare func(*Dirs)
		wait    time.Duration
	}{
		"long":      {func(*Dirs) {}, MaxTTL},
		"brief":     {func(d *Dirs) { d.Shorten(false) }, briefTTL},
		"shortened": {func(d *Dirs) { d.Shorten(true); time.Sleep(time.Second) }, MaxTTL - time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := newDirs()
			c.prepare(d)
			d.BeginChange(3)
			d.Changed(3, "a")
			begin := time.Now()
			for range 2 { // the second caller has nothing left to wait for
				if !d.AwaitExpired(t.Context(), 3, nil) || time.Since(begin) != c.wait+tickGrace {
					t.Errorf("%s: waited %v", what, time.Since(begin))
				}
			}
		})
	}
}
