package cache

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/isize"
	"github.com/varvefs/varve/fuse/internal/notify"
	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/self"
	"github.com/varvefs/varve/inode"
)

// OwnCall is a system call of the mount on one of its open files: an isize.Refresh or isize.Revalidate. It has a thread
// of its own, by which the handlers know its requests. They answer with the current attributes, and change nothing.
type OwnCall struct {
	Ino   inode.Ino
	Asker gofuse.InHeader // whose view of the owner the kernel is to get

	kind     isize.Kind
	o        *Inode
	needless func() bool   // see Question
	thread   atomic.Uint32 // in /proc
	sealed   atomic.Bool   // it has the inode's lock, or needs none
	answered atomic.Pointer[Question]
	file     self.Opened   // nil: not open. Guarded by Inode.mu
	seen     isize.Attr    // by the last measure; likewise
	running  notify.Notice // done when the call has returned
	err      error         // set before that
}

// ownCalls are those under way, by thread.
type ownCalls struct {
	mu       sync.RWMutex
	byThread map[uint32]*OwnCall
	warned   atomic.Bool
}

// OwnCall returns the call that a thread makes, or nil if that is a program's.
func (n *Invalidator) OwnCall(thread uint32) *OwnCall {
	n.own.mu.RLock()
	defer n.own.mu.RUnlock()
	return n.own.byThread[thread]
}

// Calling says whether the mount is in a system call on one of its files.
func (n *Invalidator) Calling() bool {
	n.own.mu.RLock()
	defer n.own.mu.RUnlock()
	return len(n.own.byThread) > 0
}

// onThread calls run on a thread whose requests are those of c.
func (n *Invalidator) onThread(c *OwnCall, run func(inRequests, inProc uint32)) {
	n.Inodes.Host.OnThread(func(inRequests, inProc uint32) {
		n.own.mu.Lock()
		n.own.byThread[inRequests] = c
		n.own.mu.Unlock()
		run(inRequests, inProc)
		n.own.mu.Lock()
		defer n.own.mu.Unlock()
		delete(n.own.byThread, inRequests)
	})
}

// Question is Inodes.Question for its request.
func (c *OwnCall) Question(asker *gofuse.InHeader) Question {
	c.seal()
	q := c.o.question(c.kind, asker)
	q.needless = c.needless
	return q
}

// seal notes that later requests need another call.
func (c *OwnCall) seal() {
	c.sealed.Store(true)
	c.o.mu.Lock()
	defer c.o.mu.Unlock()
	if c.o.refresh == c {
		c.o.refresh = nil
	}
}

// Answered notes that Prepare has succeeded.
func (c *OwnCall) Answered(q *Question) { c.answered.Store(q) }

// startCall begins a call, or joins a Refresh that has not loaded anything yet.
func (n *Invalidator) startCall(o *Inode, kind isize.Kind, asker *gofuse.InHeader, needless func() bool) *OwnCall {
	o = n.Inodes.Open(o.ino) // the call may outlast the last handle
	o.mu.Lock()
	if c := o.refresh; kind == isize.SetAttr && c != nil {
		o.mu.Unlock()
		n.Inodes.Close(o)
		return c
	}
	defer o.mu.Unlock()
	c := &OwnCall{Ino: o.ino, kind: kind, Asker: *asker, o: o, needless: needless, seen: isize.Attr{Size: isize.Max}}
	if kind == isize.SetAttr {
		o.refresh = c
	}
	o.calls = append(o.calls, c)
	n.background.Add(1)
	c.running = o.host.Go(func(*notify.Sender) {
		defer n.background.Add(-1)
		defer n.Inodes.Close(o)
		n.onThread(c, func(inRequests, inProc uint32) { c.err = n.call(c, inRequests, inProc) })
		c.seal()
		o.mu.Lock()
		defer o.mu.Unlock()
		o.calls = slices.DeleteFunc(o.calls, func(other *OwnCall) bool { return other == c })
	})
	return c
}

