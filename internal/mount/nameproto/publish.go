package nameproto

import (
	"context"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A name does not overtake its bytes: a rename or link reaches the changelog when what was written to the file before
// the call is durable. An async operation waits for that in the queue (meta.Op.Unsynced). Any other waits until the data
// is durable, and travels with the file's Commit: the master logs it only if that succeeds (wire.Link.After).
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
	if !n.unpublishable() {
		return nil
	}
	return n.owner.Fsync(ctx)
}

// unpublishable reports whether a new name of the file has to wait for something. Its first name waits for all changes.
func (n *Inode) unpublishable() bool {
	return n.owner.Dirty() || (n.nameless || n.Life().Orphaned()) && (n.Async.Any() || n.undelivered())
}

// publication is the inode to which a rename or link is about to give a new name. No method is called with its lock.
type publication struct {
	n        *Inode // pinned; nil: the inode is not known, and has nothing to wait for
	link     bool
	replaces bool // another inode has the name, or may

	uncommitted bool   // prepare has left the Commit to ask
	failures    uint64 // of the file, before prepare has looked for lost writes
}

// sync waits until the published writes are durable.
func (p *publication) sync(ctx context.Context) error {
	if p.n == nil {
		return nil
	}
	if err := p.n.syncPublished(ctx); err != nil {
		return err
	}
	return p.lostWrites(ctx)
}

func (p *publication) lostWrites(ctx context.Context) error {
	if !p.link && !p.replaces {
		return nil
	}
	return p.n.owner.LostWrites(ctx, p.link)
}

// prepare is sync before ask. It leaves out the Commit of a file, if the master can take that together with the change.
func (p *publication) prepare(ctx context.Context) (err error) {
	n := p.n
	if n == nil || !n.m.Host.Features().Has(wire.Release7) || !n.holds(func() bool { return n.Attr().Kind == inode.File && n.unsent() }) {
		return p.sync(ctx)
	}
	p.uncommitted = true
	n.locked(func() {
		if _, p.failures = n.Data().Failure(); n.unpublishable() {
			err = n.SyncData(ctx)
		}
	})
	if err != nil {
		return err
	}
	return p.lostWrites(ctx)
}

// ask is Mount.Ask for the change that makes the name, with the Commit that prepare has left out. after is the field of
// the request that names the Commit. A closed file returns W with it, which saves its next reader a revocation.
func (p *publication) ask(ctx context.Context, m *Mount, c *Change, after *uint64) error {
	if !p.uncommitted {
		return m.Ask(ctx, c)
	}
	c.Waits = true
	if err := m.Host.AwaitTurn(ctx, c); err != nil { // first, since earlier changes may need the claim of the file
		return err
	}
	commit := p.compose()
	if commit == nil {
		if err := p.sync(ctx); err != nil {
			return err
		}
		return m.Host.Call(ctx, c.Req, c.Reply, m.installer(c))
	}
	err := m.Host.CallAfter(ctx, commit, after, c.Req, c.Reply, m.installer(c))
	if m.Abandon(commit); status.CodeOf(err) != status.Again {
		return err
	}
	if err := p.sync(ctx); err != nil {
		return err
	}
	*after = 0
	return m.Ask(ctx, c)
}

// compose returns the Commit that is all that the name has to wait for, or nil.
func (p *publication) compose() *fileproto.Commit {
	n := p.n
	n.owner.Lock()
	defer n.owner.Unlock()
	if _, failures := n.Data().Failure(); failures != p.failures || !n.unpublishable() && !n.Closed() {
		return nil
	}
	return n.ComposeAll()
}

// publicationOf finds the inode that has a name in the directory, for a rename. The caller ends the result. The lock is not
// held.
func (n *Inode) publicationOf(ctx context.Context, name string, replaces bool) (publication, error) {
	host := n.m.Host
	file, known := n.Named(name)
	if !known && host.MayBeUnsafe(replaces) {
		ino, err := host.Find(ctx, n.Ino(), name)
		if err != nil {
			return publication{}, err
		}
		file = host.Pin(ino)
	}
	return publication{n: file, replaces: replaces}, nil
}

func (p *publication) end() {
	if p.n != nil {
		p.n.owner.Unpin()
	}
}

// syncName is publication.sync for the inode that has a name in the directory. The lock is not held.
func (n *Inode) syncName(ctx context.Context, name string, replaces bool) error {
	p, err := n.publicationOf(ctx, name, replaces)
	if err != nil {
		return err
	}
	defer p.end()
	return p.sync(ctx)
}

// syncSource precedes a rename, and waits for the file's writes, unless the rename may be deferred: it replaces nothing,
// and its caller does not wait for the master anyway.
func (r *renaming) syncSource(ctx context.Context, waits bool) (err error) {
	req := r.req
	replaces := req.Flags&wire.RenameNoReplace == 0 && !r.to.holds(func() bool { return r.to.owner.Dir().Means(req.NewName, 0) })
	if !replaces && !waits {
		return nil
	}
	r.synced = true
	if req.Flags&wire.RenameExchange != 0 {
		if err := r.to.syncName(ctx, req.NewName, replaces); err != nil {
			return err
		}
	}
	if r.source, err = r.from.publicationOf(ctx, req.Name, replaces); err != nil || r.source.n == nil {
		return err
	}
	if !waits {
		return r.source.sync(ctx)
	}
	req.Moved = r.source.n.Ino()
	return r.source.prepare(ctx)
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
