package isize_test

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/isize"
	"github.com/varvefs/varve/fuse/internal/notify"
	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/self"
	"github.com/varvefs/varve/inode"
)

// This file joins package cache to the model. The world is its Host, and passes it the kernel's requests in the order
// of the handlers in package fuse.

// host is what a mount lacks.
type host struct {
	name      string
	noCalls   bool // /proc does not show the system calls of programs
	noCallers bool // requests name thread 0
	noProc    bool // /proc answers nothing, not even about the mount's own threads
	noHandles bool
	readOnly  bool // it can make no Refresh
	bypass    bool // its handles go around the page cache
}

var (
	asRoot   = host{name: "root"}
	readOnly = host{name: "read-only", readOnly: true}
	hidden   = host{name: "hidden", noCalls: true, noCallers: true, bypass: true}
	noProc   = host{name: "no-proc", noCalls: true, noProc: true, bypass: true}
	asUser   = host{name: "user", noCalls: true, noHandles: true, bypass: true}

	// Before Linux 6.6 most handles use the page cache in any mode.
	oldHidden = host{name: "old-hidden", noCalls: true, noCallers: true}
	oldNoProc = host{name: "old-no-proc", noCalls: true, noProc: true}
	oldUser   = host{name: "old-user", noCalls: true, noHandles: true}

	hosts = []host{asRoot, readOnly, hidden, noProc, asUser, oldHidden, oldNoProc, oldUser}
)

func (w *world) Now() time.Time                                   { return time.Unix(0, 0).Add(w.now) }
func (w *world) Sleep(d time.Duration, done <-chan struct{}) bool { return w.sleep(d, done) }
func (w *world) OpensHandles() bool                               { return !w.noHandles }
func (w *world) Shows(id uint32) bool                             { return id != 0 && !w.noProc }
func (w *world) Walk(uint32) proc.Walk                            { panic("the model of names is in package cache") }

func (w *world) Go(run func(*notify.Sender)) notify.Notice {
	n := notify.Notice{By: new(notify.Sender), Done: make(chan struct{})}
	w.start("  mount", func(*thread) {
		run(n.By)
		close(n.Done)
	})
	return n
}

func (w *world) Then(n notify.Notice, f func()) {
	if n.Over() {
		f()
		return
	}
	w.Go(func(*notify.Sender) {
		w.sleep(time.Hour, n.Done)
		f()
	})
}

func (w *world) Send(by *notify.Sender, tell func([]byte) error, message []byte) error {
	w.sending[by] = w.self
	defer delete(w.sending, by)
	return tell(message)
}

func (w *world) tell(message []byte) error {
	const invalInode = 2
	word := func(i int) int64 { return int64(binary.NativeEndian.Uint64(message[abi.OutHeaderSize+8*i:])) }
	if binary.NativeEndian.Uint32(message[4:]) == invalInode {
		w.notifyInode(w.self, word(1), word(2))
		return nil
	}
	w.notifyStore(w.self, word(1)+1)
	return nil
}

func (w *world) Await(n notify.Notice, d time.Duration) bool {
	for !w.sleep(d, n.Done) {
		if t := w.sending[n.By]; t != nil && t.asleepInKernel() && w.now-t.awake >= d {
			return false
		}
	}
	return true
}

// look returns a thread if /proc shows it.
func (w *world) look(id uint32) *thread {
	w.self.step(looks)
	if i := slices.IndexFunc(w.threads, func(t *thread) bool { return t.id == id }); i >= 0 && !w.noProc {
		return w.threads[i]
	}
	return nil
}

func (w *world) State(id uint32) proc.State {
	switch t := w.look(id); {
	case w.noProc:
		return proc.Unreadable
	case t == nil:
		return proc.Absent
	case t.requests > 0, t.sleeps:
		return 'S'
	case t.blocked():
		return proc.Blocked
	default:
		return proc.Runnable
	}
}

func (w *world) RunTime(id uint32) (time.Duration, bool) {
	if t := w.look(id); t != nil {
		return t.ran, true
	}
	return 0, false
}

func (w *world) FileLock(id uint32, _ bool) proc.FileLock {
	t := w.look(id)
	if t == nil || w.noCalls {
		return proc.LockUnknown
	}
	return pick(w.kernel.owner != t || t.disguised, proc.LockNotHeld, proc.LockMayBeHeld)
}

func (w *world) OnThread(run func(inRequests, inProc uint32)) {
	w.self.pid = w.self.id
	run(w.self.id, w.self.id)
}

func (w *world) Open(_ uint64, byName bool) (self.Opened, error) {
	if t := w.self; byName {
		t.await("looks the file up", func() bool { return !w.kernel.rootBusy })
		w.serve(t, "LOOKUP", func(*gofuse.InHeader) { w.mount.Overtake(w.mount.OwnCall(t.pid).Ino) })
	}
	w.opened++
	return ownFile{w}, nil
}

type ownFile struct{ *world }

func (f ownFile) Close() { f.opened-- }

func (f ownFile) Cached() (isize.Attr, error) {
	return isize.Attr{Size: f.kernel.size, Access: isize.Access{Mode: f.kernel.mode}}, nil
}

func (f ownFile) GetAttr() error {
	t := f.self
	t.step("calls statx")
	err := f.getattr(t, false)
	t.step("returns")
	return err
}

func (f ownFile) SetAttr() error {
	t := f.self
	if f.readOnly {
		return unix.EROFS
	}
	f.setattr(t, isize.SetAttr)
	t.step("returns")
	return nil
}

const ino inode.Ino = 2

