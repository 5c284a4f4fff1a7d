package client

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// pausing is a context that runs a function whenever a call consults it, as it does before each request.
type pausing struct {
	context.Context
	pause func()
}

func (p pausing) Value(key any) any {
	p.pause()
	return p.Context.Value(key)
}

// overtake runs other in the middle of a call on f: at the nth point at which the call uses no capability. If there are
// fewer it runs other afterwards, and returns false.
func overtake(f *File, nth int, call func(context.Context), other func()) bool {
	var mu sync.Mutex
	var others sync.WaitGroup
	defer others.Wait()
	call(pausing{bg, func() {
		mu.Lock()
		defer mu.Unlock()
		if !f.n.mu.TryLock() {
			return
		}
		busy := f.n.caps.Used(inode.R|inode.W) || f.n.data != nil && f.n.data.Claimed()
		if f.n.mu.Unlock(); !busy {
			if nth--; nth == -1 {
				var done atomic.Bool
				others.Go(func() {
					defer done.Store(true)
					other()
				})
				// A grant that was on its way begins a use for the paused call, and other may wait for that.
				for ; !done.Load() && !busy; time.Sleep(time.Millisecond) {
					f.n.mu.Lock()
					busy = f.n.caps.Used(inode.R | inode.W)
					f.n.mu.Unlock()
				}
			}
		}
	}})
	mu.Lock()
	defer mu.Unlock()
	within := nth < 0
	if nth = -1; !within {
		other()
	}
	return within
}

func TestCallOvertakenAllocate(t *testing.T) {
	cl := startCluster(t, 1, false)
	a, b := cl.connect(nil), cl.connect(nil)
	for _, mode := range []uint32{0, AllocZeroRange} {
		for _, shared := range []bool{false, true} {
			for nth, more := 0, true; more; nth++ {
				name := fmt.Sprint(mode, shared, nth)
				f, g := create(t, a, name), open(t, b, name)
				if shared {
					shareW(t, f.Ino(), a, b)
				}
				more = overtake(f, nth, func(ctx context.Context) { noError(t, f.Allocate(ctx, mode, 0, 100)) }, func() {
					write(t, g, []byte("kept"), 200)
					noError(t, g.Sync(bg, false))
				})
				if got := string(read(t, f, 200, 9)); got != "kept" {
					t.Errorf("mode %d, shared %v, point %d: the other mount's bytes are %q", mode, shared, nth, got)
				}
				noError(t, f.Close(), g.Close())
			}
		}
	}
}

// A size that goes to the master by a request of its own can be overtaken at a moment at which no test can pause it.
func TestCallOvertakenAllocateIsAWrite(t *testing.T) {
	f := create(t, startCluster(t, 1, false).connect(nil), "f")
	writes := func() uint64 {
		f.n.mu.Lock()
		defer f.n.mu.Unlock()
		return f.n.saved.writes
	}
	before := writes()
	if noError(t, f.Allocate(bg, 0, 0, 100)); writes() == before {
		t.Error("the file was not extended under W")
	}
	noError(t, f.Close())
}

// Another mount asks for W while fallocate looks at the size, and so gets it as soon as that lets go.
func TestCallOvertakenAllocateUnderRevocation(t *testing.T) {
	cl := startCluster(t, 1, false)
	a, b := cl.connect(nil), cl.connect(nil)
	limit(t, a, a.Root(), "dir", 0, map[string]uint64{"length": 1 << 40}) // so that it asks the master under W
	g := create(t, b, "f")
	write(t, g, []byte("a"), 0)
	f := open(t, a, "f")
	is := func(state func(inode.Rights) bool) bool {
		if !f.n.mu.TryLock() {
			return false
		}
		defer f.n.mu.Unlock()
		return state(inode.W)
	}
	var other sync.WaitGroup
	begin := sync.OnceFunc(func() {
		other.Go(func() { write(t, g, []byte("kept"), 200) })
		eventually(t, "W is being revoked", func() bool { return is(f.n.caps.Revoking) })
	})
	noError(t, f.Allocate(pausing{bg, func() {
		if is(f.n.caps.Used) {
			begin()
		}
	}}, 0, 0, 100))
	other.Wait()
	if got := string(read(t, f, 200, 9)); got != "kept" {
		t.Errorf("the other mount's bytes are %q", got)
	}
	noError(t, f.Close(), g.Close())
}

