package nameproto

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/wire"
)

// Mount is what the inodes of one mount have in common.
type Mount struct {
	fileproto.Mount
	Host Host // the same as that of fileproto.Mount

	// removals is read-locked by each call that may take the last name of a file. An async link, which the master would
	// then refuse, only tries to lock it.
	removals sync.RWMutex
	hasTrash atomic.Bool // a removal has gone to the trash, so the master has one

	// Removed sums up the sizes of the inodes from which calls have set out to take a name, each as at least MinRemoved.
	Removed atomic.Uint64

	mu     sync.Mutex
	closed map[inode.Ino]struct{} // for the next Release
}

// Inode runs the protocol of one inode.
type Inode struct {
	fileproto.Inode
	m     *Mount
	owner Owner

	linking  atomic.Int32 // calls of Link for the inode that are under way
	untimed  bool         // the master has stamped a logged operation by its own clock; see correctTimes
	nameless bool         // this process has made the file without a name, and has given it none

	// Changed is when an async operation has last changed the inode, in monotonic nanoseconds.
	Changed int64
}

// Init prepares a zero Inode, which must not be copied afterwards.
func (n *Inode) Init(m *Mount, owner Owner, ino inode.Ino, s fileproto.State) {
	n.m, n.owner = m, owner
	n.Inode.Init(&m.Mount, owner, ino, s)
}

// endAsync ends what Async.Begin has counted.
func (n *Inode) endAsync(sets bool) {
	n.Async.End(sets)
	n.correctTimes()
	n.owner.Wake()
}

// can reports whether capability r may be used now, and notes the use.
func (n *Inode) can(r inode.Rights) bool {
	n.owner.Relied()
	return n.Can(r)
}

// current reports whether the inode exists, and its attributes are backed by capability r.
func (n *Inode) current(r inode.Rights) bool { return n.can(r) && n.Known() && !n.Life().Freed() }

// guarded reports whether a flag such as immutable leaves changes of the inode to the master.
func (n *Inode) guarded() bool { return n.Attr().Extra&inode.Guards != 0 }

func (n *Inode) isDir() bool { return n.Attr().Kind == inode.Dir }

// unsent reports whether the file has writes, attributes or leases that a Commit has yet to settle.
func (n *Inode) unsent() bool { return n.Data() != nil && n.Data().Pending() }

// locked runs f under the inode's lock, which is not held.
func (n *Inode) locked(f func()) {
	n.owner.Lock()
	defer n.owner.Unlock()
	f()
}

// holds is locked for a condition.
func (n *Inode) holds(f func() bool) bool {
	n.owner.Lock()
	defer n.owner.Unlock()
	return f()
}

// with runs f under the lock of the inode that has a number.
func (m *Mount) with(ino inode.Ino, f func(*Inode)) {
	n := m.Host.Pin(ino)
	defer n.owner.Unpin()
	n.locked(func() { f(n) })
}

// call is Host.Call without the lock.
func (n *Inode) call(ctx context.Context, req, reply wire.Message, install func(fileproto.Call, error)) error {
	n.owner.Unlock()
	defer n.owner.Lock()
	return n.m.Host.Call(ctx, req, reply, install)
}

// installAttr takes the attributes and capabilities of a reply.
func (m *Mount) installAttr(k fileproto.Call, a *inode.Attr, rights inode.Rights) {
	m.with(a.Ino, func(n *Inode) {
		n.Grant(k.Num(), rights, 0)
		n.owner.Seen(a)
	})
}

// Named returns the inode that a name in the directory is known to have, pinned. It returns nil if the name is known to be
// free, or is not known. The lock is not held.
func (n *Inode) Named(name string) (found *Inode, known bool) {
	var ino inode.Ino
	n.locked(func() { ino, known = n.owner.Dir().Lookup(name) })
	if !known || ino == 0 {
		return nil, known
	}
	return n.m.Host.Pin(ino), true
}

// LockName waits until no other call changes a name in the directory. The inode's lock is not held.
func (n *Inode) LockName(ctx context.Context, name string) error {
	n.owner.Lock()
	defer n.owner.Unlock()
	for !n.owner.Dir().TryLock(name) {
		if err := n.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// UnlockName ends a LockName.
func (n *Inode) UnlockName(name string) {
	n.locked(func() {
		n.owner.Dir().Unlock(name)
		n.owner.Wake()
	})
}

// lockNames locks both names of a rename, in an order that is the same for all renames.
func lockNames(ctx context.Context, p *Inode, name string, q *Inode, other string) (unlock func(), err error) {
	order := cmp.Or(cmp.Compare(p.Ino(), q.Ino()), cmp.Compare(name, other))
	if order > 0 {
		p, name, q, other = q, other, p, name
	}
	if err := p.LockName(ctx, name); err != nil {
		return nil, err
	}
	if order == 0 {
		return func() { p.UnlockName(name) }, nil
	}
	if err := q.LockName(ctx, other); err != nil {
		p.UnlockName(name)
		return nil, err
	}
	return func() { q.UnlockName(other); p.UnlockName(name) }, nil
}
