package data

import (
	"cmp"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/internal/mount/nameproto"
	"github.com/varvefs/varve/internal/mount/reconnect"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// mount is one process of a client: its session with the masters and what it holds. Package reconnect
// decides about the session, as in the product.
type mount struct {
	*process
	n      int // of its host
	ses    reconnect.Machine[*request, *link.Conn]
	pace   reconnect.Pace
	pager  reconnect.Pager
	closed seed.Cond // a connection to a master has ended
	at     int       // master that is tried next
	cfg    writeback.Config
	proto  nameproto.Mount
	files  map[inode.Ino]*file
	writes map[string]*lane // to chunkservers, by address
	reads  map[string]*lane
	health *health
	guest  *guest // nil: it has the cluster key
	async  async
	nameState
	busy int // programs that have not ended
}

// request is one call to the master, which is sent again after each reconnect.
type request struct {
	reconnect.Call[*request, *link.Conn]
	reply   wire.Message
	install func(*request, error) // before anything else that the master has sent is looked at
	over    bool
	err     error
	done    seed.Cond
}

func (h *host) startMount(n int) *mount {
	m := &mount{
		process: h.newProcess(wire.RoleMount), n: n, at: h.w.Rng.IntN(len(h.w.masters)),
		files: map[inode.Ino]*file{}, writes: map[string]*lane{}, reads: map[string]*lane{},
	}
	m.proto.Host = mountHost{m}
	m.proto.Mount = fileproto.Mount{Host: mountHost{m}, Life: forever, Log: slog.New(slog.DiscardHandler), Patience: math.MaxInt64}
	m.proto.Disabled = h.drawDisabled()
	m.health = &health{m: m, leave: map[chunk.Server]seed.Nanos{}, faults: map[chunk.Server]wire.FaultKind{}}
	m.cfg = writeback.Config{Memory: memory{}, Routes: m.health, Patience: math.MaxInt64, MaxDirty: int64(h.w.plan.age)}
	m.cfg.StripeMin, m.cfg.Retention = h.w.plan.shortest, writeback.FixedRetention(256<<10)
	m.cfg.Runs = writeback.FixedRun(64 << 10)           // as short as the writes are here
	if old := h.w.mounts; n < len(old) && !h.w.One(4) { // else the host has forgotten it
		m.ses.ID.Store(old[n].ses.ID.Load())
		m.ses.Tries.Store(old[n].ses.Tries.Load())
	}
	if h.w.access != nil && n > 0 {
		m.guest = &guest{}
	}
	if m.inactive = dircache.NewInactive(); m.guest != nil || h.w.naming != nil || h.w.plan.lives {
		m.async = newAsync(h.w, n)
	}
	h.w.Notef("%s starts; left is session %d", h, m.ses.ID.Load())
	m.Go(m.run)
	if h.w.naming == nil {
		m.Go(m.background)
		m.Go(m.releaser)
		m.Go(m.health.run)
	}
	return m
}

// succeed ends the session of the process that was killed here.
func (m *mount) succeed() {
	w := m.w
	for m.ses.ID.Load() != 0 {
		c, err := m.open(w.masters[m.at].addr())
		if err == nil {
			if m.call(c, &wire.SessionClose{}, nil) == nil {
				m.ses.Expire()
			}
			c.Close()
		}
		if m.guest != nil && m.ses.ID.Load() == 0 {
			break // at once, to meet what is under way
		}
		m.tryNext()
	}
	m.ses.Lease.Store(0)
}

// run keeps a connection to the master that leads.
func (m *mount) run() {
	w := m.w
	m.awaitKey()
	m.succeed()
	for {
		c, err := m.open(w.masters[m.at].addr())
		if err != nil {
			m.tryNext()
			continue
		}
		m.resend(c)
		for c.Err() == nil {
			m.ping(c)
			m.rest(c)
		}
		m.ses.Detach()
		m.pace = reconnect.Pace{}
	}
}

// tryNext turns to the next master. The product dials them side by side, so here they share one pause.
func (m *mount) tryNext() {
	w := m.w
	m.at = (m.at + 1) % len(w.masters)
	pause := seed.Nanos(m.pace.Next(0, 0)) / seed.Nanos(len(w.masters))
	w.Sleep(w.Between(pause/4, pause))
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
	if err := m.call(c, &wire.Who{WaitMillis: 100}, &who); err != nil || !who.Leads || !m.ses.Wants(who.Epoch) {
		if c.Close(); status.CodeOf(err) == status.LockedOut {
			m.lockedOut(err)
		}
		return nil, status.Errorf(status.NotLeader, "%s", addr)
	}
	open := m.ses.Open()
	open.Host, open.Mount, open.Held = m.host.name, "/mnt", m.held()
	m.ses.Date(open, time.Duration(w.Now), w.wall().UnixNano())
	if m.ses.Summarizes(who.Epoch, c.Features()) {
		m.summarize(open)
	}
	if g := m.guest; g != nil {
		open.Path, open.Locks = mountPath, g.locks.claims()
	}
	sent := w.Now
	answered, cond := false, seed.Cond{}
	c.Start(open, nil, func(r *link.Reply) {
		var reply wire.SessionReply
		err = r.Decode(&reply)
		r.Free()
		if err == nil && m.attach(open, &reply, sent).Reopen {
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
	if reconnect.Expired(err) && m.ses.ID.Load() != 0 {
		m.lost()
	}
	if status.CodeOf(err) == status.LockedOut {
		m.lockedOut(err)
	}
	return c, err
}

// attach takes over the answer to a SessionOpen.
func (m *mount) attach(open *wire.SessionOpen, reply *wire.SessionReply, sent seed.Nanos) reconnect.Outcome {
	o := m.ses.Opened(reply, nil)
	m.proto.SessionOpened(reply.Session)
	if m.connected = m.ses.Mark(); o.Began && m.async.queue != nil {
		m.async.begin(reply.Session)
	}
	if reply.Forked {
		m.async.numbers = nil
	}
	if m.guest != nil {
		m.ruled(reply, o)
	}
	lapsed := !m.alive()
	m.renewing()
	m.ses.Renew(time.Duration(sent), time.Duration(reply.LeaseMillis)*time.Millisecond)
	if m.guest != nil {
		m.guest.ousted = false
		defer m.w.access.oust() // the reply may be older than the rule
	}
	kept := map[inode.Ino]inode.Rights{}
	for _, k := range o.Kept {
		kept[k.Ino] = k.Rights
	}
	for _, f := range m.sorted() {
		if o.KeptCached && !slices.ContainsFunc(open.Held, func(h wire.Held) bool { return h.Ino == f.ino }) {
			if f.caps.Held() != 0 {
				m.w.stats.Warm.Unlisted++
			}
			continue
		}
		f.confirm(kept[f.ino])
		// Others may have seen the file without what the mount goes on with. What the answer to a change of
		// size or time says comes later.
		writes := m.w.naming == nil && !f.dir && !f.proto.Async.Making && f.caps.Holds(inode.W) && !f.caps.Shared()
		if lapsed && writes && !f.data.Stranded() && f.known && !f.half && f.timing == 0 {
			m.w.truth.regained(m, &f.attr)
		}
	}
	return o
}

// lost begins anew after the master has ended the session.
func (m *mount) lost() {
	m.w.Notef("%s: the master has ended session %d", m.host, m.ses.ID.Load())
	m.ses.Expire()
	if g := m.guest; g != nil {
		g.evicted, g.locks.held = true, nil
	}
	if m.async.queue != nil {
		m.dropAsync()
	}
	for _, k := range m.ses.Orphans() {
		k.Owner.finish(k.Err)
	}
	m.ses.Renumber()
}

// ping renews the lease.
func (m *mount) ping(c *link.Conn) {
	sent, answered := m.w.Now, false
	c.Start(&wire.Ping{}, nil, func(r *link.Reply) {
		answered = true
		if r.Err == nil {
			m.renewing()
			if m.ses.Renew(time.Duration(sent), time.Duration(sessionLease)); m.guest != nil {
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
	return !m.Dead() && m.ses.Left(time.Duration(m.w.Now)) > 0 && (m.guest == nil || !m.guest.ousted)
}

// held lists what must outlive the connection.
func (m *mount) held() []wire.Held {
	var claims reconnect.Claims
	for _, f := range m.sorted() {
		if f.life.InUse() {
			f.life.Hold()
		}
		claims.Add(wire.Held{Ino: f.ino, Rights: f.proto.Claim(), Open: f.life.InUse()})
	}
	return claims.List()
}

// summarize puts a filter in place of the claims that need no name.
func (m *mount) summarize(open *wire.SessionOpen) {
	open.Cached = inode.NewFilter(len(m.files))
	for _, f := range m.sorted() {
		if f.caps.Held() != 0 || m.w.One(4) { // the product's has false positives
			open.Cached.Add(f.ino)
		}
	}
	open.Held = slices.DeleteFunc(open.Held, func(h wire.Held) bool {
		return !reconnect.MustName(h) && !m.files[h.Ino].proto.Async.Any()
	})
}

// cached lists the inodes for wire.ListCached.
func (m *mount) cached() (inos []inode.Ino) {
	for _, f := range m.sorted() {
		if f.caps.Held() != 0 && !f.proto.Async.Making {
			inos = append(inos, f.ino)
		}
	}
	return inos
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
	k := &request{reply: reply, install: install}
	k.Owner, k.Req = k, req
	if c := m.ses.Begin(&k.Call); c != nil {
		m.send(c, k)
	}
	return k
}

func (m *mount) send(c *link.Conn, k *request) {
	c.Start(k.Req, nil, func(r *link.Reply) {
		err := r.Decode(k.reply)
		r.Free()
		switch {
		case err != nil && c.Err() != nil:
		case reconnect.Elsewhere(err):
			c.Close()
		case m.ses.Awaits(&k.Call, c):
			m.ses.Timeline.Saw(k.reply)
			k.finish(err)
			m.ses.End(&k.Call)
		}
	})
}

func (k *request) finish(err error) {
	if k.install != nil {
		k.install(k, err)
	}
	k.over, k.err = true, err
	k.done.Broadcast()
}

// resend sends what has no reply yet, and opens the connection for more.
func (m *mount) resend(c *link.Conn) {
	for list := m.ses.Resend(c); len(list) > 0; list = m.ses.Resend(c) {
		for _, k := range list {
			m.send(c, k)
			m.w.stats.Resent++
		}
	}
}
