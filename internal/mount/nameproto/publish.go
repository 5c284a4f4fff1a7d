package nameproto

import (
	"context"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/wire"
)

// A name does not overtake its bytes: a rename or link reaches the changelog when what was written to the file before
// the call is durable. An async operation waits for that in the queue (meta.Op.Unsynced).
//
// The caller of a rename that replaces a name waits itself. The intent log has names and no bytes, so after a crash of
// the process its replay would put an empty file in the place of a whole one.

// published returns the unsynced writes that a new name of the inode would show. For a directory those are the writes of
// all closed files, since the mount does not know where a file lies. The lock is not held.
func (n *Inode) published(kind inode.Kind) []Unsynced {
	if kind != inode.Dir {
		return unsyncedOf([]*Inode{n}, func(n *Inode) bool { return n.owner.Dirty() })
	}
	return n.m.unsynced(func(n *Inode) bool {
		return n.owner.Dirty() && !n.Life().Orphaned() && (n.Life().Opens() == 0 || !n.owner.Unflushed())
	})
}

// kind is 0 if the mount knows only a name of the inode. The lock is not held.
func (n *Inode) kind() (kind inode.Kind) {
	n.locked(func() { kind = n.Attr().Kind })
	return kind
}

// syncPublished waits until the published writes are durable. The lock is not held.
func (n *Inode) syncPublished(ctx context.Context) error {
	m, kind := n.m, n.kind()
	if kind == 0 && m.Host.MayBeUnsafe(false) {
		var reply wire.AttrReply
		err := m.Host.Call(ctx, &wire.GetAttr{Ino: n.Ino()}, &reply, func(k fileproto.Call, err error) {
			if err == nil {
				m.installAttr(k, &reply.Attr, reply.Rights)
			}
		})
		if kind = inode.Dir; err == nil { // a directory covers more
			kind = reply.Attr.Kind
		}
	}
	if kind == inode.Dir {
		return m.Host.SyncWrites(ctx, n.published(kind))
	}
	n.owner.Lock()
	defer n.owner.Unlock()
	if !n.owner.Dirty() {
		return nil
	}
	return n.owner.Fsync(ctx)
}

// syncName is syncPublished for the inode that has a name in the directory. If that inode replaces another one, lost writes
// fail the call. The lock is not held.
func (n *Inode) syncName(ctx context.Context, name string, replaces bool) error {
	host := n.m.Host
	file, known := n.Named(name)
	if !known && host.MayBeUnsafe(replaces) {
		ino, err := host.Find(ctx, n.Ino(), name)
		if err != nil {
			return err
		}
		file = host.Pin(ino)
	}
	if file == nil {
		return nil
	}
	defer file.owner.Unpin()
	if err := file.syncPublished(ctx); err != nil || !replaces {
		return err
	}
	return file.owner.LostWrites(ctx, false)
}

// syncReplacement precedes a rename, and waits for the file's writes unless the new name is known to be free.
func (r *renaming) syncReplacement(ctx context.Context) error {
	req := r.req
	if req.Flags&wire.RenameNoReplace != 0 || r.to.holds(func() bool { return r.to.owner.Dir().Means(req.NewName, 0) }) {
		return nil
	}
	r.synced = true
	err := r.from.syncName(ctx, req.Name, true)
	if err == nil && req.Flags&wire.RenameExchange != 0 {
		err = r.to.syncName(ctx, req.NewName, true)
	}
	return err
}

// A deferred operation holds up later ones, and revocations of its directories. These bound what it may wait for.
const (
	deferredFiles = 256
	DeferredBytes = 8 << 20
)

// deferFor has an async operation wait in the queue for the writes that a new name of n shows. It reports false if those
// may take long, so that the caller has to wait for them.
func (c *Change) deferFor(n *Inode) bool {
	writes := n.published(n.kind())
	if len(writes) > 0 && !n.m.deferrable(writes) {
		return false
	}
	c.writes, c.Unsynced = writes, len(writes) > 0
	return true
}

// CommitDeferred is CommitWrites for the writes of deferred operations. It fails only when the mount ends.
func (m *Mount) CommitDeferred(changes []*Change) error {
	var writes []Unsynced
	for _, c := range changes {
		writes = append(writes, c.writes...)
	}
	return m.CommitWrites(m.Life, writes)
}

// deferrable reports whether writes are few, and nothing is known to hold them up.
func (m *Mount) deferrable(writes []Unsynced) bool {
	ok := len(writes) <= deferredFiles && !m.Host.Congested()
	var total uint64
	for i := 0; ok && i < len(writes); i++ {
		m.with(writes[i].Ino, func(n *Inode) {
			if n.owner.Dirty() {
				bytes, healthy := n.Data().Outstanding(n.Attr().Size)
				total += bytes
				ok = healthy && total <= DeferredBytes
			}
		})
	}
	return ok
}
