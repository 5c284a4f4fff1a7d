package data

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// mount is one process of a client: its session with the masters and what it holds. It
// follows the protocol as package client does.
type mount struct {
	*process
	n       int // of its host
	session uint64
	try     uint64
	epoch   uint64
	conn    *link.Conn // to the master that leads; nil: it is being looked for
	closed  seed.Cond  // a connection to a master has ended
	at      int        // master that is tried next
	lease   seed.Nanos // until then capabilities are good
	nextNum uint64
	lastSeq uint64
	pending []*request // in the order of making
	cfg     writeback.Config
	files   map[inode.Ino]*file
	writes  map[string]*lane // to chunkservers, by address
	reads   map[string]*lane
	health  *health
	guest   *guest // nil: it has the cluster key
	busy    int    // programs that have not ended
}

// request is one call to the master, which is sent again after each reconnect.
type request struct {
	num     uint64
	req     wire.Message
	reply   wire.Message
	install func(*request, error) // before anything else that the master has sent is looked at
	conn    *link.Conn            // on which it was last sent
	sent    bool
	queued  bool // it is an async operation
	over    bool
	err     error
	done    seed.Cond
}

type changing interface{ OnceOf() *wire.Once }

func (h *host) startMount(n int) *mount {
	m := &mount{
		process: h.newProcess(wire.RoleMount), n: n, at: h.w.Rng.IntN(len(h.w.masters)),
		files: map[inode.Ino]*file{}, writes: map[string]*lane{}, reads: map[string]*lane{},
	}
	m.health = &health{m: m, leave: map[chunk.Server]seed.Nanos{}, faults: map[chunk.Server]wire.FaultKind{}}
	m.cfg = writeback.Config{Memory: memory{}, Routes: m.health, Patience: math.MaxInt64, MaxDirty: int64(h.w.plan.age)}
	m.cfg.StripeMin, m.cfg.Retention = h.w.plan.shortest, writeback.FixedRetention(256<<10)
	m.cfg.Runs = writeback.FixedRun(64 << 10)           // as short as the writes are here
	if old := h.w.mounts; n < len(old) && !h.w.One(4) { // else the host has forgotten it
		m.session, m.try = old[n].session, old[n].try
	}
	if h.w.access != nil && n > 0 {
		m.guest = &guest{async: newAsync(h.w, n)}
	}
	h.w.Notef("%s starts; left is session %d", h, m.session)
	m.Go(m.run)
	m.Go(m.background)
	m.Go(m.health.run)
	return m
}

// succeed ends the session of the process that was killed here.
func (m *mount) succeed() {
	w := m.w
	for m.session != 0 {
		c, err := m.open(w.masters[m.at].addr())
		if err == nil {
			if m.call(c, &wire.SessionClose{}, nil) == nil {
				m.session = 0
			}
			c.Close()
		}
		if m.guest != nil && m.session == 0 {
			break // at once, to meet what is under way
		}
		m.at = (m.at + 1) % len(w.masters)
		w.Sleep(w.Between(5*seed.Ms, 50*seed.Ms))
	}
	m.lease = 0
}

// run keeps a connection to the master that leads.
func (m *mount) run() {
	w := m.w
	m.awaitKey()
	m.succeed()
	for {
		c, err := m.open(w.masters[m.at].addr())
		if err != nil {
			m.at = (m.at + 1) % len(w.masters)
			w.Sleep(w.Between(5*seed.Ms, 50*seed.Ms))
			continue
		}
		m.resend(c)
		for c.Err() == nil {
			m.ping(c)
			m.rest(c)
		}
		m.conn = nil
	}
}

// rest waits until the next ping is due. A mount with a credential notices the end of its connection at once.
func (m *mount) rest(c *link.Conn) {
	if m.guest == nil {
		m.w.Sleep(sessionLease / 5)
		return
	}
	due := false
	m.After(sessionLease/5, func() {
		due = true
		m.closed.Broadcast()
	})
	for !due && c.Err() == nil {
		m.closed.Wait(m.w.Run)
	}
}