// AwaitOwnCalls precedes the answer to a close. An OwnCall can outlast its request, and its descriptor would make an
// umount fail. So would one that the handle's read-ahead is about to begin; begun returns when earlier READs are known.
func (o *Inode) AwaitOwnCalls(ctx context.Context, fh uint64, begun func()) {
	begin := o.host.Now()
	if o.MayHoldMore() {
		begun()
		o.mu.Lock()
		reads := slices.Clone(o.pages.reads)
		o.mu.Unlock()
		for _, r := range reads {
			o.poll(ctx, r.done, Patience-o.since(begin), func() bool { return r.fh != fh || ctx.Err() != nil })
		}
	}
	o.mu.Lock()
	calls := slices.Clone(o.calls)
	o.mu.Unlock()
	for _, c := range calls { // a program that is changing the file has yet to close it
		o.poll(ctx, c.running.Done, Patience-o.since(begin), func() bool { return c.running.Over() || o.Size().Changing() })
	}
}

var errRootLocked = errors.New("the mount's top directory is locked")

// find opens the file of a call. Without handles it looks a name up, and gives up if that waits for the root's lock,
// whose holder may be waiting for the call.
func (n *Invalidator) find(c *OwnCall) (self.Opened, error) {
	host, node := c.o.host, n.nodes.Node(c.Ino)
	if host.OpensHandles() {
		return host.Open(node, false)
	} else if c.Ino.ReadOnly() {
		return nil, unix.EPERM
	}
	var file self.Opened
	var err error
	var thread atomic.Uint32
	found := host.Go(func(*notify.Sender) {
		n.onThread(c, func(_, inProc uint32) {
			thread.Store(inProc)
			file, err = host.Open(node, true)
		})
	})
	for !host.Sleep(nearPatience, found.Done) {
		if mayBeBlocked(host, thread.Load()) {
			host.Then(found, func() {
				if err == nil {
					file.Close()
				}
			})
			return nil, errRootLocked
		}
	}
	return file, err
}

func (n *Invalidator) call(c *OwnCall, inRequests, inProc uint32) error {
	file, err := n.find(c)
	if err != nil {
		if err != errRootLocked && !c.Ino.ReadOnly() && !n.own.warned.Swap(true) {
			n.log.Warn("cannot open a file of this mount, to correct its size in the kernel", "inode", c.Ino, "err", err)
		}
		return err
	}
	defer file.Close()
	c.o.withoutRaise(func() { c.file = file })
	defer c.o.withoutRaise(func() { c.file = nil })
	if c.thread.Store(inProc); c.kind == isize.Revalidation {
		return n.revalidate(c, file)
	}
	err = file.SetAttr()
	c.o.withoutRaise(func() { c.o.size.Returned(inRequests) })
	return err
}

func (n *Invalidator) revalidate(c *OwnCall, file self.Opened) error {
	o, before := c.o, c.measure().Size
	err := file.GetAttr()
	if after := c.measure().Size; c.answered.Load() != nil {
		if after != before || o.Size().Outgrown() {
			n.dropCached(context.Background(), o, WholeInode)
		}
		o.withoutRaise(func() { o.size.Revalidated(&c.answered.Load().size) })
	}
	return err
}

// measure reads what the kernel has, while the call lasts. Before that the size is isize.Max, and then the last one read.
func (c *OwnCall) measure() isize.Attr {
	c.o.lockBetweenRaises(context.Background())
	defer c.o.mu.Unlock()
	if c.file == nil {
		return c.seen
	}
	if a, err := c.file.Cached(); err == nil {
		if q := c.answered.Load(); q != nil {
			a.UID, a.GID = proc.UnmaskUser(a.UID, q.access.UID), proc.UnmaskGroup(a.GID, q.access.GID)
		}
		c.seen = a
		c.o.size.Measured(a)
	}
	return c.seen
}

// taken reports whether the kernel has the mode and owner of the answer. The call must be over.
func (c *OwnCall) taken() bool {
	q := c.answered.Load()
	return q == nil || c.seen.Access == q.access
}

// busy says whether it is neither over, nor waits for the lock of the inode or of a page.
func (c *OwnCall) busy() bool { return !c.running.Over() && !mayBeBlocked(c.o.host, c.thread.Load()) }

