package cache

import (
	"sync/atomic"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/fuse/internal/notify"
	"github.com/varvefs/varve/fuse/internal/self"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/inode"
)

// Evict begins to make the kernel drop a dentry, and all that are not in use below it.
func (n *Invalidator) Evict(at state.EntryName) notify.Notice {
	return notify.NewNotice(func(by *notify.Sender) {
		_ = n.send(by, notify.EncodeEntry(n.nodes.Node(at.Dir), at.Name, 0))
	})
}

// Forgotten reports whether the kernel has no inode of that number.
func (n *Invalidator) Forgotten(ino inode.Ino) bool {
	return n.send(new(notify.Sender), notify.EncodeInode(n.nodes.Node(ino), -1, notify.WholeFile)) != nil
}

// Uses reports whether the kernel keeps an inode after it was told to drop the dentries that are not in use. It is not
// sure if the kernel cannot do that.
func (n *Invalidator) Uses(ino inode.Ino) (uses, sure bool) {
	if n.ch.Load() == nil { // a successor has not mounted yet
		return true, true
	}
	if n.Forgotten(ino) {
		return false, true
	}
	var refused atomic.Bool
	pruned := notify.NewNotice(func(by *notify.Sender) {
		refused.Store(n.send(by, notify.EncodePrune(n.nodes.Node(ino))) != nil)
	}).Await(nearPatience)
	return !pruned || !n.Forgotten(ino), !refused.Load()
}

// RevalidateRoot makes the kernel ask for the root's attributes, as an OwnCall.
func (n *Invalidator) RevalidateRoot(asker *gofuse.InHeader) {
	n.onThread(&OwnCall{Ino: n.nodes.Root(), Asker: *asker, o: new(Inode)}, func(_, _ uint32) {
		if root, err := n.Inodes.Host.Open(gofuse.FUSE_ROOT_ID, false); err == nil {
			_ = root.GetAttr()
			root.Close()
		}
	})
}

// CacheOwnDir has the kernel cache self.DirNode, if the mount needs it.
func (n *Invalidator) CacheOwnDir() {
	if n.Inodes.Host.OpensHandles() {
		return
	}
	n.onThread(&OwnCall{o: new(Inode)}, func(_, _ uint32) {
		if dir, err := n.Inodes.Host.Open(self.DirNode, true); err == nil {
			dir.Close()
		}
	})
}

// Probe finds out whether the kernel has a dentry, by expiring it. The answer is ENOENT if there is none. Linux takes
// the directory's lock first, or in later versions only for a dentry that it has found.
type Probe struct {
	n     *Invalidator
	at    state.EntryName
	sent  notify.Notice
	found atomic.Bool
}

// noName is expired to see whether that waits for a directory's lock.
const noName = ".varve-probe"

// Probe begins one. A kernel that cannot expire a name without dropping it is asked only for its lock.
func (n *Invalidator) Probe(at state.EntryName) *Probe {
	if n.Dirs.Timed.Load() {
		at.Name = noName
	}
	p := &Probe{n: n, at: at}
	p.sent = notify.NewNotice(func(by *notify.Sender) {
		p.found.Store(n.send(by, notify.EncodeEntry(n.nodes.Node(at.Dir), at.Name, notify.ExpireOnly)) == nil)
	})
	return p
}

// Revalidates is for a LOOKUP of the name that is in work. It reports whether that surely is about a dentry that the
// kernel has: for a new one it holds the directory's lock.
func (p *Probe) Revalidates() bool {
	if p.at.Name == noName {
		return p.sent.Await(heldPatience)
	}
	return p.finds()
}

// finds reports whether the probe surely meets a dentry.
func (p *Probe) finds() bool {
	if !p.sent.Await(heldPatience) {
		lockless := p.n.Probe(state.EntryName{Dir: p.at.Dir, Name: noName}).sent.Await(heldPatience)
		if !p.sent.Await(heldPatience) {
			return lockless
		}
	}
	return p.found.Load()
}

// Exists reports whether the kernel has surely made the dentry, after that LOOKUP has been answered.
func (p *Probe) Exists() bool {
	return p.at.Name != noName && (p.finds() || p.n.Probe(p.at).finds())
}
