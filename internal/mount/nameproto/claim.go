package nameproto

import (
	"context"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/wire"
)

// Asking for W costs a round trip, while a change that is not async waits until the master has synced its changelog. So a
// mount asks for W first, if W is all that an async operation lacks.

// claimDir asks for W on a directory in which a known name is about to change. If W does not come, the mount does not ask
// again: W comes with the answer to a change as soon as other mounts have left the directory. The lock is not held.
func (n *Inode) claimDir(ctx context.Context, name string) {
	if name == "" || !n.m.Host.Ready(false) {
		return
	}
	n.owner.Lock()
	defer n.owner.Unlock()
	if !n.Claimable() {
		return
	}
	if _, known := n.owner.Dir().Lookup(name); known {
		n.owner.Dir().Denied = !n.AskDirW(ctx, false)
	}
}

// Claimable reports whether the inode is a directory that lacks only W for async operations.
func (n *Inode) Claimable() bool {
	if !n.owner.Presence().Dir || n.can(inode.W) || !n.current(inode.R|inode.D) || n.Life().Orphaned() {
		return false
	}
	return !n.Caps().Revoking(caps.All) && !n.owner.Dir().Denied
}

// AskDirW asks for W on a directory, and reports whether it has come. ifFree is wire.Acquire.IfFree.
func (n *Inode) AskDirW(ctx context.Context, ifFree bool) bool {
	if n.AwaitMade(ctx) != nil {
		return false
	}
	var reply wire.AttrReply
	req := &wire.Acquire{Ino: n.Ino(), Rights: inode.R | inode.D | inode.W, IfFree: ifFree}
	_ = n.call(ctx, req, &reply, func(k fileproto.Call, err error) { // an error recurs with the change
		if err == nil {
			n.locked(func() {
				n.Grant(k.Num(), reply.Rights, inode.W)
				n.Learn(&reply.Attr)
			})
		}
	})
	return n.can(inode.W)
}

// claimLinked asks for W on a file that is about to lose a name in the directory and has names elsewhere. Other mounts see
// its link count under those, so the removal is async only under W on the file. The lock is not held.
func (n *Inode) claimLinked(ctx context.Context, name string) {
	file, _ := n.Named(name)
	if file == nil {
		return
	}
	defer file.owner.Unpin()
	useful := file.holds(func() bool {
		if !file.Known() || !file.namedElsewhere(1) {
			return false
		}
		file.owner.UnlinksOne()
		phase := file.Phase(inode.W)
		return file.Removable(false) && !file.Async.Making && (phase == caps.Absent || phase == caps.Asked)
	})
	if !useful || !n.holds(n.Changeable) || !n.m.Host.Ready(false) {
		return
	}
	here := n.namesOf(file.Ino(), name)
	file.owner.Lock()
	defer file.owner.Unlock()
	if !file.namedElsewhere(here) {
		return
	}
	if file.AwaitAsked(ctx); file.Phase(inode.W) != caps.Absent {
		return
	}
	if got, _ := file.Acquire(ctx, inode.W); got { // an error recurs with the removal
		file.owner.Watch()
		file.Leave(inode.W)
	}
}

// AwaitAsked waits for the answer to a request for W, if one is in flight.
func (n *Inode) AwaitAsked(ctx context.Context) {
	for n.Caps().Asking(inode.W) && n.Wait(ctx) == nil {
	}
}
