package nameproto

import (
	"context"
	"errors"
	"time"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Change is a change of names or attributes on its way to the master.
type Change struct {
	meta.Op
	Install func(fileproto.Call, error) // takes the master's answer, as for Host.Call
	Turn    chan struct{}               // is the Queue's, for AwaitTurn

	writes []Unsynced // must be durable before the change is sent
}

// Ask sends a change behind the queued async operations, and waits for the answer.
func (m *Mount) Ask(ctx context.Context, c *Change) error {
	c.Waits = true
	if err := m.Host.AwaitTurn(ctx, c); err != nil {
		return err
	}
	return m.Host.Call(ctx, c.Req, c.Reply, m.installer(c))
}

// installer returns what takes the answer to a change whose caller waits.
func (m *Mount) installer(c *Change) func(fileproto.Call, error) {
	return func(k fileproto.Call, err error) {
		if c.Install(k, err); err == nil {
			return
		}
		for _, at := range c.Names {
			m.with(at.Dir, func(n *Inode) {
				if n.owner.Presence().Dir && n.owner.Dir().Failed(k.Num(), at.Name) {
					m.Host.InvalidateName(at)
				}
			})
		}
	}
}

// Changeable reports whether an async operation may change names in the directory.
func (n *Inode) Changeable() bool {
	return n.current(inode.W|inode.D) && !n.Life().Orphaned() && !n.guarded() && !n.m.Host.Crowded()
}

// queueName shows an async operation in the directory: name means ino from now on, or nothing if that is 0. entries and
// subdirs are by how many the directory grows. The directory stays pinned until takeAnswer.
func (n *Inode) queueName(name string, ino inode.Ino, now int64, entries, subdirs int) {
	n.owner.Dir().Queue(name, ino)
	a := n.Attr()
	a.Mtime, a.Ctime = now, now
	a.Size += uint64(entries)
	a.Nlink += uint32(subdirs)
	n.Changed = n.m.Host.Now()
	n.owner.Pin()
	n.Async.Begin(false)
}

// answer is what the reply to a change says of one inode.
type answer struct {
	rights inode.Rights
	attr   *inode.Attr
	entry  dircache.Entry // the changed name, if the inode is its directory
}

// takeAnswer installs the reply to a change for one of its inodes. After an async operation it unpins the inode. The lock
// is not held.
func (n *Inode) takeAnswer(k fileproto.Call, c *Change, r answer, err error) (out Entry) {
	if c.Waits { // the caller may have given up, and the table have another Inode by now
		n = n.m.Host.Pin(n.Ino())
	}
	defer n.owner.Unpin()
	n.owner.Lock()
	defer n.owner.Unlock()
	kind, named := meta.Kinds[c.Req.Kind()], r.entry.Name != ""
	if !c.Waits {
		// A deferred operation may have taken back the directory's time of a later one.
		if err == nil && (kind.Untimed || c.WasDeferred() && named && r.attr.Mtime != n.Attr().Mtime) {
			n.untimed = true
		}
		n.endAsync(!named)
	}
	if err == nil {
		asked := inode.W
		if r.attr.Kind == inode.File {
			asked = 0
		}
		n.Grant(k.Num(), r.rights, asked)
		out = n.owner.Seen(r.attr)
	}
	if named {
		out.EntryTTL = n.takeName(k, c, r, err)
	}
	if err != nil && !c.Waits && (!kind.Attrs || !errors.Is(err, status.NotFound)) { // else it was removed meanwhile
		n.refused(c.Req, err)
	}
	return out
}

// takeName is the part of takeAnswer for a changed name. It returns how long the kernel may keep the name.
func (n *Inode) takeName(k fileproto.Call, c *Change, r answer, err error) time.Duration {
	names := n.owner.Dir()
	switch {
	case err == nil:
		if names.Install(k.Num(), dircache.Changed(r.entry, r.attr, r.rights, !c.Waits)) && c.Waits {
			return n.owner.Lend(r.entry.Name, r.entry.Ino)
		}
	case !c.Waits:
		n.owner.DropNames()
		names.Refused(r.entry.Name)
	}
	return 0
}

// refused drops what is known of an inode after the master has refused an async operation on it.
func (n *Inode) refused(req wire.Message, err error) {
	n.SetKnown(false)
	if d := n.Data(); d != nil && !n.isDir() {
		d.Fail(err)
	} else {
		n.Caps().Drop(caps.All)
	}
	n.owner.DropNames()
	n.owner.Refused(req, err)
	n.owner.Wake()
}
