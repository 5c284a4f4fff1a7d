package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client/internal/saved"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/wire"
)

// lineage is a mount whose process is replaced. It reaches the master through a proxy.
type lineage struct {
	*Client
	t       *testing.T
	cluster *cluster
	proxy   *proxy
	config  Config
	heard   transcript
}

// transcript has the log of a lineage, and what its kernel was told.
type transcript struct{ logLines }

func (r *transcript) has(format string, args ...any) bool {
	return strings.Contains(r.String(), fmt.Sprintf(format, args...))
}

func (r *transcript) Entry(_ inode.Ino, name string) { fmt.Fprintf(r, "<entry %s>", name) }
func (r *transcript) Attr(ino inode.Ino)             { fmt.Fprintf(r, "<inode %d>", ino) }
func (r *transcript) Data(ino inode.Ino)             { r.Attr(ino) }

func (c *cluster) lineage(t *testing.T, change func(*Config)) *lineage {
	fd, err := unix.MemfdCreate("state", unix.MFD_CLOEXEC)
	noError(t, err)
	l := &lineage{t: t, cluster: c, proxy: startProxy(t, c.ClientAddr)}
	l.config = Config{
		Masters: []string{l.proxy.ln.Addr().String()}, Key: testKey, Mount: "/mnt", State: os.NewFile(uintptr(fd), "state"),
		Intents: filepath.Join(t.TempDir(), "intents"), MaxDirty: time.Hour,
		Notify: &l.heard, Log: slog.New(slog.NewTextHandler(&l.heard, nil)),
	}
	t.Cleanup(func() { _ = l.config.State.Close() })
	if change != nil {
		change(&l.config)
	}
	l.begin()
	return l
}

// begin starts a process, and replaces files by its own.
func (l *lineage) begin(files ...**File) {
	l.t.Helper()
	l.Client = l.cluster.connect(func(cfg *Config) { *cfg = l.config })
	for _, f := range files {
		if *f = l.Inherited()[(*f).Key()]; *f == nil {
			l.t.Fatal("an open file is not inherited")
		}
	}
}

// kill ends the process, which lingers with its flock.
func (l *lineage) kill() {
	c := l.Client
	c.closing.Store(true)
	c.stop()
	l.t.Cleanup(func() { c.async.close(false) })
	l.proxy.part(false)
	l.proxy.mute.Store(false)
}

func (l *lineage) restart(files ...**File) {
	l.t.Helper()
	l.kill()
	l.begin(files...)
}

func (l *lineage) upgrade(files ...**File) {
	l.t.Helper()
	noError(l.t, CanResume(bg, l.config), l.Drain(bg))
	start := time.Now()
	noError(l.t, l.Suspend(bg))
	l.restart(files...)
	if pause := time.Since(start); pause > latency.Bound(time.Second) {
		l.t.Errorf("an upgrade took %v", pause)
	}
}

func wantText(t *testing.T, f *File, text string) {
	t.Helper()
	if got := string(read(t, f, 0, len(text)+1)); got != text {
		t.Errorf("the file has %q, want %q", got, text)
	}
}

func wantError(t *testing.T, want error, errs ...error) {
	t.Helper()
	for i, err := range errs {
		if !errors.Is(err, want) {
			t.Errorf("call %d: %v, want %v", i, err, want)
		}
	}
}

