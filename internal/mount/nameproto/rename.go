package nameproto

import (
	"context"
	"slices"

	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// renaming is one call of Rename.
type renaming struct {
	Change
	m        *Mount
	from, to *Inode
	moved    *Inode // pinned; nil: the mount does not know the old name
	victim   victim // has the new name
	req      *wire.Rename
	reply    wire.RenameReply

	source publication
	synced bool // the writes that the new name shows are durable, but for what source.ask commits
}

// Rename moves the name of req from one directory to another. Without mayQueue it always waits for the master. If it has
// waited, it returns the inodes that were moved and replaced.
func (m *Mount) Rename(ctx context.Context, from, to *Inode, req *wire.Rename, mayQueue bool) (moved, replaced inode.Ino, err error) {
	unlock, err := lockNames(ctx, from, req.Name, to, req.NewName)
	if err != nil {
		return 0, 0, err
	}
	defer unlock()
	m.removals.RLock()
	defer m.removals.RUnlock()
	from.claimDir(ctx, req.Name)
	to.claimDir(ctx, req.NewName)
	r := &renaming{m: m, from: from, to: to, req: req}
	req.Want, r.Install = m.Host.WantsW(), r.install
	r.Op = meta.Op{
		Req: req, Reply: &r.reply, Slow: true, Inodes: []inode.Ino{req.Parent, req.NewParent},
		Names: []meta.Name{{Dir: req.Parent, Name: req.Name}, {Dir: req.NewParent, Name: req.NewName}},
	}
	mayQueue = mayQueue && m.Host.Ready(false) && from.holds(from.Changeable) && to.holds(to.Changeable)
	defer r.source.end()
	if err := r.syncSource(ctx, !mayQueue); err != nil {
		return 0, 0, err
	}
	r.findInodes()
	sameQuotas := from == to || m.Host.SameQuotas(ctx, from, to)
	if sameQuotas && mayQueue && r.queue() {
		m.Host.Persist(ctx)
		return 0, 0, nil
	}
	if err := r.ask(ctx, sameQuotas); err != nil {
		return 0, 0, err
	}
	return r.reply.Moved.Ino, r.reply.Gone.Ino, nil
}

// findInodes sets moved and victim from the cached names.
func (r *renaming) findInodes() {
	req := r.req
	n, known := r.from.Named(req.Name)
	if r.moved = n; n != nil {
		r.Inodes, r.Publishes = append(r.Inodes, n.Ino()), n.Ino()
		r.MovesDir = req.Flags&wire.RenameExchange != 0 || n.holds(func() bool { return !n.Known() || n.isDir() })
	}
	r.Unknown = !known || req.NewName == inode.TrashName && req.NewParent == r.m.Host.Root()
	if r.victim = r.victimOf(r.to, req.NewName); r.victim.n != nil {
		req.Ino, req.Open = r.victim.n.Ino(), r.victim.open
	}
}

// ask has the master move the name, and waits for the answer.
func (r *renaming) ask(ctx context.Context, sameQuotas bool) (err error) {
	defer r.victim.end()
	if n := r.moved; n != nil {
		defer n.owner.Unpin()
		if !sameQuotas {
			n.locked(func() { err = n.CommitSize(ctx) })
		}
	}
	if err == nil && !r.synced {
		err = r.from.syncName(ctx, r.req.Name, false)
	}
	if err != nil {
		return err
	}
	return r.source.ask(ctx, r.m, &r.Change, &r.req.After)
}

// CommitSize has the master know the size of a file that is about to come under other quotas, by which it may refuse that.
func (n *Inode) CommitSize(ctx context.Context) error {
	for {
		if err := n.AwaitLogged(ctx); err != nil {
			return err
		}
		d := n.Data()
		if d == nil || n.Life().Freed() || n.Attr().Size <= d.Known() || d.Stranded() {
			return nil
		}
		err := n.FlushDurable(ctx)
		switch {
		case err != nil:
		case d.Claim():
			d.Owe(n.Attr().Size)
			err = n.Commit(ctx, writeback.CommitNews)
		default:
			err = n.Wait(ctx)
		}
		if err != nil && status.CodeOf(err) != status.NoLease {
			return err
		}
	}
}

// queue makes the rename async; false: it cannot be, and nothing has happened.
func (r *renaming) queue() bool {
	req, n, v := r.req, r.moved, r.victim.n
	plain := req.Flags == 0 || req.Flags == wire.RenameNoReplace && v == nil
	if n == nil || r.Unknown || v == n || !plain || !r.m.Host.Ready(false) || !n.holds(r.beginMove) {
		return false
	}
	if v == nil || r.victim.begin(false) {
		if (r.synced || r.deferFor(n)) && r.show() {
			return true
		}
		if v != nil {
			v.locked(func() { v.endAsync(false) })
		}
	}
	n.locked(func() { n.endAsync(false) })
	return false
}

// beginMove is Async.Begin for the moved inode. A directory moves only within its parent, and replaces nothing.
func (r *renaming) beginMove() bool {
	n := r.moved
	ok := n.current(inode.R) && !n.guarded() && !n.namedElsewhere(1) &&
		(!n.isDir() || r.from == r.to && r.victim.n == nil && n.can(inode.W))
	if ok {
		n.Async.Begin(false)
	}
	return ok
}

// useW counts a use of W on a directory in which a name means ino, so that a revocation waits for leaveW. Neither is called
// with the lock.
func (n *Inode) useW(name string, ino inode.Ino) bool {
	n.owner.Lock()
	defer n.owner.Unlock()
	ok := n.Changeable() && n.owner.Dir().Means(name, ino)
	if ok {
		n.Caps().Use(inode.W)
	}
	return ok
}

func (n *Inode) leaveW() { n.locked(func() { n.Leave(inode.W) }) }

// show changes the cached names and queues the operation. The new name comes first, so that the inode always has one.
func (r *renaming) show() bool {
	from, to, n, v, req := r.from, r.to, r.moved, r.victim.n, r.req
	if !from.useW(req.Name, n.Ino()) {
		return false
	}
	defer from.leaveW()
	if !to.useW(req.NewName, req.Ino) {
		return false
	}
	defer to.leaveW()
	req.Time, req.Moved = r.m.Host.Wall(), n.Ino()
	r.Vacates = !slices.ContainsFunc(r.Names, r.m.Host.Concerns)
	n.owner.Pin() // the answer may come at once, and takes the other pins
	defer n.owner.Unpin()
	entries := 1
	if v != nil {
		entries = 0
		v.owner.Pin()
		defer v.owner.Unpin()
	}
	to.locked(func() { to.queueName(req.NewName, n.Ino(), req.Time, entries, 0) })
	from.locked(func() {
		from.queueName(req.Name, 0, req.Time, -1, 0)
		r.m.Host.Add(&r.Change)
	})
	n.locked(func() {
		if n.Async.Any() { // else the answer is here already
			n.Attr().Ctime = req.Time
		}
	})
	if v != nil {
		v.locked(func() { v.dropLink(req.Time) })
	}
	return true
}

// install takes the master's answer.
func (r *renaming) install(k fileproto.Call, err error) {
	m, req, reply := r.m, r.req, &r.reply
	if n := r.moved; !r.Waits {
		defer n.owner.Unpin()
		n.locked(func() {
			if r.WasDeferred() && err == nil && reply.Moved.Ctime < n.Attr().Ctime && n.Queueable() {
				n.untimed = true // the rename has taken back the time of a later change
			}
			n.endAsync(false)
			n.SetKnown(n.Known() && err == nil)
		})
	} else if err != nil {
		return
	}
	exchange := req.Flags&wire.RenameExchange != 0
	if !exchange {
		m.installVictim(&r.Change, r.victim, &reply.Gone, reply.Orphan, err)
	} else if reply.Replaced {
		m.installAttr(k, &reply.Gone, 0)
	}
	if err == nil {
		m.installAttr(k, &reply.Moved, reply.Rights)
	}
	if r.Waits && (r.Names[0] == r.Names[1] || reply.Replaced && reply.Gone.Ino == reply.Moved.Ino) {
		return // both names are of one inode, and rename(2) does nothing
	}
	left := dircache.Entry{Name: req.Name, Ino: reply.Whiteout, Cookie: reply.Cookie}
	requota := r.Waits && r.from != r.to
	if exchange {
		left.Ino = reply.Gone.Ino
		m.with(left.Ino, func(n *Inode) { n.owner.Moved(req.Parent, requota) })
	}
	if err == nil {
		m.with(reply.Moved.Ino, func(n *Inode) { n.owner.Moved(req.NewParent, requota) })
	}
	made := dircache.Entry{Name: req.NewName, Ino: reply.Moved.Ino, Cookie: reply.NewCookie}
	r.to.takeAnswer(k, &r.Change, answer{reply.NewDirRights, &reply.NewParent, made}, err)
	r.from.takeAnswer(k, &r.Change, answer{reply.DirRights, &reply.Parent, left}, err)
}