// mayBeBlocked reports whether a thread of the mount waits for a lock in the kernel, or /proc does not tell. Thread 0 has
// not begun.
func mayBeBlocked(host Host, thread uint32) bool {
	if thread == 0 {
		return false
	}
	state := host.State(thread)
	return state == proc.Blocked || state == proc.Unreadable
}

// blocked says whether it waits for the inode's lock.
func (c *OwnCall) blocked() bool { return !c.sealed.Load() && !c.busy() && !c.sealed.Load() }

// Refresh makes the kernel take the attributes of a file, which need not be open, unless the asker holds its lock.
// A read-only mount revalidates until the kernel has the mode and owner. It reports
// whether it was held up, so that it is worth another try.
func (n *Invalidator) Refresh(ctx context.Context, attr *inode.Attr, asker *gofuse.InHeader) (again bool) {
	o, a := n.Inodes.Open(attr.Ino), attrOf(attr)
	defer n.Inodes.Close(o)
	q := &Question{Asker: asker, o: o}
	if n.refreshFor(ctx, q, a) != nil || q.queued != nil || q.size.IsReady() { // the request meets the end of ctx, too
		return ctx.Err() != nil
	}
	for range isize.AccessAttempts {
		c, err := n.revalidateFor(ctx, q)
		if err != nil || c.err != nil || c.taken() {
			return err != nil || c.err == errRootLocked
		}
	}
	return false
}

// QueueRefresh begins a Refresh for an asker that holds the inode's lock, and returns when that waits for the lock. So it
// mostly precedes the asker's next call. It reports false if the mount cannot reach the file, and waiting will not help.
func (n *Invalidator) QueueRefresh(ctx context.Context, o *Inode, asker *gofuse.InHeader) bool {
	c := n.startCall(o, isize.SetAttr, asker, nil)
	_ = o.pollUntil(ctx, c.running.Done, func() bool { return !c.busy() }) // the asker meets the end of ctx, too
	return !c.running.Over() || c.err == nil || c.err == errRootLocked || c.thread.Load() != 0
}

// revalidateFor is isize.Revalidate. Each further one for a question pauses longer, for the holder of the inode's lock.
func (n *Invalidator) revalidateFor(ctx context.Context, q *Question) (*OwnCall, error) {
	if q.pause > 0 {
		q.o.host.Sleep(q.pause, nil)
	}
	q.pause += shortestPause
	c := n.startCall(q.o, isize.Revalidation, q.Asker, nil)
	err := q.o.pollUntil(ctx, c.running.Done, c.running.Over)
	if err == nil && c.err != nil {
		q.size.Unreachable()
	}
	return c, err
}

// refreshFor is isize.Refresh for the attributes a. It does not wait for the inode's lock if the asker itself holds
// that, as for SEEK_END, and only for a while if that is unknown.
func (n *Invalidator) refreshFor(ctx context.Context, q *Question, a isize.Attr) error {
	c, begin, unlocked := n.startCall(q.o, isize.SetAttr, q.Asker, nil), q.o.host.Now(), q.kind == isize.Unlocked
	err := q.o.pollUntil(ctx, c.running.Done, func() bool {
		if !c.blocked() || q.o.lockedForUs() || !unlocked && q.o.host.State(q.Asker.Pid) == proc.Runnable {
			return c.running.Over() // /proc does not tell the call of a thread that runs
		}
		if !unlocked {
			lock := q.o.host.FileLock(q.Asker.Pid, q.forRead)
			if unlocked = lock == proc.LockNotHeld; !unlocked {
				return lock == proc.LockMayBeHeld || q.o.since(begin) >= q.unknownPatience(a.Size)
			}
		}
		return q.o.since(begin) > Patience && n.mayAwaitItself(c, a)
	})
	if !c.running.Over() {
		q.queued = c
	} else if c.err == nil {
		q.size.Ready()
	}
	return err
}

// seekPatience is how long a read waits for the inode's lock if it cannot be told from SEEK_END, which holds that.
const seekPatience = 50 * time.Millisecond

