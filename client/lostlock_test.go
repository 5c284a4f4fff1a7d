package client

import (
	"errors"
	"testing"
	"time"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func lockAs(f *File, kind uint8) error {
	_, err := f.Lock(bg, wire.Lock{Owner: 1, Flock: true, Type: kind})
	return err
}

func noError(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// Two clients miss the grace period of a new master. One keeps its lock, which nobody has wanted. The other loses its
// locks, although the rival has freed them again, and with them its dirty data and a truncation that was waiting.
func TestMissedGracePeriod(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for a session's lease to run out; not with -short")
	}
	cl := startCluster(t, 1, false)
	p := startProxy(t, cl.ClientAddr)
	behind := func(c *Config) { c.Masters, c.MaxDirty = []string{p.ln.Addr().String()}, time.Hour }
	loser, keeper, rival := cl.connect(behind), cl.connect(behind), cl.connect(nil)
	dirty, cut, bare, kept := create(t, loser, "dirty"), create(t, loser, "cut"), create(t, loser, "bare"), create(t, keeper, "kept")
	for _, f := range []*File{dirty, cut, bare, kept} {
		defer f.Close()
		write(t, f, []byte("100"), 0)
		noError(t, f.Sync(bg, false))
	}
	_, err := loser.Lock(bg, wire.Lock{Ino: bare.Ino(), Owner: 1, Flock: true, Type: wire.LockWrite})
	noError(t, err, lockAs(dirty, wire.LockWrite), lockAs(cut, wire.LockWrite), lockAs(kept, wire.LockWrite))
	write(t, dirty, []byte("101"), 0)

	p.part(true)
	cl.StopMaster()
	truncated := make(chan error, 1)
	go func() {
		_, err := cut.SetAttr(bg, wire.SetAttr{Valid: wire.SetSize})
		truncated <- err
	}()
	cl.StartMaster()
	theirs := open(t, rival, "dirty")
	defer theirs.Close()
	noError(t, lockAs(theirs, wire.LockWrite), lockAs(theirs, wire.LockFree))
	p.heal()

	if err := <-truncated; !errors.Is(err, ErrLockLost) {
		t.Errorf("truncate: %v", err)
	}
	for name, f := range map[string]*File{"dirty": dirty, "cut": cut, "bare": bare} {
		if err := f.Sync(bg, false); !errors.Is(err, ErrLockLost) {
			t.Errorf("sync of %s: %v", name, err)
		}
		g := open(t, rival, name)
		defer g.Close()
		if got := read(t, g, 0, 10); string(got) != "100" {
			t.Errorf("%s has %q", name, got)
		}
		// The master frees the locks when the mount has come back without them, a moment after it has heard of the loss.
		_, err := g.Lock(bg, wire.Lock{Owner: 1, Flock: true, Type: wire.LockWrite, Wait: true})
		noError(t, err)
	}
	write(t, kept, []byte("101"), 0)
	noError(t, kept.Sync(bg, false))
	g := open(t, rival, "kept")
	defer g.Close()
	if err := lockAs(g, wire.LockRead); !errors.Is(err, status.NotWaited) {
		t.Errorf("a lock that nobody has wanted meanwhile is not held: %v", err)
	}
}

// A new master hears of more locks than one message has room for.
func TestManyLocksOutliveTheMaster(t *testing.T) {
	const owners, each = 64, wire.MaxHeldLocks/64 + 1
	cl := startCluster(t, 1, false)
	f, errs := create(t, cl.connect(nil), "f"), make(chan error)
	lock := func(f *File, at uint64) error {
		_, err := f.Lock(bg, wire.Lock{Owner: at / each, Type: wire.LockWrite, Start: 2 * at, End: 2 * at})
		return err
	}
	for owner := range uint64(owners) {
		go func() {
			var err error
			for i := uint64(0); i < each && err == nil; i++ {
				err = lock(f, owner*each+i)
			}
			errs <- err
		}()
	}
	for range owners {
		noError(t, <-errs)
	}
	cl.StopMaster()
	cl.StartMaster()
	noError(t, lock(f, 0))
	rival := open(t, cl.connect(nil), "f")
	wantError(t, status.NotWaited, lock(rival, 1), lock(rival, owners*each-1))
}
