package cache

import (
	"context"
	"slices"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/fuse/internal/isize"
	"github.com/varvefs/varve/fuse/internal/notify"
	"github.com/varvefs/varve/inode"
)

// This file takes the steps that package isize asks for.

func attrOf(a *inode.Attr) isize.Attr {
	return isize.Attr{Size: int64(a.Size), Access: isize.Access{Mode: a.Mode & 0o7777, UID: a.Uid, GID: a.Gid}}
}

// sizeNow returns a copy of the state.
func (o *Inode) sizeNow() *isize.State {
	o.mu.Lock()
	defer o.mu.Unlock()
	return new(o.size)
}

// Prepare precedes an answer with the attributes that were loaded for q. Unless they are fresh they must be loaded again.
//
// No step is skipped because it takes long: the size would change under a program that has merely stalled. If ctx ends
// first, Prepare fails, and the kernel must not get the attributes.
func (n *Invalidator) Prepare(ctx context.Context, q *Question, attr *inode.Attr) (fresh bool, err error) {
	o, a := n.Inodes.Get(attr.Ino), attrOf(attr)
	if o == nil {
		return true, nil
	}
	if o != q.o { // it was opened meanwhile
		*q = o.question(q.kind, q.Asker)
		return false, nil
	}
	for err == nil {
		if err = q.awaitOverdue(ctx); err != nil {
			break
		}
		switch n.nextStep(ctx, q, a) {
		case isize.Answer:
			if c := q.queued; c != nil && c.sealed.Load() && o.MayEndBefore(a.Size) {
				// It has got the lock, so the asker has not. It may set a size from before a was loaded.
				err = n.refreshFor(ctx, &Question{Asker: q.Asker, kind: isize.Unlocked, o: o}, a)
			}
			return q.kind != isize.SetAttr && q.kind != isize.Truncate || q.commit(a), err
		case isize.Reload:
			return false, nil
		case isize.Refresh:
			err = n.refreshFor(ctx, q, a)
		case isize.Revalidate:
			r := n.startCall(o, isize.Revalidation, q.Asker)
			err = pollUntil(ctx, r.done, r.over)
		case isize.Wait:
			err = q.awaitCleared(ctx)
		case isize.Drop:
			low, _ := o.sizeNow().Bounds()
			n.dropCached(ctx, o, Span{low, isize.Max})
		case isize.Drain:
			o.drain(ctx, q.Asker.Pid)
		default:
		}
	}
	return false, err
}

// awaitOverdue keeps a program that asks from finding pages which an overdue drop has yet to reach.
func (q *Question) awaitOverdue(ctx context.Context) error {
	if q.kind != isize.Stat && q.kind != isize.Unlocked {
		return nil
	}
	return pollUntil(ctx, nil, func() bool { return !q.o.Overdue() })
}

// awaitCleared is isize.Wait. After it has cleared its page a Revalidate writes the dirty ones, and for that it waits
// until a truncation is over.
func (q *Question) awaitCleared(ctx context.Context) error {
	begin, truncates := time.Now(), (q.kind == isize.Truncate || q.kind == isize.Locked) && q.o.MayBeMapped()
	return pollUntil(ctx, nil, func() bool {
		q.o.mu.Lock()
		defer q.o.mu.Unlock()
		return !q.o.size.Clearing() || truncates && time.Since(begin) > Patience && len(q.o.pages.held()) == 0
	})
}

// nextStep returns the next step for q. If that is Raise, it has taken it.
func (n *Invalidator) nextStep(ctx context.Context, q *Question, a isize.Attr) isize.Step {
	o := q.o
	o.raising.RLock()
	defer o.raising.RUnlock()
	o.mu.Lock()
	step := isize.Answer
	if o.handles.all > 0 {
		step = o.size.Attrs(&q.size, a)
	}
	o.mu.Unlock()
	if step != isize.Raise {
		return step
	}
	caller.Waits(ctx)
	notify.NewNotice(func(by *notify.Sender) {
		if err := notify.WithSize(n.nodes.Node(o.ino), uint64(a.Size), func(b []byte) { _ = n.send(by, b) }); err != nil {
			n.log.Warn("a read may end at an earlier size of its file", "inode", o.ino, "err", err)
		}
	}).Await(heldPatience) // the kernel sets the size before it waits for the last page
	o.mu.Lock()
	defer o.mu.Unlock()
	o.size.Raised(&q.size, a.Size)
	return step
}

// withoutRaise calls do with mu held, while no Raise is under way.
func (o *Inode) withoutRaise(do func()) {
	o.raising.Lock()
	defer o.raising.Unlock()
	o.mu.Lock()
	defer o.mu.Unlock()
	do()
}

func (q *Question) commit(a isize.Attr) (ok bool) {
	q.o.withoutRaise(func() { ok = q.o.size.Commit(&q.size, a) == isize.Answer })
	return ok
}

// ForgetSize notes that the kernel may have any size and mode.
func (o *Inode) ForgetSize() { o.withoutRaise(o.size.Forget) }