// open connects to a master and opens or takes up the session there.
func (m *mount) open(addr string) (*link.Conn, error) {
	w := m.w
	c, err := m.dial(addr, &recallDesk{m})
	if err != nil {
		return nil, err
	}
	var who wire.WhoReply
	if err := m.call(c, &wire.Who{WaitMillis: 100}, &who); err != nil || !who.Leads {
		if c.Close(); status.CodeOf(err) == status.LockedOut {
			m.lockedOut(err)
		}
		return nil, status.Errorf(status.NotLeader, "%s", addr)
	}
	m.try++
	open := &wire.SessionOpen{Session: m.session, Try: m.try, Host: m.host.name, Mount: "/mnt", Held: m.held()}
	if g := m.guest; g != nil {
		open.Path, open.Root, open.Locks = mountPath, g.root, g.locks.claims()
	}
	if m.session != 0 && !m.alive() {
		open.Lapsed = max(time.Duration(w.Now-m.lease), 1)
	}
	sent := w.Now
	answered, cond := false, seed.Cond{}
	c.Start(open, nil, func(r *link.Reply) {
		var reply wire.SessionReply
		err = r.Decode(&reply)
		r.Free()
		if err == nil {
			m.attach(&reply, sent)
		}
		if reply.LocksLost {
			err = status.Errorf(status.Again, "the next SessionOpen claims no locks")
		}
		answered = true
		cond.Broadcast()
	})
	m.After(sessionLease/2, func() {
		if !answered {
			c.Close()
		}
	})
	for !answered {
		cond.Wait(w.Run)
	}
	if err != nil {
		c.Close()
	}
	if status.CodeOf(err) == status.Stale && m.session != 0 {
		m.lost()
	}
	if status.CodeOf(err) == status.LockedOut {
		m.lockedOut(err)
	}
	return c, err
}

// attach takes over the answer to a SessionOpen.
func (m *mount) attach(reply *wire.SessionReply, sent seed.Nanos) {
	if m.session != reply.Session {
		reply.Kept = nil
	}
	if m.guest != nil {
		m.ruled(reply)
	}
	lapsed := !m.alive()
	m.session, m.epoch = reply.Session, reply.Epoch
	m.lease = sent + seed.Nanos(reply.LeaseMillis)*seed.Ms
	if m.guest != nil {
		m.guest.ousted = false
		defer m.w.access.oust() // the reply may be older than the rule
	}
	kept := map[inode.Ino]inode.Rights{}
	for _, k := range reply.Kept {
		kept[k.Ino] = k.Rights
	}
	for _, f := range m.sorted() {
		f.confirm(kept[f.ino])
		// Others may have seen the file without what the mount goes on with. What the answer to a change of
		// size or time says comes later.
		writes := !f.dir && !f.making && f.caps.Holds(inode.W)
		if lapsed && writes && !f.data.Stranded() && f.known && !f.half && f.timing == 0 {
			m.w.truth.regained(m, &f.attr)
		}
	}
}

// lost begins anew after the master has ended the session. Whether a change that was sent
// has been made, nobody can tell any more; W is gone in any case.
func (m *mount) lost() {
	m.w.Notef("%s: the master has ended session %d", m.host, m.session)
	m.session, m.lastSeq = 0, 0
	if g := m.guest; g != nil {
		g.evicted, g.locks.held = true, nil
		m.dropAsync()
	}
	for _, k := range slices.Clone(m.pending) {
		once, ok := k.req.(changing)
		switch {
		case !ok:
		case k.sent, k.queued:
			err := status.Errorf(status.NoLease, "%T: its session was ended before the reply came", k.req)
			if k.install != nil {
				k.install(k, err)
			}
			m.finish(k, err)
		default:
			m.lastSeq++
			*once.OnceOf() = wire.Once{Seq: m.lastSeq}
		}
	}
}

// ping renews the lease.
func (m *mount) ping(c *link.Conn) {
	sent, answered := m.w.Now, false
	c.Start(&wire.Ping{}, nil, func(r *link.Reply) {
		answered = true
		if r.Err == nil {
			if m.lease = sent + sessionLease; m.guest != nil {
				m.guest.locks.check(m, sent)
			}
		} else if c.Err() == nil {
			c.Close()
		}
		r.Free()
	})
	m.After(sessionLease/2, func() {
		if !answered {
			c.Close() // another master may lead
		}
	})
}

// alive tells whether capabilities are good now.
func (m *mount) alive() bool {
	return !m.Dead() && m.w.Now < m.lease && (m.guest == nil || !m.guest.ousted)
}

// held lists what must outlive the connection.
func (m *mount) held() (list []wire.Held) {
	for _, f := range m.sorted() {
		list = append(list, wire.Held{Ino: f.ino, Rights: f.caps.Held(), Open: f.opens > 0})
	}
	return list
}