// More upgrades than a session has lots of inode numbers lose nothing.
func TestSuccessorAfterSuspend(t *testing.T) {
	c := startCluster(t, 2, false)
	l := c.lineage(t, nil)
	d, id := alone(t, l.Client, "d"), l.ses.ID()
	named, removed, nameless := create(t, l.Client, "f"), create(t, l.Client, "removed"), create(t, l.Client, "")
	noError(t, lockAs(named, wire.LockWrite), l.Remove(bg, l.Root(), "removed", false))
	const rounds = 34
	for i := range rounds {
		for _, f := range []*File{named, removed, nameless} {
			write(t, f, []byte("x"), int64(i))
		}
		mkdir(t, l.Client, d, fmt.Sprint(i))
		l.config.Version = fmt.Sprint("v", i+1)
		l.upgrade(&named, &removed, &nameless)
	}
	alone(t, l.Client, "e")
	if m := c.Status().Mounts; l.ses.ID() != id || len(m) != 1 || m[0].Version != l.config.Version || l.heard.has("ERROR") {
		t.Errorf("session %d, was %d; mounts %+v; errors: %v", l.ses.ID(), id, m, l.heard.has("ERROR"))
	}
	other := open(t, c.connect(nil), "f")
	for _, f := range []*File{named, removed, nameless, other} {
		wantText(t, f, strings.Repeat("x", rounds))
		noError(t, f.Sync(bg, false))
	}
	wantError(t, status.NotWaited, lockAs(other, wire.LockRead))
}

func TestSuccessorNotNeededAfterFailedSuspend(t *testing.T) {
	l := startCluster(t, 1, false).lineage(t, nil)
	f := create(t, l.Client, "f")
	write(t, f, []byte("a"), 0)
	l.proxy.mute.Store(true)
	ctx, cancel := context.WithTimeout(bg, 50*time.Millisecond)
	defer cancel()
	wantError(t, status.Timeout, l.Suspend(ctx))
	l.proxy.part(false)
	l.proxy.mute.Store(false)
	wrong := l.config
	wrong.Key = bytes.Repeat([]byte("k"), len(testKey))
	wantError(t, status.BadKey, CanResume(bg, wrong))
	write(t, f, []byte("b"), 1)
	l.upgrade(&f)
	wantText(t, f, "ab")
}

func TestLossAfterCloseFailsNextSync(t *testing.T) {
	c := startCluster(t, 1, false)
	for _, reload := range []bool{false, true} {
		l, name := c.lineage(t, nil), fmt.Sprint(reload)
		f := create(t, l.Client, name)
		write(t, f, []byte("a"), 0)
		noError(t, f.Sync(bg, false), f.Close())
		l.withNode(f.Ino(), func(n *node) { n.file().DeniedW(status.ReadOnly) })
		if reload {
			l.upgrade()
		}
		f = open(t, l.Client, name)
		wantError(t, ErrWritesLost, f.Sync(bg, false))
		noError(t, f.Sync(bg, false))
	}
}

func TestRefusalDoesNotHideLoss(t *testing.T) {
	l := startCluster(t, 1, false).lineage(t, nil)
	f := create(t, l.Client, "f")
	write(t, f, []byte("a"), 0)
	noError(t, f.Sync(bg, false))
	l.withNode(f.Ino(), func(n *node) {
		n.attr.Extra |= inode.Immutable
		n.data.Fail(status.NoSpace)
	})
	_, err := f.WriteAt(bg, []byte("b"), 1, WriteFlags{})
	wantError(t, status.NoSpace, err)
}

// A loss waits for an fsync, until a program has surely heard of it.
func TestUnheardLossFailsNextSync(t *testing.T) {
	l := startCluster(t, 1, false).lineage(t, nil)
	for name, c := range map[string]struct {
		call       func(*File) error
		want, then error
	}{
		"close": {(*File).Close, nil, ErrWritesLost},
		"flush": {func(f *File) error { return f.Flush(bg) }, status.IO, ErrWritesLost},
		"sync":  {func(f *File) error { return f.Sync(bg, true) }, status.IO, nil},
		"write": {func(f *File) error { _, err := f.WriteAt(bg, []byte("a"), 0, WriteFlags{}); return err }, status.IO, ErrWritesLost},
		"empty": {func(f *File) error { _, err := f.SetAttr(bg, wire.SetAttr{Valid: wire.SetSize}); return err }, nil, nil},
	} {
		for i, meanwhile := range []func(...**File){func(...**File) {}, l.upgrade} {
			t.Log(name, i)
			f := create(t, l.Client, fmt.Sprint(name, i))
			write(t, f, []byte("a"), 0)
			noError(t, f.Sync(bg, false))
			l.withNode(f.Ino(), func(n *node) { n.file().DeniedW(status.ReadOnly) })
			meanwhile(&f)
			wantError(t, c.want, c.call(f))
			noError(t, f.Close())
			meanwhile()
			f = open(t, l.Client, fmt.Sprint(name, i))
			wantError(t, c.then, f.Sync(bg, false))
			noError(t, f.Sync(bg, false))
		}
	}
}

