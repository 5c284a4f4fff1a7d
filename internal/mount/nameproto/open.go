package nameproto

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/internal/mount/lifecycle"
	"github.com/varvefs/varve/internal/mount/reconnect"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The master does not hear of most opens. A mount opens an inode under R, which the master revokes before it frees the
// inode, and the answer to that revocation says whether the inode is open. From then on the master holds the inode for the
// mount, until a Release.

// AwaitOpenable waits until lifecycle.Inode.Open may follow. status.Stale: the inode has no name and is closed here.
func (n *Inode) AwaitOpenable(ctx context.Context) error {
	err := n.awaitSettled(ctx)
	if err == nil && !n.Life().MayOpen() {
		return status.Errorf(status.Stale, "inode %d", n.Ino())
	}
	return err
}

// awaitSettled waits until the mount has R, and no request in flight says that the inode is closed.
func (n *Inode) awaitSettled(ctx context.Context) error {
	for {
		for n.Life().Closing() { // without a use of R, whose end would wake the other opens that wait here
			n.m.Host.SendAsync() // the removal of another of its names may be queued
			if err := n.Wait(ctx); err != nil {
				return err
			}
		}
		if !n.Caps().Shared() || n.Phase(inode.S) != caps.Lent { // R would end a shared W, which does as well
			if err := n.Enter(ctx, inode.R); err != nil {
				return err
			}
			n.Leave(inode.R)
		}
		if !n.Life().Closing() {
			return nil
		}
	}
}

// endClosing ends a lifecycle.Inode.BeginClosing, for which opens may wait.
func (n *Inode) endClosing() {
	n.Life().EndClosing()
	n.owner.Wake()
}

// HoldRemoved is AwaitOpenable for a caller that has found the inode by a name which it has lost since. The master then
// holds the inode as if it had been open here before. status.Stale: the master has freed it.
func (n *Inode) HoldRemoved(ctx context.Context) error {
	l := n.Life()
	switch err := n.awaitSettled(ctx); {
	case err != nil:
		return err
	case l.Trashed() && n.isDir(): // it was made in the trash
		return status.ReadOnly
	case !l.Unheld() && !l.Freed():
		return nil
	}
	l.BeginClosing() // so that no Release overtakes the request
	defer n.endClosing()
	m, ino := n.m, n.Ino()
	var reply wire.AttrReply
	return n.call(ctx, &wire.Hold{Ino: ino}, &reply, func(k fileproto.Call, err error) {
		if err != nil {
			return
		}
		m.installAttr(k, &reply.Attr, reply.Rights)
		m.with(ino, func(n *Inode) {
			if n.Life().Hold(); reply.Attr.Nlink == 0 {
				n.Life().HoldForKernel(m.Host.Now() + KernelHold)
			}
			n.ReleaseLater()
		})
	})
}

// Close ends a lifecycle.Inode.Open.
func (n *Inode) Close(late bool) {
	defer n.owner.Wake()
	l, host := n.Life(), n.m.Host
	if !l.Close(late) {
		return
	}
	n.EndSplit()
	n.LastClosed()
	if d := n.Data(); d != nil {
		if d.Closed(host.Now()); !l.Orphaned() && n.owner.Unflushed() {
			d.Push()
		}
	}
	if n.carryOut(l.LastClosed(n.unsent(), host.Kernel() != nil)); n.Caps().Shared() {
		n.ReleaseLater()
	}
}

// carryOut does what a transition asks for, except lifecycle.Ask.
func (n *Inode) carryOut(todo lifecycle.Action) {
	if todo&(lifecycle.Free|lifecycle.Forget) != 0 {
		n.Free()
	}
	if todo&lifecycle.Forget != 0 {
		n.owner.Forget()
		n.Life().Forgotten()
	}
	if todo&lifecycle.Release != 0 {
		n.ReleaseLater()
	}
}

// trashNeedsWrites reports whether the file has unsent writes, and goes to the trash with its last name. Any name may be
// that one, since the removals of the others may be in flight.
func (n *Inode) trashNeedsWrites() bool { return n.Attr().Trash > 0 && n.unsent() }

