package cache

import (
	"context"
	"slices"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/fuse/internal/isize"
	"github.com/varvefs/varve/fuse/internal/notify"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// This file takes the steps that package isize asks for.

func attrOf(a *inode.Attr) isize.Attr {
	return isize.Attr{Size: int64(a.Size), Access: isize.Access{Mode: a.Mode & 0o7777, UID: a.Uid, GID: a.Gid}}
}

// Size returns a copy of what is known of the kernel's size.
func (o *Inode) Size() *isize.State {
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
	if q.access = a.Access; o == nil {
		return true, nil
	}
	if o != q.o { // it was opened meanwhile
		*q = o.question(q.kind, q.Asker)
		return false, nil
	}
	if q.needless != nil && q.needless() {
		return false, status.Interrupted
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
			_, err = n.revalidateFor(ctx, q)
		case isize.Wait:
			err = q.awaitCleared(ctx)
		case isize.Drop:
			low, _ := o.Size().Bounds()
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
	return q.o.pollUntil(ctx, nil, func() bool { return !q.o.Overdue() })
}

// awaitCleared is isize.Wait. After it has cleared its page a Revalidate writes the dirty ones, and for that it waits
// until a truncation is over.
func (q *Question) awaitCleared(ctx context.Context) error {
	begin, truncates := q.o.host.Now(), (q.kind == isize.Truncate || q.kind == isize.Locked) && q.o.MayBeMapped()
	return q.o.pollUntil(ctx, nil, func() bool {
		q.o.mu.Lock()
		defer q.o.mu.Unlock()
		return !q.o.size.Clearing() || truncates && q.o.since(begin) > Patience && len(q.o.pages.held()) == 0
	})
}

// nextStep returns the next step for q. If that is Raise, it has taken it.
func (n *Invalidator) nextStep(ctx context.Context, q *Question, a isize.Attr) isize.Step {
	o := q.o
	o.lockBetweenRaises(ctx)
	defer o.mu.Unlock()
	if o.handles.all == 0 {
		return isize.Answer
	}
	step := o.size.Attrs(&q.size, a)
	if step != isize.Raise {
		return step
	}
	o.raising = make(chan struct{})
	o.mu.Unlock()
	caller.Waits(ctx)
	o.host.Await(o.host.Go(func(by *notify.Sender) {
		if err := notify.WithSize(n.nodes.Node(o.ino), uint64(a.Size), func(b []byte) { _ = n.send(by, b) }); err != nil {
			n.log.Warn("a read may end at an earlier size of its file", "inode", o.ino, "err", err)
		}
	}), heldPatience) // the kernel sets the size before it waits for the last page
	o.mu.Lock()
	o.size.Raised(&q.size, a.Size)
	close(o.raising)
	o.raising = nil
	return step
}

// lockBetweenRaises locks mu when no Raise is under way.
func (o *Inode) lockBetweenRaises(ctx context.Context) {
	for o.mu.Lock(); o.raising != nil; o.mu.Lock() {
		raising := o.raising
		o.mu.Unlock()
		caller.Waits(ctx)
		o.host.Sleep(forever, raising)
	}
}

// withoutRaise calls do with mu held, while no Raise is under way.
func (o *Inode) withoutRaise(do func()) {
	o.lockBetweenRaises(context.Background())
	defer o.mu.Unlock()
	do()
}

func (q *Question) commit(a isize.Attr) (ok bool) {
	q.o.withoutRaise(func() { ok = q.o.size.Commit(&q.size, a) == isize.Answer })
	return ok
}

// ForgetSize notes that the kernel may have any size and mode.
func (o *Inode) ForgetSize() { o.withoutRaise(o.size.Forget) }

// Pass is isize.State.Pass, if free finds the inode's lock free.
func (o *Inode) Pass(free func() bool, sure bool) (passed bool) {
	before := o.Size()
	if passed = free(); passed {
		o.withoutRaise(func() { o.size.Pass(before, sure) })
	}
	return passed
}

// MayHoldMore says whether pages may have bytes past the kernel's size. The inode is nil if it is not open.
func (o *Inode) MayHoldMore() bool { return o != nil && o.PageCached() && o.Size().Disturbed() }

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
			io.open.poll(ctx, nil, nearPatience, func() bool { return !io.open.Size().Clearing() })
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
	if c.Async {
		defer n.outdateAttrs(o)
	}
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

// outdateAttrs makes the kernel forget the attributes that it has got since an asynchronous write was submitted.
func (n *Invalidator) outdateAttrs(o *Inode) {
	if begun, needed := o.recallAttrs(); needed {
		n.Overtake(o.ino)
		o.forgot(begun, false)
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
		o.poll(ctx, nil, forever, func() bool {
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