// A write with O_SYNC fails if it is lost before its sync, and leaves the error for the next sync: the kernel may have
// made a short write of it.
func TestLossDuringSyncWrite(t *testing.T) {
	l := startCluster(t, 1, false).lineage(t, nil)
	f := create(t, l.Client, "f")
	noError(t, f.Sync(bg, false))
	var err error
	l.withNode(f.Ino(), func(n *node) {
		before := n.loss.seq
		n.write(0, []byte("a"), nil, false)
		n.file().DeniedW(status.ReadOnly)
		n.proto.Dispatch()
		err = f.syncWrite(bg, before)
	})
	wantError(t, status.IO, err, f.Sync(bg, false))
	noError(t, f.Sync(bg, false))
}

func TestSuccessorWithoutIntentLog(t *testing.T) {
	l := startCluster(t, 1, false).lineage(t, nil)
	d, err := l.OpenDir(bg, alone(t, l.Client, "d"))
	noError(t, err)
	l.proxy.mute.Store(true)
	made, err := l.OpenDir(bg, mkdir(t, l.Client, d.Ino(), "made"))
	noError(t, err)
	l.async.file.memory.Remove()
	l.kill()
	l.async.close(false)
	noError(t, os.Remove(l.config.Intents))
	f, lost := d.file, made.file
	l.restart(&f, &lost)
	eventually(t, "both are logged", func() bool { return l.heard.has("path=/mnt/d ") && l.heard.has("inode=%d ", made.Ino()) })
	wantError(t, ErrWritesLost, f.Dir().Sync(bg), lost.Dir().Sync(bg))
	if l.restart(&f); !f.HasFailed() {
		t.Error("the error would be lost with the answer to its fsync")
	}
	noError(t, f.Dir().Sync(bg))
}

func TestSuccessorOfLargeCache(t *testing.T) {
	l := startLasting(t, 1).lineage(t, nil)
	const first, last = 1 << 30, 1<<30 + maxHeld + 1000
	for ino := inode.Ino(first); ino <= last; ino++ {
		l.state.Inodes.Add(saved.Inode{Ino: ino, Until: math.MaxInt64, Rights: uint8(inode.R)})
	}
	if l.restart(); l.table.size() > maxHeld+1 {
		t.Errorf("%d nodes were made", l.table.size())
	}
	eventually(t, "the kernel forgets what is not claimed", func() bool { return l.heard.has("<inode %d>", last) })
}

// startLasting is startCluster with a lease that outlasts the slowest successor.
func startLasting(t *testing.T, n int) *cluster {
	t.Parallel()
	return newLeased(t, n, false, nil, time.Minute)
}

// eachLeader runs a test with the master that knew the dead process, and with a new one.
func eachLeader(t *testing.T, test func(t *testing.T, c *cluster, meanwhile func())) {
	t.Parallel()
	t.Run("same leader", func(t *testing.T) { test(t, startLasting(t, 2), func() {}) })
	t.Run("new leader", func(t *testing.T) {
		c := startLasting(t, 2)
		test(t, c, func() { c.StopMaster(); c.StartMaster() })
	})
}