func TestCallOvertakenCopy(t *testing.T) {
	cl := startCluster(t, 1, false)
	a, b := cl.connect(nil), cl.connect(nil)
	const size = shareLeast + 100
	for _, resized := range []uint64{0, size - 50, size + 50} {
		for nth, more := 0, true; more; nth++ {
			name := fmt.Sprint(resized, nth)
			source, out := create(t, b, name), create(t, a, name+" copy")
			truncate(t, b, source.Ino(), size)
			in := open(t, a, name)
			var n int64
			var err error
			more = overtake(in, nth, func(ctx context.Context) { n, err = a.CopyRange(ctx, in, 0, out, 0, size) },
				func() { truncate(t, b, source.Ino(), resized) })
			if got := attr(t, a, out.Ino()).Size; got != uint64(n) {
				t.Errorf("source resized to %d at point %d: %d bytes are reported, %d copied", resized, nth, n, got)
			}
			noError(t, err, source.Close(), in.Close(), out.Close())
		}
	}
}

func TestCallOvertakenClearIDs(t *testing.T) {
	cl := startCluster(t, 1, false)
	a, b := cl.connect(nil), cl.connect(nil)
	ino := emptyFile(t, a)
	_, err := b.SetAttr(bg, ino, wire.SetAttr{Valid: wire.SetMode, Mode: 0o2600})
	noError(t, err)
	_, err = a.SetAttr(bg, ino, wire.ClearingIDs(0o2666))
	if mode := attr(t, b, ino).Mode; err != nil || mode != 0o600 {
		t.Errorf("mode %o, %v", mode, err)
	}
}

// The new size survives the mount after an fdatasync, and uncovers no bytes that were cut off.
func TestAllocatedSizeIsSynced(t *testing.T) {
	cl := startCluster(t, 2, false)
	l, other := cl.lineage(t, nil), cl.connect(nil)
	for _, dirty := range []bool{false, true} {
		name := fmt.Sprint(dirty)
		f := create(t, l.Client, name)
		write(t, f, []byte("abcd"), 0)
		noError(t, f.Sync(bg, false))
		if truncate(t, l.Client, f.Ino(), 2); dirty {
			write(t, f, []byte("a"), 0)
		}
		noError(t, f.Allocate(bg, 0, 3*chunk.Size, 1), f.Sync(bg, true))
		l.kill()
		l.begin(&f)
		g := open(t, other, name)
		got, size := read(t, g, 0, 4), attr(t, other, g.Ino()).Size
		if !bytes.Equal(got, []byte("ab\x00\x00")) || size != 3*chunk.Size+1 {
			t.Errorf("dirty %v: %d bytes that begin with %q", dirty, size, got)
		}
		noError(t, f.Close(), g.Close())
	}
}

func TestAllocateKeepsAQuota(t *testing.T) {
	cl := startCluster(t, 1, false)
	c := cl.connect(nil)
	const most = 2*chunk.Size + 10
	limit(t, c, c.Root(), "dir", 0, map[string]uint64{"length": most, "size": 4 * holePage})
	f := create(t, c, "f")
	write(t, f, []byte("a"), 0)
	noError(t, f.Allocate(bg, 0, 1<<20, 1), f.Allocate(bg, 0, most-1, 1), f.Sync(bg, false))
	write(t, f, []byte("b"), 1<<20)
	if err := f.Allocate(bg, AllocZeroRange, most-1, 2); status.CodeOf(err) != status.QuotaExceeded {
		t.Errorf("beyond the limit: %v", err)
	}
	noError(t, f.Close())
	attr(t, cl.connect(nil), f.Ino())
	eventually(t, "the hole counts only for the length", func() bool {
		used := cl.used(t, c, c.Root())
		return used["length"] == most && used["size"] == 2*holePage
	})
}

func TestAllocateAwaitsQuotaWithoutW(t *testing.T) {
	a := startCluster(t, 1, false).connect(nil)
	d := mkdir(t, a, a.Root(), "d")
	limit(t, a, d, wire.QuotaOfDir, 0, map[string]uint64{"length": 1 << 20})
	f, used := fresh(t, a, d, "f"), true
	noError(t, f.Sync(bg, false))
	err := f.Allocate(pausing{bg, func() { // the last wait is for the quota
		if f.n.mu.TryLock() {
			used = f.n.caps.Used(inode.W)
			f.n.mu.Unlock()
		}
	}}, 0, 0, 2<<20)
	if used || status.CodeOf(err) != status.QuotaExceeded {
		t.Errorf("W is in use: %v; %v", used, err)
	}
}
