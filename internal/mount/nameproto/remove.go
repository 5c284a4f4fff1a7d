package nameproto

import (
	"context"

	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/wire"
)

// Remove removes the name of req from a directory. If it has waited for the master, it returns the inode that had the name.
func (m *Mount) Remove(ctx context.Context, dir *Inode, req *wire.Remove) (inode.Ino, error) {
	if err := dir.LockName(ctx, req.Name); err != nil {
		return 0, err
	}
	defer dir.UnlockName(req.Name)
	m.removals.RLock()
	defer m.removals.RUnlock()
	if dir.claimDir(ctx, req.Name); !req.Dir {
		dir.claimLinked(ctx, req.Name)
	}
	reply := &wire.RemoveReply{}
	c := &Change{Op: meta.Op{
		Req: req, Reply: reply, Names: []meta.Name{{Dir: dir.Ino(), Name: req.Name}}, Inodes: []inode.Ino{dir.Ino()}, Slow: true,
	}}
	v := c.victimOf(dir, req.Name)
	if req.Want = m.Host.WantsW(); v.n != nil {
		req.Ino, req.Open = v.n.Ino(), v.open
	}
	if req.Dir {
		c.Quiet = req.Ino
	}
	c.Install = func(k fileproto.Call, err error) {
		m.installVictim(c, v, &reply.Attr, reply.Orphan, err)
		dir.takeAnswer(k, c, answer{reply.DirRights, &reply.Parent, dircache.Entry{Name: req.Name}}, err)
	}
	if m.queueRemove(c, dir, v, req) {
		m.Host.Persist(ctx)
		return 0, nil
	}
	defer v.end()
	if err := m.Ask(ctx, c); err != nil {
		return 0, err
	}
	return reply.Attr.Ino, nil
}

// queueRemove makes a removal async; false: it cannot be, and nothing has happened.
func (m *Mount) queueRemove(c *Change, dir *Inode, v victim, req *wire.Remove) bool {
	if v.n == nil || !m.Host.Ready(false) {
		return false
	}
	linked := !v.begin(req.Dir)
	if linked && (req.Dir || m.Host.Concerns(c.Names[0]) || !v.beginLinked()) {
		return false
	}
	v.n.owner.Pin() // the answer may come at once, and takes the victim's pin
	defer v.n.owner.Unpin()
	queued := dir.holds(func() bool {
		if !dir.Changeable() || !dir.owner.Dir().Means(req.Name, v.n.Ino()) {
			return false
		}
		if linked {
			c.Free, c.Made = true, v.n.Ino()
		}
		subdirs := 0
		if req.Dir {
			subdirs = -1
		}
		req.Time = m.Host.Wall()
		dir.queueName(req.Name, 0, req.Time, -1, subdirs)
		m.Host.Add(c)
		return true
	})
	v.n.locked(func() {
		if queued {
			v.n.dropLink(req.Time)
		} else {
			v.n.endAsync(linked)
		}
	})
	return queued
}

// victim is the inode from which a removal or a rename takes a name, as far as the mount knows it.
type victim struct {
	n     *Inode // pinned until end; nil: the name is free, or not known
	open  bool   // the request tells the master that the inode is open here
	names uint32 // that the inode is known to have in the directory
}

// MinRemoved is what a small file or a directory counts in Mount.Removed: it frees an inode.
const MinRemoved = 64 << 10

// victimOf finds the inode from which the change takes a name. If that is closed, opens wait until victim.end.
func (c *Change) victimOf(dir *Inode, name string) (v victim) {
	n, known := dir.Named(name)
	if n == nil {
		c.Unknown = c.Unknown || !known
		return v
	}
	v = victim{n: n, names: dir.namesOf(n.Ino(), name)}
	n.locked(func() {
		c.Inodes, c.Discards = append(c.Inodes, n.Ino()), n.Attr().Trash > 0
		n.m.Removed.Add(max(n.Attr().Size, MinRemoved))
		v.open = n.Life().BeginUnlink(n.kernelMayUse() || n.trashNeedsWrites())
	})
	return v
}