func TestSuccessorReportsLostWrites(t *testing.T) {
	eachLeader(t, func(t *testing.T, c *cluster, meanwhile func()) {
		l := c.lineage(t, nil)
		eventually(t, "the master knows notes", l.ses.Notes)
		synced, dirty, closed := create(t, l.Client, "synced"), create(t, l.Client, "dirty"), create(t, l.Client, "closed")
		failed := create(t, l.Client, "failed")
		for _, f := range []*File{synced, dirty, closed, failed} {
			write(t, f, []byte("kept"), 0)
			noError(t, f.Sync(bg, true))
		}
		l.withNode(failed.Ino(), func(n *node) { n.data.Fail(status.NoSpace) })
		l.proxy.mute.Store(true)
		write(t, dirty, []byte("lost"), 4)
		write(t, closed, []byte("lost"), 4)
		noError(t, closed.Close())
		l.kill()
		meanwhile()
		l.begin()
		l.restart(&synced, &dirty, &failed)

		wantText(t, synced, "kept")
		write(t, synced, []byte("!"), 4)
		_, readErr := dirty.ReadAt(bg, make([]byte, 1), 0)
		_, writeErr := dirty.WriteAt(bg, []byte("x"), 0, WriteFlags{})
		closed = open(t, l.Client, "closed")
		wantError(t, ErrWritesLost, readErr, writeErr, dirty.Sync(bg, true), dirty.Flush(bg), closed.Sync(bg, true))
		wantError(t, status.NoSpace, failed.Sync(bg, true))
		for _, f := range []*File{synced, closed, failed, open(t, l.Client, "dirty")} {
			noError(t, f.Sync(bg, true))
		}
		wantText(t, open(t, c.connect(nil), "synced"), "kept!")
		eventually(t, "the files are logged", func() bool { return l.heard.has("/mnt/dirty") && l.heard.has("/mnt/closed") })
		if l.heard.has("/mnt/synced") {
			t.Error("a file that was synced is logged")
		}
	})
}

// Another mount asks before the successor is there, and successors die at any step.
func TestSuccessorReplays(t *testing.T) {
	eachLeader(t, func(t *testing.T, c *cluster, meanwhile func()) {
		l, other := c.lineage(t, nil), c.connect(nil)
		d := alone(t, l.Client, "d")
		l.proxy.mute.Store(true)
		names := changes(t, l.Client, d)
		_, f, err := l.Create(bg, wire.Make{Parent: d, Name: "open", Mode: 0o600}, syscall.O_RDWR)
		noError(t, err, l.Remove(bg, d, "open", false))
		l.kill()
		meanwhile()
		seen := make(chan error, 1)
		go func() {
			_, err := other.Lookup(bg, d, "sub")
			seen <- err
		}()
		for life, done := time.Millisecond, false; !done; life += life / 4 {
			ctx, cancel := context.WithTimeout(bg, life)
			if short, err := Connect(ctx, l.config); err == nil {
				crash(short)
				done = true
			}
			cancel()
		}
		l.begin(&f)
		noError(t, <-seen)
		wantChanges(t, other, d, names)
		write(t, f, []byte("nameless"), 0)
		noError(t, f.Sync(bg, false))
		if l.heard.has("is lost") {
			t.Error("a change is logged as lost")
		}
	})
}

func TestSuccessorKeepsKernelCoherent(t *testing.T) {
	eachLeader(t, func(t *testing.T, c *cluster, meanwhile func()) {
		l, other := c.lineage(t, nil), c.connect(nil)
		d := mkdir(t, l.Client, l.Root(), "d")
		sub := mkdir(t, l.Client, d, "sub")
		const names = 12 // enough for the other mount to take the directory
		for i := range names {
			if n, _ := l.Lookup(bg, d, fmt.Sprint(i)); n.EntryTTL == 0 {
				t.Fatal("the kernel may not keep the absence of a name")
			}
		}
		l.upgrade()
		noError(t, l.Suspend(bg))
		l.kill()
		meanwhile()
		var successor sync.WaitGroup
		defer successor.Wait()
		successor.Go(func() { time.Sleep(20 * time.Millisecond); l.begin() })
		start := time.Now()
		for i := range names {
			if mkdir(t, other, d, fmt.Sprint(i)); !l.heard.has("<entry %d>", i) {
				t.Errorf("the kernel has not heard of name %d", i)
			}
		}
		_, err := other.SetAttr(bg, sub, wire.SetAttr{Valid: wire.SetMode, Mode: 0o700})
		if took := time.Since(start); err != nil || !l.heard.has("<inode %d>", sub) || took > latency.Bound(2*time.Second) {
			t.Errorf("after %v the kernel may have the old mode: %v", took, err)
		}
	})
}