// movedToTrash follows the answer that the trash has taken the inode. held: the master holds it for this mount.
func (n *Inode) movedToTrash(held bool) {
	n.m.hasTrash.Store(true)
	n.Attr().Flags |= inode.Trashed
	d := n.Data()
	todo := n.Life().MovedToTrash(held, d != nil && d.Spare())
	if todo == lifecycle.Release && d != nil {
		d.Push()
	}
	n.carryOut(todo)
}

// KernelHold is for how many ns a removed file stays held, if the kernel may merely have it cached under a name that
// another mount has taken from it.
const KernelHold = 60e9

// kernelUntil is when the hold of an orphan for the kernel ends; 0: there is no kernel. A directory has only one name, so
// the kernel is sure about it.
func (n *Inode) kernelUntil() int64 {
	switch {
	case n.m.Host.Kernel() == nil:
		return 0
	case n.isDir():
		return math.MaxInt64
	}
	return n.m.Host.Now() + KernelHold
}

// kernelMayUse reports whether the master shall hold a closed inode that is about to become an orphan. The kernel can tell
// only afterwards whether a program refers to it.
func (n *Inode) kernelMayUse() bool {
	if n.m.Host.Kernel() == nil || n.Life().Trashed() {
		return false
	}
	links := n.Attr().Nlink
	last, trashed := !n.Known() || links <= 1 || n.Life().MayBecomeUnheld(links-1), n.Attr().Trash > 0 && n.m.hasTrash.Load()
	return n.isDir() || last && !trashed
}

// kernelUses asks the kernel whether a closed orphan has to stay held. It releases the lock meanwhile.
func (n *Inode) kernelUses() bool {
	k, l := n.m.Host.Kernel(), n.Life()
	if k == nil || !l.HeldForKernel() || l.Opens() > 0 || l.Freed() || l.Trashed() {
		return false
	}
	n.owner.Unlock()
	uses, sure := k.Uses(n.Ino())
	n.owner.Lock()
	return l.KernelUses(uses, sure, n.m.Host.Now())
}

// ReleaseLater notes the inode for the next Mount.Release.
func (n *Inode) ReleaseLater() {
	m := n.m
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed == nil {
		m.closed = map[inode.Ino]struct{}{}
	}
	m.closed[n.Ino()] = struct{}{}
}

// Release tells the master which inodes are no longer open here. The Host calls it at intervals. ending: the mount is
// about to end, so the kernel's references do not count.
func (m *Mount) Release(ending bool) (err error) {
	m.mu.Lock()
	closed := m.closed
	m.closed = nil
	m.mu.Unlock()
	var list []*Inode
	var held []wire.Held
	for _, ino := range slices.Sorted(maps.Keys(closed)) {
		m.with(ino, func(n *Inode) {
			if l := n.Life(); (ending || !n.kernelUses()) && !n.Async.Any() && l.BeginRelease(n.unsent()) {
				n.owner.Pin()
				list, held = append(list, n), append(held, wire.Held{Ino: ino, Rights: n.Caps().Held() & inode.S, Open: true})
			} else if l.Opens() == 0 {
				n.ReleaseLater()
			}
		})
	}
	defer unpin(list)
	for part := range slices.Chunk(held, reconnect.MaxHeld) {
		err = cmp.Or(err, m.Host.Call(context.Background(), &wire.Release{Rights: part}, &wire.Empty{}, nil))
	}
	for _, n := range list {
		n.locked(n.endRelease)
	}
	return err
}

// endRelease follows the answer to a Release. If an orphan with unsent writes still exists, another mount has it open, and
// they are sent as those of any closed file.
func (n *Inode) endRelease() {
	m, todo := n.m, n.Life().EndRelease(n.unsent())
	n.owner.Wake()
	if n.carryOut(todo); todo != lifecycle.Ask {
		return
	}
	var reply wire.AttrReply
	err := n.call(m.Life, &wire.GetAttr{Ino: n.Ino()}, &reply, func(k fileproto.Call, err error) {
		if err == nil {
			m.installAttr(k, &reply.Attr, reply.Rights)
		}
	})
	if fileproto.Gone(err) {
		n.Free()
	} else {
		n.Life().Exists()
	}
}
