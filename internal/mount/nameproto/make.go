package nameproto

import (
	"context"

	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/wire"
)

// Maker is the caller's part in one Make. Either Queued or Answered opens the new file, if the request asks for that.
type Maker interface {
	// Charge reports whether quotas allow an async creation. Settle ends the charge, and may be repeated. Neither has a lock.
	Charge(context.Context) bool
	Settle()
	// DefaultACL returns the encoded default access list of the directory, whose lock is held; false: it is not known.
	DefaultACL() ([]byte, bool)
	// Queued fills the caches of an inode whose creation is async. access is its access list, or nil. Its lock is held.
	Queued(n *Inode, access inode.ACL)
	// Answered is Queued for an inode that the master has made first.
	Answered(*Inode, *wire.EntryReply)
	// Abandoned closes the file after Answered, since the caller has given up.
	Abandoned()
}

// creation is one call of Make.
type creation struct {
	Change
	dir   *Inode
	req   *wire.Make
	reply wire.EntryReply
	maker Maker
	shown Entry // by the answer
}

// Make creates an inode in a directory. An empty name makes a file without one. Make keeps req, and completes it.
func (m *Mount) Make(ctx context.Context, dir *Inode, req *wire.Make, maker Maker) (Entry, error) {
	if err := dir.LockName(ctx, req.Name); err != nil {
		return Entry{}, err
	}
	defer dir.UnlockName(req.Name)
	dir.claimDir(ctx, req.Name)
	c := &creation{dir: dir, req: req, maker: maker}
	c.Req, c.Reply, c.req.Want = req, &c.reply, m.Host.WantsW()
	if req.Name != "" {
		c.Names = []meta.Name{{Dir: dir.Ino(), Name: req.Name}}
	}
	if maker.Charge(ctx) {
		if out, ok := c.queue(); ok {
			m.Host.Persist(ctx)
			return out, nil
		}
		maker.Settle()
	}
	c.Inodes = []inode.Ino{dir.Ino()}
	c.Install = func(k fileproto.Call, err error) {
		if err == nil {
			c.install(k, m.Host.Pin(c.reply.Attr.Ino), nil)
		}
	}
	if err := m.Ask(ctx, &c.Change); err != nil {
		return Entry{}, err
	}
	return c.shown, nil
}

// queue makes the creation async; false: it cannot be, and nothing has happened.
func (c *creation) queue() (out Entry, ok bool) {
	dir, req, host := c.dir, c.req, c.dir.m.Host
	named := req.Name != ""
	if named && !host.Ready(true) || !named && !host.ReadyNameless() {
		return out, false
	}
	dir.owner.Lock()
	defer dir.owner.Unlock()
	acl, known := c.maker.DefaultACL()
	if !known || !dir.allowsMake(req.Name) {
		return out, false
	}
	if req.Ino, ok = host.Number(); !ok {
		return out, false
	}
	req.Time, req.Goal = host.Wall(), dir.Attr().Goal
	n := host.Pin(req.Ino) // until install
	n.locked(func() {
		c.maker.Queued(n, n.predict(dir.Attr(), req, acl))
		out = Entry{Attr: *n.Attr(), AttrTTL: n.owner.AttrTTL()}
	})
	subdirs := 0
	if req.What == inode.Dir {
		subdirs = 1
	}
	if named {
		dir.queueName(req.Name, req.Ino, req.Time, 1, subdirs)
		out.EntryTTL = dir.owner.Lend(req.Name, req.Ino)
	} else {
		dir.owner.Pin()
		dir.Caps().Use(inode.R)
		c.Free, req.Want = true, false
	}
	c.Made, c.Inodes = req.Ino, []inode.Ino{dir.Ino(), req.Ino}
	c.Install = func(k fileproto.Call, err error) { c.install(k, n, err) }
	host.Add(&c.Change)
	return out, true
}

// allowsMake reports whether the creation of a name in the directory can be async.
func (n *Inode) allowsMake(name string) bool {
	if name == "" {
		return n.allowsNameless()
	}
	return n.Changeable() && n.owner.Dir().Means(name, 0) && n.Attr().Nlink < inode.LinkMax
}