func TestSuccessorSettlesLocks(t *testing.T) {
	eachLeader(t, func(t *testing.T, c *cluster, meanwhile func()) {
		l := c.lineage(t, nil)
		f := create(t, l.Client, "f")
		g := open(t, c.connect(nil), "f")
		lock := func(f *File, kind uint8, start, end uint64) error {
			_, err := f.Lock(bg, wire.Lock{Owner: 1, Type: kind, Start: start, End: end})
			return err
		}
		noError(t, lock(f, wire.LockWrite, 0, 9), lock(f, wire.LockRead, 20, 29))

		// The master has granted a lock whose answer is lost, and has not heard of an unlock.
		granted := wire.Lock{Ino: f.Ino(), Owner: 1, Type: wire.LockWrite, Start: 15, End: 35}
		noError(t, l.ses.Try(bg, &granted, &wire.LockReply{}))
		l.proxy.mute.Store(true)
		var calls sync.WaitGroup
		calls.Go(func() { _, _ = f.Lock(bg, granted) })
		calls.Go(func() { _ = lock(f, wire.LockFree, 5, 9) })
		eventually(t, "both are under way", func() bool { return l.state.Asked.Len() == 2 })
		l.kill()
		calls.Wait()
		meanwhile()
		l.begin(&f)
		wantError(t, status.NotWaited, lock(g, wire.LockRead, 4, 4), lock(g, wire.LockWrite, 20, 20))
		noError(t, lock(g, wire.LockWrite, 5, 19), lock(g, wire.LockRead, 20, 29), lock(g, wire.LockWrite, 30, 35), f.Sync(bg, false))
	})
}

func TestSuccessorOfEndedSession(t *testing.T) {
	c := startCluster(t, 1, false)
	c.load("127.0.0.1 / rw,maproot=0")
	for i, key := range [][]byte{testKey, nil} {
		l := c.lineage(t, func(cfg *Config) { cfg.Key, cfg.ReadOnly = key, true })
		l.ReadWrite()
		id := l.ses.ID()
		l.upgrade()
		locked, plain := create(t, l.Client, fmt.Sprint("locked", i)), create(t, l.Client, fmt.Sprint("plain", i))
		if noError(t, lockAs(locked, wire.LockWrite), l.ses.End(bg)); l.ses.ID() != id {
			t.Error("an upgrade has begun a new session")
		}
		l.restart()
		l.restart(&locked, &plain)
		wantError(t, ErrLockLost, locked.Sync(bg, false))
		write(t, plain, []byte("x"), 0)
		noError(t, plain.Sync(bg, false))
	}
}

// Whenever a writer dies, its successor has all that was synced, and either all that was written or an error.
func TestSuccessorAtAnyMoment(t *testing.T) {
	l := startLasting(t, 2).lineage(t, func(cfg *Config) { cfg.MaxDirty = 0 })
	for seed := range seeds.Of(t, 2) {
		r, name := rand.New(rand.NewPCG(seed, 0)), fmt.Sprint(seed)
		f, size := create(t, l.Client, name), 0
		for range 15 {
			life, synced := time.Duration(r.IntN(20000))*time.Microsecond, size
			var writer sync.WaitGroup
			writer.Go(func() {
				for range r.IntN(20) {
					n, err := f.WriteAt(bg, bytes.Repeat([]byte("x"), 1+r.IntN(3000)), int64(size), WriteFlags{})
					if size += n; err == nil && r.IntN(3) > 0 && f.Sync(bg, true) == nil {
						synced = size
					}
				}
			})
			time.Sleep(life)
			l.kill()
			writer.Wait()
			l.begin(&f)
			err := f.Sync(bg, true)
			noError(t, f.Close())
			f = open(t, l.Client, name)
			got := read(t, f, 0, size+1)
			if len(got) < synced || err == nil && len(got) != size || err != nil && synced == size || bytes.Contains(got, []byte{0}) {
				t.Fatalf("seed %d: %d bytes of %d, %d were synced: %v", seed, len(got), size, synced, err)
			}
			size = len(got)
		}
	}
}