var ctx = context.Background()

// serve runs a handler while its caller sleeps.
func (w *world) serve(t *thread, request string, handle func(h *gofuse.InHeader)) {
	t.requests++
	t.step(request)
	handle(&gofuse.InHeader{Unique: 1, NodeId: uint64(ino), Caller: gofuse.Caller{Pid: t.pid}})
	t.requests--
}

// load gets the attributes. They come from the writer, so that they may be outdated at once, without a revocation.
func (w *world) load() *inode.Attr {
	w.known = w.file.size
	return &inode.Attr{Ino: ino, Size: uint64(w.file.size), Mode: w.file.mode}
}

// answer is that to a GETATTR or SETATTR.
type answer struct {
	size  int64
	mode  uint32
	valid bool
	err   error
}

// prepare is fileSystem.updateSize. The attributes are leased unless they were loaded during a revocation.
func (w *world) prepare(t *thread, q *cache.Question) answer {
	for {
		a, leased := w.load(), !w.revoking
		t.step("mount: prepares")
		if fresh, err := w.mount.Prepare(ctx, q, a); fresh || err != nil {
			return answer{size: int64(a.Size), mode: a.Mode, valid: leased, err: err}
		}
	}
}

func (w *world) answerOwn(t *thread, c *cache.OwnCall, h *gofuse.InHeader) answer {
	q := c.Question(h)
	a := w.prepare(t, &q)
	if a.valid = false; a.err == nil {
		c.Answered(&q)
	}
	return a
}

func (w *world) serveGetAttr(t *thread, forRead bool) (a answer) {
	w.serve(t, "GETATTR", func(h *gofuse.InHeader) {
		if c := w.mount.OwnCall(h.Pid); c != nil {
			a = w.answerOwn(t, c, h)
			return
		}
		q := w.mount.Inodes.Question(ino, isize.Stat, h)
		if forRead {
			q.Through(w.bypass)
		}
		a = w.prepare(t, &q)
		a.valid = a.valid && q.Answer(time.Hour) > 0
	})
	return a
}

func (w *world) serveSetAttr(t *thread, kind isize.Kind) (a answer) {
	w.serve(t, "SETATTR", func(h *gofuse.InHeader) {
		if c := w.mount.OwnCall(h.Pid); c != nil {
			a = w.answerOwn(t, c, h)
			return
		}
		if kind == isize.Truncate && w.inode.MayHoldMore() {
			w.prepare(t, new(w.mount.Inodes.Question(ino, isize.Locked, h)))
		}
		q := w.mount.Inodes.Question(ino, kind, h)
		if w.awaitCapability(t, "mount: carries it out"); kind == isize.Truncate {
			w.resize(cutTo)
		}
		a = w.prepare(t, &q)
	})
	return a
}

// serveLock is fileSystem.catchUp.
func (w *world) serveLock(t *thread) {
	w.serve(t, "SETLKW", func(h *gofuse.InHeader) { w.prepare(t, new(w.mount.Inodes.Question(ino, isize.Unlocked, h))) })
}

func (w *world) awaitCapability(t *thread, step string) {
	t.await(step, func() bool { return !w.revoking })
}

func (w *world) serveRead(t *thread, first int64) (bytes [pageSize]uint8, end int64, ok bool) {
	w.serve(t, "READ", func(h *gofuse.InHeader) {
		io := w.inode.BeginRead(cache.Span{Off: first, End: first + pageSize}, &gofuse.ReadIn{InHeader: *h}, func() {})
		for fresh := false; !fresh; {
			io.Fetching()
			w.awaitCapability(t, "mount: fetches")
			w.known = w.file.size
			bytes, end = [pageSize]uint8(w.file.bytes[first:]), min(max(w.file.size, first), first+pageSize)
			t.step("mount: prepares")
			if fresh, ok = w.mount.PrepareRead(ctx, io, int(end-first)); !ok {
				io.Arrived()
				return
			}
		}
		w.start("  answer", func(*thread) { io.Arrived() })
	})
	return bytes, end, ok
}

func (w *world) serveWrite(t *thread, pos int64, appends, bypass bool) {
	w.serve(t, "WRITE", func(h *gofuse.InHeader) {
		var io *cache.PageIO
		if w.inode.BeginChange(bypass); !bypass {
			io = w.inode.BeginWrite(cache.Span{Off: pos, End: pos + 1}, false)
			defer io.Answered()
		}
		w.awaitCapability(t, "mount: writes")
		c := isize.Change{Thread: h.Pid, Off: pos, End: pos + 1, At: pick(appends, w.file.size, pos)}
		w.put(c.At, t.value())
		w.known = w.file.size
		t.step("mount: notes the change")
		c.Size, c.Bypass, c.Async = w.known, bypass || io.CarriedOut(), bypass && !appends
		w.mount.EndChange(ctx, w.inode, c)
	})
}

func (w *world) serveWriteBack(t *thread, off, end int64) {
	w.serve(t, "WRITE of a mapped page", func(*gofuse.InHeader) {
		io := w.inode.BeginWrite(cache.Span{Off: off, End: end}, true)
		defer io.Answered()
		t.step("mount: writes")
		io.CarriedOut()
		w.mount.WroteBack(ctx, io, w.file.size)
	})
}

// elsewhere is a change by another mount.
func (w *world) elsewhere(t *thread, change func()) {
	w.awaitCapability(t, "revokes")
	w.revoking = true
	w.mount.Data(ino)
	t.step("changes the file")
	change()
	w.file.done, w.revoking = w.file.size, false
}