// unknownPatience is how long an asker that may hold the inode's lock waits for it. A size that changes beside another
// holder can leave wrong bytes in the pages.
func (q *Question) unknownPatience(size int64) time.Duration {
	o := q.o
	o.mu.Lock()
	defer o.mu.Unlock()
	switch low, high := o.size.Bounds(); {
	case q.seeks, low == size && high == size, o.handles.cached == 0 && o.size.Mappable == 0:
		return 0
	case q.forRead:
		return seekPatience
	}
	return Patience // stat or a check of permissions, which holds the lock only in rare calls such as setxattr
}

// lockedForUs says whether the inode's lock is held for a change that is in work, or for a Refresh.
func (o *Inode) lockedForUs() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.size.Changing() || slices.ContainsFunc(o.calls, func(c *OwnCall) bool { return c.kind == isize.SetAttr && c.sealed.Load() })
}

// refreshing reports whether a Refresh is busy.
func (o *Inode) refreshing() bool {
	o.mu.Lock()
	calls := slices.Clone(o.calls)
	o.mu.Unlock()
	return slices.ContainsFunc(calls, func(c *OwnCall) bool { return c.kind == isize.SetAttr && c.busy() })
}

// mayAwaitItself says whether the asker may hold the lock for which c waits, although /proc has said otherwise. No other
// mount changes a file that overlayfs copies up, so the kernel has its size already.
func (n *Invalidator) mayAwaitItself(c *OwnCall, a isize.Attr) bool {
	kernel, clearsIDs := c.measure(), n.Inodes.Store.Mount.Flags&gofuse.CAP_HANDLE_KILLPRIV_V2 == 0
	return kernel.Size == a.Size || clearsIDs && kernel.Mode&(unix.S_ISUID|unix.S_ISGID) != 0
}

// raiseForRead is isize.Refresh for a READ. The holder of the inode's lock may be waiting for its pages, and so may the
// call, once it has set the size.
func (n *Invalidator) raiseForRead(ctx context.Context, io *PageIO, end int64) error {
	c := n.startCall(io.open, isize.SetAttr, &io.asker, nil)
	return io.open.pollUntil(ctx, c.running.Done, func() bool {
		s := io.open.Size()
		low, _ := s.Bounds()
		return low >= end || s.Clearing() || c.answered.Load() != nil || c.blocked() || c.running.Over()
	})
}

// lockPatience is how long a READ waits for the inode's lock, whose holder may be waiting for the READ.
const lockPatience = 5 * time.Millisecond

// lower is isize.Lower. It fails if a write that extends the file waits for a page of the READ: until that write is over,
// the kernel takes no size. It also fails if the size is lowered, but an earlier write may yet raise it again.
func (n *Invalidator) lower(ctx context.Context, io *PageIO, end int64) bool {
	o, fetched := io.open, *io
	begin, progress := o.host.Now().Add(-io.lowering), o.host.Now().Add(-io.stalled)
	refresh := n.startCall(o, isize.SetAttr, &io.asker, nil)
	last := refresh
	lowered := func() bool { return fetched.outdated() || o.Size().Lowered(&fetched.size, end) }
	unreachable := func() bool { return last != refresh && last.running.Over() && last.err != nil }
	o.poll(ctx, nil, forever, func() bool {
		refreshed := refresh.running.Over()
		needed := min(refresh.measure().Size, last.measure().Size) > end || refreshed
		if lowered() || unreachable() || ctx.Err() != nil {
			return true
		}
		if o.since(begin) > Patience && o.Size().Clearing() { // the Refresh may wait for that, and that for these pages
			return true
		}
		if o.Size().Changing() || o.refreshing() {
			progress = o.host.Now()
		}
		switch waited := o.since(progress); {
		case !refreshed && waited < lockPatience, last.busy():
		case waited > nearPatience && (last != refresh || !needed):
			return true
		case needed:
			last = n.startCall(o, isize.Revalidation, &io.asker, lowered)
		}
		return false
	})
	if io.lowering, io.stalled = o.since(begin), o.since(progress); lowered() {
		return true
	}
	if io.size.Ready(); unreachable() { // what is left is the short READ, if none from past the end is answered before it
		return end > io.Off || io.End-io.Off <= PageSize
	}
	return last.measure().Size <= end && (refresh.running.Over() || o.Size().Setting()) // else a stalled write may raise it
}