// A truncation of the dead process that waits for another mount must not land behind the successor's back.
func TestSuccessorFencesWaitingChange(t *testing.T) {
	c := startCluster(t, 1, false)
	l, other := c.lineage(t, nil), c.lineage(t, nil)
	f := create(t, l.Client, "f")
	write(t, f, []byte("kept"), 0)
	wantText(t, open(t, other.Client, "f"), "kept")
	other.proxy.mute.Store(true)
	var call sync.WaitGroup
	call.Go(func() { _, _ = f.SetAttr(bg, wire.SetAttr{Valid: wire.SetSize}) })
	eventually(t, "the other mount is asked", func() bool { return other.heard.has("<inode %d>", f.Ino()) })
	l.kill()
	call.Wait()
	l.begin(&f)
	other.restart()
	write(t, f, []byte("!"), 4)
	noError(t, f.Sync(bg, false))
	wantText(t, open(t, other.Client, "f"), "kept!")
}

// The kernel may keep the error of any other call from the program.
func TestOnlySyncClearsFailure(t *testing.T) {
	l := startCluster(t, 1, false).lineage(t, nil)
	for i, meanwhile := range []func(...**File){func(...**File) {}, l.upgrade} {
		f := create(t, l.Client, fmt.Sprint(i))
		other := open(t, l.Client, fmt.Sprint(i))
		put := func(flags WriteFlags) error {
			_, err := f.WriteAt(bg, []byte("a"), 0, flags)
			return err
		}
		for range 2 {
			f.Fail(status.NoSpace)
			noError(t, put(WriteFlags{Mapped: true}))
			wantError(t, status.NoSpace, f.Flush(bg))
			wantError(t, status.NoSpace, put(WriteFlags{}))
			noError(t, put(WriteFlags{}))
			wantError(t, status.NoSpace, other.Sync(bg, false))
			meanwhile(&f, &other)
			noError(t, put(WriteFlags{Sync: true}))
			killed, kill := context.WithCancel(bg)
			kill()
			_ = f.Sync(killed, true) // nobody hears it
			wantError(t, status.NoSpace, f.Flush(bg))
			wantError(t, status.NoSpace, f.Sync(bg, false))
			noError(t, put(WriteFlags{}), f.Flush(bg), f.Sync(bg, false), other.Sync(bg, false))
		}
		noError(t, f.Close(), other.Close())
	}
}

func TestMarkedLossOutlivesItsFile(t *testing.T) {
	l := startCluster(t, 1, false).lineage(t, nil)
	f := create(t, l.Client, "f")
	l.upgrade(&f)
	f.MarkLost()
	noError(t, f.Close())
	f = open(t, l.Client, "f")
	wantError(t, ErrWritesLost, f.Sync(bg, false))
	noError(t, f.Sync(bg, false))
}

func TestEarlierLossFailsOneSyncWrite(t *testing.T) {
	l := startCluster(t, 1, false).lineage(t, nil)
	f := create(t, l.Client, "f")
	f.Fail(status.NoSpace)
	for _, want := range []error{ErrWritesLost, nil} {
		noError(t, f.Close())
		f = open(t, l.Client, "f")
		_, err := f.WriteAt(bg, []byte("a"), 0, WriteFlags{Sync: true})
		wantError(t, want, err)
	}
}

// Programs go on during Drain, but not during Suspend.
func TestDrainWaitsForMaster(t *testing.T) {
	l := startCluster(t, 1, false).lineage(t, nil)
	l.proxy.part(true)
	ctx, cancel := context.WithTimeout(bg, 50*time.Millisecond)
	defer cancel()
	wantError(t, status.Timeout, l.Drain(ctx))
	l.proxy.part(false)
	noError(t, l.Drain(bg))
}