// predict gives a new inode the attributes and capabilities that the master will give it in a directory with this default
// access list. It returns the inode's own list.
func (n *Inode) predict(dir *inode.Attr, req *wire.Make, defaultACL []byte) inode.ACL {
	a := n.Attr()
	*a = inode.Attr{Ino: req.Ino, Kind: req.What, Mode: req.Mode, Uid: req.Uid, Gid: req.Gid}
	acl, _ := inode.ParseACL(defaultACL)
	access := a.Make(dir, acl, req.Umask, req.Time)
	a.Flags |= dir.Flags & inode.HasQuota
	if req.Name == "" {
		a.Nlink = 0
		n.bornNameless(a)
	}
	n.SetKnown(true)
	n.Async = fileproto.AsyncOps{Count: 1, Making: true}
	n.Caps().Own(inode.R)
	switch req.What {
	case inode.Dir:
		n.Caps().Own(inode.W | inode.D)
		n.owner.Dir().Install(n.m.Host.Mark(), dircache.Empty(a, inode.D))
		n.owner.Watch()
	case inode.Symlink:
		a.Size = uint64(len(req.Target))
	case inode.CharDev, inode.BlockDev:
		a.Rdev = req.Rdev
	}
	if req.Open {
		n.Caps().Own(inode.W)
	} else if n.m.Host.Features().Has(wire.CreateCaps) {
		n.Caps().Own(inode.W)
		n.returnWLater()
	}
	return access
}

// install takes the master's answer, and unpins the new inode.
func (c *creation) install(k fileproto.Call, n *Inode, err error) {
	defer n.owner.Unpin()
	c.maker.Settle()
	asyncNameless := !c.Waits && c.req.Name == ""
	n.locked(func() {
		if !c.Waits {
			n.Async.Making = false
			n.endAsync(false)
		}
		if err != nil {
			if asyncNameless {
				n.refused(c.req, err)
			}
			n.Free()
		} else {
			c.installInode(k, n)
		}
		n.owner.Wake()
	})
	if asyncNameless { // it has not changed the directory
		c.dir.locked(func() { c.dir.Leave(inode.R) })
		c.dir.owner.Unpin()
		return
	}
	r := &c.reply
	entry := dircache.Entry{Name: c.req.Name, Ino: r.Attr.Ino, Cookie: r.Cookie}
	c.shown.EntryTTL = c.dir.takeAnswer(k, &c.Change, answer{r.DirRights, &r.Parent, entry}, err).EntryTTL
	if c.Waits && k.Abandoned() {
		c.maker.Abandoned()
	}
}

// installInode takes what the answer says of the new inode.
func (c *creation) installInode(k fileproto.Call, n *Inode) {
	req, r := c.req, &c.reply
	lost := n.Caps().Held() &^ r.Rights // after a lost connection, another mount may have found the inode first
	asked := inode.Rights(0)
	if req.Open || req.Want {
		asked = inode.W
	}
	n.Grant(k.Num(), r.Rights, asked)
	c.shown = n.owner.Seen(&r.Attr)
	switch {
	case !n.Caps().Holds(inode.W):
	case req.Open && lost == 0:
		n.TakeLease(r)
	case req.Want && !req.Open && req.What != inode.Dir:
		n.returnWLater()
	}
	if c.Waits {
		if req.What == inode.Dir && r.Attr.Size == 0 {
			n.owner.Dir().Install(k.Num(), dircache.Empty(&r.Attr, r.Rights))
		}
		if req.Name == "" {
			n.bornNameless(&r.Attr)
		}
		c.maker.Answered(n, r)
	}
	if lost != 0 {
		n.owner.Confirm(r.Rights)
	}
	n.owner.Made()
}

// returnWLater has W given back when the attributes of a new inode are not changed any more.
func (n *Inode) returnWLater() {
	if n.Attr().Kind != inode.File {
		n.owner.Watch()
		return
	}
	d, now := n.owner.File(), n.m.Host.Now()
	d.Changed(now, false)
	d.Closed(now)
}

// TakeLease takes the lease on the first chunk of a new file under W, if the reply has one. Owner.Made must follow.
func (n *Inode) TakeLease(r *wire.EntryReply) {
	d := n.owner.File()
	d.Base(r.Attr.Size, r.Attr.Mtime)
	if r.Lease && len(r.Chunks) == 1 && len(r.Chunks[0].Replicas) > 0 {
		d.Use(n.m.Host.Now(), r.Chunks[0].Index).Lease(r.Chunks[0])
	}
	if !d.Pending() {
		n.owner.Watch()
	}
}
