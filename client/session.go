package client

import (
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/reconnect"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const maxHeld = reconnect.MaxHeld

func (c *Client) sessionConfig() session.Config {
	cfg := session.Config{
		Masters: c.cfg.Masters, Host: c.cfg.Host, Mount: c.cfg.Mount, Path: c.cfg.Path, Timeout: c.cfg.Timeout,
		Link: c.linkConfig(wire.RoleMaster), Tell: c.activity.tell, Paths: masterPaths{c.servers.Health()}, LocksLost: c.locksLost,
		Mode: c.cfg.Mode, Lapsed: sessionOwner{c}.lapsed,
		Rule: sessionOwner{c}.Rule, Opened: c.opened, State: c.state, Summarizer: sessionOwner{c}, InUse: sessionOwner{c}.inUse,
	}
	if c.identity != nil {
		cfg.Credential = c.identity
	}
	return cfg
}

// sessionOwner is the client as its session sees it: see session.Owner.
type sessionOwner struct{ c *Client }

// inUse reports whether any inode is more than cached.
func (o sessionOwner) inUse() bool {
	active := &o.c.table.active
	active.mu.Lock()
	defer active.mu.Unlock()
	return len(active.inos) > 0
}

// Describe tells a master what must outlive the connection.
func (o sessionOwner) Describe(open *wire.SessionOpen) {
	o.c.succession.Load().describe(open)
	o.c.table.evictPacked(allPages) // they would take the room of claims on what is in use
	o.describe(open, o.c.table.all())
}

// Summarize is Describe without a look at the nodes that are only cached.
func (o sessionOwner) Summarize(open *wire.SessionOpen) {
	active := o.c.table.allActive()
	if o.c.succession.Load() != nil || len(active) > maxHeld { // those that do not fit must lose their capabilities
		unpinAll(active)
		o.Describe(open)
		return
	}
	o.describe(open, active)
	open.Cached = o.c.table.filter() // afterwards, so that it has the nodes that have just ceased to be active
}

// describe names some nodes, and unpins them.
func (o sessionOwner) describe(open *wire.SessionOpen, nodes []*node) {
	open.ReadOnly = o.c.readOnly.Load()
	var claims reconnect.Claims
	for _, n := range nodes {
		n.mu.Lock()
		h := wire.Held{Ino: n.ino, Rights: n.proto.Claim(), Open: n.life.InUse()}
		if h.Open {
			n.life.Hold()
		}
		n.mu.Unlock()
		n.unpin()
		claims.Add(h)
	}
	open.Held = claims.List()
}

// Began starts the intent log of a new session.
func (o sessionOwner) Began(id uint64, cluster string) {
	o.c.async.begin(id, cluster)
}

// Kept takes away the capabilities that the master no longer confirms.
func (o sessionOwner) Kept(kept []wire.Held) {
	o.c.table.evictPacked(allPages)
	o.confirm(o.c.table.all(), kept)
}

// KeptNamed is Kept for the inodes that Summarize has named.
func (o sessionOwner) KeptNamed(open *wire.SessionOpen, kept []wire.Held) {
	var nodes []*node
	for _, h := range open.Held {
		if n := o.c.table.find(h.Ino); n != nil {
			nodes = append(nodes, n)
		}
	}
	o.confirm(nodes, kept)
}

// confirm leaves some nodes what is kept, and unpins them.
func (o sessionOwner) confirm(nodes []*node, kept []wire.Held) {
	o.c.connected.Store(o.c.ses.Mark())
	confirmed := make(map[inode.Ino]inode.Rights, len(kept))
	for _, k := range kept {
		confirmed[k.Ino] = k.Rights
	}
	var gone []*node
	for _, n := range nodes {
		if n.confirm(confirmed[n.ino]) {
			gone = append(gone, n)
		} else {
			n.unpin()
		}
	}
	if len(gone) > 0 {
		o.c.spawn(func() {
			for _, n := range gone {
				o.c.forgetInKernel(n)
				n.unpin()
			}
		})
	}
}

// Rule notes what the credential allows.
func (o sessionOwner) Rule(r *auth.Rule) {
	o.c.policy.set(r)
	o.c.servers.RequireEncryption(r != nil && r.EncryptData)
}

// Lost fails what was to be sent.
func (o sessionOwner) Lost() { o.c.async.lost() }

// Ping learns from the answer how much space is left.
func (o sessionOwner) Ping() func(*link.Reply) {
	delivered := o.c.space.taken.Load() - o.c.budget.inUse()
	return func(r *link.Reply) { o.c.space.heard(o.c, r, delivered) }
}

// Woke has the kernel forget what it took for granted for a time: its own clock for this stands still
// while the host sleeps.
func (o sessionOwner) Woke(bool) {
	if t := o.c.notifier(); t != nil {
		o.c.forgetAll(t)
	}
}

// lapsed has the kernel drop the pages of open files, which other mounts may change from now on. It shows them without
// asking, whereas names and attributes expire by themselves.
func (o sessionOwner) lapsed() {
	t := o.c.notifier()
	if t == nil {
		return
	}
	for _, n := range o.c.table.allActive() {
		n.mu.Lock()
		paged := n.life.Opens() > 0 && n.data != nil && n.proto.Claim()&(inode.R|inode.W) != 0 && !n.ino.ReadOnly()
		n.mu.Unlock()
		// Reads in work may have to wait for the master.
		if !paged || !o.c.spawn(func() { t.Data(n.ino); n.unpin() }) {
			n.unpin()
		}
	}
}

// forgetAll makes the kernel ask again for names and attributes.
func (c *Client) forgetAll(t Notifier) {
	all := c.table.all()
	for _, n := range all { // names lead to everything else
		n.tellInherited(t)
		n.mu.Lock()
		var names []string
		if n.dir != nil && n.dir.kernel.until > c.now() {
			names = n.dir.names.Names()
		}
		n.mu.Unlock()
		for _, name := range names {
			t.Entry(n.ino, name)
		}
	}
	for _, n := range all {
		n.mu.Lock()
		known := n.proto.Claim()&(inode.R|inode.W) != 0
		n.mu.Unlock()
		if known {
			t.Attr(n.ino)
		}
		n.unpin()
	}
}

// Serve takes a request of the master. A revoked capability is unusable from here on; what must be done
// before the answer is done elsewhere.
func (o sessionOwner) Serve(r *link.Request) {
	c := o.c
	switch r.Kind {
	case wire.KindRuleChange:
		c.policy.serve(r)
		return
	case wire.KindThrottle:
		c.serveThrottle(r)
		return
	case wire.KindGlimpse:
		c.serveGlimpse(r)
		return
	case wire.KindRecallChunk:
		c.recallChunk(r)
		return
	case wire.KindListCached:
		c.listCached(r)
		return
	case wire.KindShed:
		c.shed(r)
		return
	case wire.KindReadTail:
		c.serveTail(r)
		return
	}
	var m wire.Recall
	if r.Kind != wire.KindRecall {
		r.Fail(status.Errorf(status.Unsupported, "a mount does not serve kind %#x", uint16(r.Kind)))
		r.Free()
		return
	}
	err := r.Decode(&m)
	r.Free()
	if err != nil {
		r.Fail(err)
		return
	}
	if c.succession.Load().postpones(&m) {
		return
	}
	c.recall(r, &m)
}