func (m *mount) sorted() []*file {
	list := make([]*file, 0, len(m.files))
	for _, f := range m.files {
		list = append(list, f)
	}
	slices.SortFunc(list, func(a, b *file) int { return cmp.Compare(a.ino, b.ino) })
	return list
}

// do sends a request to the master and waits for the answer, across reconnects. install
// may be nil.
func (m *mount) do(req, reply wire.Message, install func(*request, error)) error {
	k := m.start(req, reply, install)
	for !k.over {
		k.done.Wait(m.w.Run)
	}
	return k.err
}

// start is do that does not wait.
func (m *mount) start(req, reply wire.Message, install func(*request, error)) *request {
	if reply == nil {
		reply = &wire.Empty{}
	}
	m.nextNum++
	k := &request{num: m.nextNum, req: req, reply: reply, install: install}
	if once, ok := req.(changing); ok {
		m.lastSeq++
		once.OnceOf().Seq = m.lastSeq
		once.OnceOf().Done = m.lastSeq - 1
		for _, p := range m.pending {
			if o, ok := p.req.(changing); ok {
				once.OnceOf().Done = min(once.OnceOf().Done, o.OnceOf().Seq-1)
			}
		}
	}
	m.pending = append(m.pending, k)
	if m.conn != nil {
		m.send(m.conn, k)
	}
	return k
}

func (m *mount) send(c *link.Conn, k *request) {
	k.conn, k.sent = c, true
	c.Start(k.req, nil, func(r *link.Reply) {
		err := r.Err
		if err == nil {
			err = r.Decode(k.reply)
		}
		r.Free()
		switch code := status.CodeOf(err); {
		case err != nil && (c.Err() != nil || code == status.NotLeader || code == status.OldEpoch || code == status.Closed):
			if k.conn == c {
				k.conn = nil
			}
			if c.Err() == nil {
				c.Close()
			}
		case k.conn == c && !k.over:
			if k.install != nil {
				k.install(k, err)
			}
			m.finish(k, err)
		}
	})
}

func (m *mount) finish(k *request, err error) {
	k.over, k.err = true, err
	m.pending = slices.DeleteFunc(m.pending, func(p *request) bool { return p == k })
	k.done.Broadcast()
}

// resend sends what has no reply yet, in order, but for what asks for capabilities: that comes last. Only
// then is the connection open for more.
func (m *mount) resend(c *link.Conn) {
	list := slices.Clone(m.pending)
	for _, last := range []bool{false, true} {
		for _, k := range list {
			if _, acquires := k.req.(*wire.Acquire); acquires == last && k.conn != c {
				m.send(c, k)
				m.w.stats.Resent++
			}
		}
	}
	m.conn = c
}

// recallDesk takes the calls of a master on one connection.
type recallDesk struct{ m *mount }

// Opened implements link.Watcher.
func (d *recallDesk) Opened(*link.Conn) {}

// Closed implements link.Watcher.
func (d *recallDesk) Closed(*link.Conn, error) { d.m.closed.Broadcast() }

// Serve marks what is recalled at once; the answer follows when all was told that was done under it.
func (d *recallDesk) Serve(_ *link.Conn, r *link.Request) {
	if r.Kind == wire.KindRuleChange {
		d.m.changeRule(r)
		return
	}
	var msg wire.Recall
	err := r.Decode(&msg)
	r.Free()
	if err != nil {
		r.Fail(err)
		return
	}
	m := d.m
	m.w.stats.Recalls++
	var list []revocation
	for _, item := range msg.Items {
		if len(item.Names) == 0 {
			f := m.file(item.Ino)
			list = append(list, revocation{f, f.caps.Revoke(item.Keep)})
			f.cond.Broadcast()
		}
	}
	m.Go(func() { m.giveBack(r, list) })
}

// revocation is one item of a Recall.
type revocation struct {
	f *file
	caps.Revocation
}

// giveBack does what the answer to a Recall waits for, and answers.
func (m *mount) giveBack(r *link.Request, list []revocation) {
	for _, v := range list {
		v.f.surrender(v.Revocation)
	}
	reply := &wire.RecallReply{}
	for _, v := range list {
		v.f.caps.Surrender(v.Revocation)
		if v.f.opens > 0 {
			reply.Open = append(reply.Open, v.f.ino)
		}
	}
	r.Reply(reply, nil, nil)
	m.w.moment()
	m.nextNum++
	for _, v := range list {
		v.f.caps.Answered(v.Revocation, m.nextNum)
		v.f.cond.Broadcast()
	}
}