// end follows the master's answer to the change, or its failure.
func (v victim) end() {
	if v.n == nil {
		return
	}
	v.n.locked(func() {
		if l := v.n.Life(); !v.open {
			v.n.endClosing()
		} else if l.InUse() && l.Opens() == 0 { // also if the change has failed, or has met another inode
			v.n.ReleaseLater()
		}
	})
	v.n.owner.Unpin()
}

// namesOf counts the names that an inode is known to have in the directory: the given one, and the last link made there.
// Programs like git put each new file in its place by a link, and remove its first name. The lock is not held.
func (n *Inode) namesOf(ino inode.Ino, name string) uint32 {
	n.owner.Lock()
	defer n.owner.Unlock()
	d := n.owner.Dir()
	if linked, _ := d.Lookup(d.lastLink); linked == ino && d.lastLink != name {
		return 2
	}
	return 1
}

// begin is Async.Begin for a victim that has names only in this directory; false: the change cannot be async.
func (v victim) begin(dir bool) bool {
	v.n.owner.Lock()
	defer v.n.owner.Unlock()
	ok := v.n.Removable(dir) && !v.n.namedElsewhere(v.names)
	if ok {
		v.n.Async.Begin(false)
	}
	return ok
}

// beginLinked is begin for a file with names elsewhere, under W on it. A revocation of W waits for the change. So the
// change must be meta.Op.Free: the master has nothing to revoke, and no earlier change of the name may be unanswered.
func (v victim) beginLinked() bool {
	n := v.n
	n.owner.Lock()
	defer n.owner.Unlock()
	if !n.Removable(false) || !n.Queueable() {
		return false
	}
	if n.m.Host.Confined() && (v.open || n.Data() != nil && n.Data().Undelivered()) {
		return false // the other names may be outside the root: then the master has to get what was written first
	}
	n.Async.Begin(true)
	return true
}

// Removable reports whether an async unlink, or with dir an rmdir, may take a name from the inode.
func (n *Inode) Removable(dir bool) bool {
	a := n.Attr()
	if !n.current(inode.R) || n.Life().Orphaned() || n.guarded() || n.isDir() != dir || a.Flags&inode.SnapRoot != 0 {
		return false
	}
	return !dir || n.can(inode.W) && a.Size == 0 && n.Life().Opens() == 0 && !n.owner.Dir().Locked()
}

// namedElsewhere reports whether the inode has more names than those here in one directory. Other mounts can then reach it
// without revoking W on that directory.
func (n *Inode) namedElsewhere(here uint32) bool { return !n.isDir() && n.Attr().Nlink > here }

// dropLink shows that an async operation has taken a name from the inode.
func (n *Inode) dropLink(now int64) {
	if !n.Async.Any() || n.Life().Freed() {
		return // the answer is here already
	}
	a := n.Attr()
	if a.Ctime = now; a.Nlink > 1 && !n.isDir() {
		a.Nlink--
		return
	}
	a.Nlink = 0
	n.Life().Unlink(n.kernelUntil())
}

// installVictim takes what the answer to a change says of the inode that has lost a name: its attributes, and whether the
// master holds it for this mount.
func (m *Mount) installVictim(c *Change, v victim, a *inode.Attr, held bool, err error) {
	if v.n != nil && !c.Waits {
		defer v.end()
		defer v.n.locked(v.n.endClosing)
		v.n.locked(func() {
			v.n.Life().BeginClosing() // no Release may leave before the state says whether the trash has the file
			if v.n.endAsync(c.Free); err != nil {
				v.n.SetKnown(false)
				v.n.Life().UnlinkRefused()
			}
		})
	}
	if err != nil || a.Ino == 0 {
		return
	}
	m.with(a.Ino, func(n *Inode) {
		switch n.Learn(a); {
		case a.Nlink > 0 && a.Kind != inode.Dir:
		case a.Flags&inode.Trashed != 0:
			n.movedToTrash(held)
		default:
			n.carryOut(n.Life().Unlinked(held, n.unsent(), n.kernelUntil()))
		}
	})
}