// LockedSize is isize.State.LockedBounds, in a request for which the kernel holds the inode's lock.
func (o *Inode) LockedSize() (low, high int64) { return o.sizeNow().LockedBounds() }

// Pass is isize.State.Pass, if free finds the inode's lock free.
func (o *Inode) Pass(free func() bool, sure bool) (passed bool) {
	before := o.sizeNow()
	if passed = free(); passed {
		o.withoutRaise(func() { o.size.Pass(before, sure) })
	}
	return passed
}

// Passed is isize.State.Passed.
func (o *Inode) Passed() int64 { return o.sizeNow().Passed() }

// MayHoldMore says whether pages may have bytes past the kernel's size. The inode is nil if it is not open.
func (o *Inode) MayHoldMore() bool { return o != nil && o.PageCached() && o.sizeNow().Disturbed() }

// MayEndBefore says whether the kernel may have missed that another mount has made the file as long as this.
func (o *Inode) MayEndBefore(size int64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	low, _ := o.size.Bounds()
	return o.size.Disturbed() && low < size
}

// PrepareEntry precedes an answer that has attributes with a name. Unless they are harmless it makes the kernel discard
// them, and says so. The kernel discards none that come with a new name.
func (n *Invalidator) PrepareEntry(a *inode.Attr, made bool) (harmless bool) {
	o := n.Inodes.Get(a.Ino)
	if o == nil {
		return true
	}
	o.mu.Lock()
	if harmless = o.handles.all == 0 || o.size.Harmless(attrOf(a)); !harmless && made {
		o.size.Forget()
	}
	o.mu.Unlock()
	if !harmless {
		n.Overtake(a.Ino)
	}
	return harmless
}

// Overtake makes the kernel discard the attributes of the answers under way. For an inode that is open it never waits.
func (n *Invalidator) Overtake(ino inode.Ino) {
	_ = n.send(new(notify.Sender), notify.EncodeInode(n.nodes.Node(ino), -1, notify.WholeFile))
}

// PrepareRead precedes the answer to a READ that has fetched so many bytes. Unless they are fresh they must be fetched
// again. Unless it is ok the READ must fail: the kernel would show zeros past the end of the file.
func (n *Invalidator) PrepareRead(ctx context.Context, io *PageIO, bytes int) (fresh, ok bool) {
	for end := io.Off + int64(bytes); ; {
		switch io.nextStep(end, false) {
		case isize.Lower:
			if !n.lower(ctx, io, end) {
				return false, false
			}
		case isize.Refresh:
			if n.raiseForRead(ctx, io, end) != nil {
				return false, false
			}
		case isize.Wait:
			poll(ctx, nil, nearPatience, func() bool { return !io.open.sizeNow().Clearing() })
		case isize.Refuse:
			return false, false
		case isize.Reload:
			return false, true
		default:
			return true, true
		}
	}
}

// BeginChange precedes a write, a copy or a fallocate. EndChange must follow.
func (o *Inode) BeginChange(bypass bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.size.Begin(bypass)
}

// EndChange precedes its answer.
func (n *Invalidator) EndChange(ctx context.Context, o *Inode, c isize.Change) {
	o.mu.Lock()
	defer o.mu.Unlock()
	defer o.size.End()
	from, to, grows := o.size.Changed(c)
	if from >= to && o.size.Undrained() == 0 {
		return
	}
	o.mu.Unlock()
	defer o.mu.Lock()
	if n.dropCached(ctx, o, Span{from, to}); grows {
		o.drain(ctx, c.Thread)
	}
}

// WroteBack precedes the answer to a WRITE of mapped pages of a file of this size.
func (n *Invalidator) WroteBack(ctx context.Context, io *PageIO, size int64) {
	io.open.mu.Lock()
	cleared := io.End%PageSize != 0 && io.open.size.WroteBack(io.End, size)
	io.open.mu.Unlock()
	if cleared {
		caller.Waits(ctx)
		n.Pages(io.open, Span{io.End, io.End + 1})
	}
}

// dropCached is Pages, if the kernel may have any of them.
func (n *Invalidator) dropCached(ctx context.Context, o *Inode, s Span) {
	if s.Off >= s.End || !o.PageCached() {
		return
	}
	s = s.Rounded(PageSize)
	o.mu.Lock()
	some := o.pages.mayHave(s) || slices.ContainsFunc(o.pages.reads, func(r *PageIO) bool { return r.overlaps(s) })
	o.mu.Unlock()
	if !some {
		return
	}
	caller.Waits(ctx)
	n.Pages(o, s)
	if writes := o.writeBacks(s); len(writes) > 0 { // those pages can still be read
		poll(ctx, nil, forever, func() bool {
			return !slices.ContainsFunc(o.writeBacks(s), func(w *PageIO) bool { return slices.Contains(writes, w) })
		})
		n.Pages(o, s)
	}
}

// writeBacks returns the WRITEs of mapped pages in s that are not answered yet.
func (o *Inode) writeBacks(s Span) []*PageIO {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(o.pages.writes), func(w *PageIO) bool { return !w.mapped || !w.overlaps(s) })
}
