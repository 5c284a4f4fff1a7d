package nameproto

import (
	"context"
	"errors"

	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Link gives an inode another name in a directory. Without mayQueue it always waits for the master.
func (m *Mount) Link(ctx context.Context, n, dir *Inode, name string, mayQueue bool) (Entry, error) {
	if err := dir.LockName(ctx, name); err != nil {
		return Entry{}, err
	}
	defer dir.UnlockName(name)
	dir.claimDir(ctx, name)
	n.linking.Add(1)
	defer n.linking.Add(-1)
	var out Entry
	ino, reply := n.Ino(), &wire.EntryReply{}
	req := &wire.Link{Ino: ino, Parent: dir.Ino(), Name: name}
	c := &Change{Op: meta.Op{
		Req: req, Reply: reply, Names: []meta.Name{{Dir: dir.Ino(), Name: name}},
		Inodes: []inode.Ino{dir.Ino(), ino}, Made: ino, Free: true, Stamp: true, Publishes: ino,
	}}
	c.Install = func(k fileproto.Call, err error) {
		n.locked(func() { n.nameless = n.nameless && err != nil })
		out = n.takeAnswer(k, c, answer{rights: reply.Rights, attr: &reply.Attr}, err)
		entry := dircache.Entry{Name: name, Ino: ino, Cookie: reply.Cookie}
		out.EntryTTL = dir.takeAnswer(k, c, answer{reply.DirRights, &reply.Parent, entry}, err).EntryTTL
	}
	if mayQueue && c.deferFor(n) {
		if out, ok := m.queueLink(c, n, dir, name); ok {
			m.Host.Persist(ctx)
			return out, nil
		}
	}
	file := &publication{n: n, link: true}
	if err := file.prepare(ctx); err != nil {
		return Entry{}, err
	}
	switch err := file.ask(ctx, m, c, &req.After); {
	case errors.Is(err, status.Stale), errors.Is(err, status.CrossDevice) && n.holds(n.Life().KeptOpen):
		return Entry{}, status.NotFound // the program has not reached the file through the trash
	case err != nil:
		return Entry{}, err
	}
	return out, nil
}

// queueLink makes a link async; false: it cannot be, and nothing has happened. It needs W on the file, too: else another
// mount could remove the only name that the master knows, and so free the file.
func (m *Mount) queueLink(c *Change, n, dir *Inode, name string) (out Entry, ok bool) {
	if !m.Host.Ready(true) || m.Host.Concerns(c.Names[0]) || !m.removals.TryLock() {
		return out, false
	}
	defer m.removals.Unlock()
	if !n.holds(n.beginLink) {
		return out, false
	}
	var now int64
	queued := dir.holds(func() bool {
		if !dir.Changeable() || !dir.owner.Dir().Means(name, 0) {
			return false
		}
		now = m.Host.Wall()
		dir.queueName(name, n.Ino(), now, 1, 0)
		dir.owner.Dir().lastLink = name
		out.EntryTTL = dir.owner.Lend(name, n.Ino())
		n.owner.Pin()
		m.Host.Add(c)
		return true
	})
	n.owner.Lock()
	defer n.owner.Unlock()
	if !queued {
		n.endAsync(true)
		return out, false
	}
	if n.Async.Any() { // else the answer is here already
		n.Attr().Ctime = now
		n.Attr().Nlink++
	}
	out.Attr, out.AttrTTL = *n.Attr(), n.owner.AttrTTL()
	return out, true
}

// beginLink is Async.Begin for a link that the master cannot refuse. Quotas count a file again for each inode.LinksPerInode
// names, and the master may judge the link before the removals that are under way, and after the other links.
func (n *Inode) beginLink() bool {
	few := int(n.Attr().Nlink)+int(n.Async.Count+n.linking.Load()) < inode.LinksPerInode
	ok := few && !n.isDir() && n.Queueable() && !n.Life().Orphaned()
	if ok {
		n.Async.Begin(true)
	}
	return ok
}
