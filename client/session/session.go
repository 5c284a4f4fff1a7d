package session

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/internal/saved"
	"github.com/varvefs/varve/clock"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/reconnect"
	"github.com/varvefs/varve/internal/net/backoff"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	backoffMin  = reconnect.Shortest
	backoffMax  = time.Second
	connectTime = 3 * time.Second // for connection, handshake and the first SessionOpen
	doubtAfter  = time.Second     // a ping that takes longer may be stuck behind a large packet
)

// Config says whose session it is, and with which masters.
type Config struct {
	Masters []string         // host:port of each master's client port
	Host    string           // name of this host, for status
	Mount   string           // mount point, for status
	Mode    string           // see wire.SessionOpen
	Path    string           // directory of the file system that is the root
	Timeout time.Duration    // of one call; 0 waits for ever
	Link    link.Config      // of connections to masters; with Log and Metrics
	Tell    func(*link.Conn) // runs with each ping, for what else is to be told; nil: nothing
	Paths   Paths            // nil: all carry large packets

	Credential Credential // nil: Link has the cluster key
	// Rule (may be nil) hears the rule of each SessionReply, before Owner.Began and Owner.Kept.
	Rule func(*auth.Rule)

	// LocksLost (may be nil) hears of advisory locks that others may have held, with one lock for each owner and
	// file. It runs behind Owner.Kept, before the lease is renewed and before any request is sent again.
	LocksLost func([]wire.HeldLock)
	// Opened (may be nil) hears each SessionReply last of all, on the read goroutine.
	Opened func(*wire.SessionReply)
	// Lapsed (may be nil) hears that the lease has run out. It must not wait.
	Lapsed func()
	// InUse (may be nil) reports whether files are open or being written. Then a reconnect does not back off for long.
	InUse func() bool

	Summarizer Summarizer // nil: a new leader gets all that Owner.Describe says

	// State (may be nil) keeps the session and its locks for a successor. A session that it has already goes on.
	State *saved.State
}

// Summarizer spares a new leader the list of what the Owner merely has cached.
type Summarizer interface {
	// Summarize takes the place of Owner.Describe, and fills in Cached, too.
	Summarize(open *wire.SessionOpen)
	// KeptNamed takes the place of Owner.Kept if the master confirms all that open has not named.
	KeptNamed(open *wire.SessionOpen, held []wire.Held)
}

// Paths knows which paths to masters lose large packets.
type Paths interface {
	// SmallPackets says whether a new connection is to have link.Config.SmallPackets.
	SmallPackets(addr string) bool
	// Doubt says that a connection does not answer.
	Doubt(addr string)
}

// Owner keeps what a session is good for. Its methods must not wait for a master.
type Owner interface {
	// Describe fills in what a master has to know when it takes the session: ReadOnly and Held.
	Describe(open *wire.SessionOpen)
	// Began says that a new session has begun, and Kept which capabilities the master confirms. Both run
	// on the read goroutine, before any later frame is looked at.
	Began(session uint64, cluster string)
	Kept(held []wire.Held)
	// Lost says that the master has ended the session.
	Lost()
	// Serve takes a request of the master, on the read goroutine. It belongs to the
	// Owner until Free.
	Serve(r *link.Request)
	// Ping runs before each ping and returns what reads the answer.
	Ping() (answered func(*link.Reply))
	// Woke says that the host has slept, so that whoever was promised anything for a time may
	// believe in it for too long; alive: the lease has not run out meanwhile.
	Woke(alive bool)
}

// Session is one session, over all its connections. Its methods may be called from any goroutine.
type Session struct {
	cfg    Config
	owner  Owner
	log    *slog.Logger
	ctx    context.Context // over when the session is closed or locked out
	cancel context.CancelCauseFunc
	wg     sync.WaitGroup

	// core decides. It is guarded by mu, but for its atomic fields. Its clock is clock.Boot, so that the lease runs out
	// while the host sleeps, too.
	core reconnect.Machine[*Call, *link.Conn]

	time      clock.Remote  // the master's
	leaseTime atomic.Int64  // a time.Duration
	reopens   atomic.Uint64 // calls of Reopen
	ending    atomic.Bool   // End was called
	ended     atomic.Bool   // and the master no longer knows the session
	notes     atomic.Bool   // all masters know wire.Note
	tlsOnly   atomic.Bool   // see TLSOnly
	sessions  atomic.Uint32 // of the cluster

	latest atomic.Pointer[link.Conn] // on which the session is, or is being opened

	mu         sync.Mutex
	closed     bool
	cluster    string // whose session it is; "" before the first
	waits      map[wire.Kind]*metrics.Counter
	handshakes map[string]*backoff.Handshakes
	scouts     []string      // addresses of masters that are asked who leads
	reached    int           // connections that they have
	failedOver time.Time     // when a new leader was last heard of
	newLeader  string        // at which address
	stirred    time.Time     // when a master was last reached or lost
	stirs      chan struct{} // closed at the next time

	lockOut sync.Once
	offers  chan offer // masters that lead
	locks   lockBook

	reconnects *metrics.Counter
	calls      *metrics.Histogram
}

// New returns a session that has not begun. Requests wait until it has.
func New(cfg Config, owner Owner) *Session {
	s := &Session{
		cfg: cfg, owner: owner, log: cfg.Link.Log,
		waits:  make(map[wire.Kind]*metrics.Counter),
		offers: make(chan offer), stirs: make(chan struct{}), stirred: time.Now(),
		reconnects: cfg.Link.Metrics.GetOrCreateCounter("varve_client_master_reconnects_total"),
		calls:      cfg.Link.Metrics.GetOrCreateHistogram("varve_client_master_call_seconds"),
	}
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	s.inherit()
	s.locks.load(cfg.State)
	return s
}

// ID is the number of the session.
func (s *Session) ID() uint64 { return s.core.ID.Load() }

// Epoch is the term of the master that leads.
func (s *Session) Epoch() uint64 { return s.core.Epoch.Load() }

// Opens grows with each attempt to open the session on a connection.
func (s *Session) Opens() uint64 { return s.core.Tries.Load() }

// Root is the inode of Config.Path.
func (s *Session) Root() inode.Ino { return inode.Ino(s.core.Root.Load()) }

// Features are those of the connection on which the session is open, or is being opened.
func (s *Session) Features() wire.Features { return s.latest.Load().Features() }

// Cluster is the identity of the cluster.
func (s *Session) Cluster() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cluster
}

// Left is how long capabilities are still good.
func (s *Session) Left() time.Duration { return s.core.Left(clock.Boot()) }

// Lease is for how long an answer of the master renews them.
func (s *Session) Lease() time.Duration { return time.Duration(s.leaseTime.Load()) }

// Alive says whether capabilities are good now.
func (s *Session) Alive() bool { return s.Left() > 0 }

// Waiting is the number of requests without an answer.
func (s *Session) Waiting() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.core.Waiting()
}

// Open makes the first connection, so that a wrong key or path is an error of its caller.
func (s *Session) Open(ctx context.Context) error {
	alarm, err := clock.NewAlarm()
	if err != nil {
		return err
	}
	context.AfterFunc(s.ctx, func() { _ = alarm.Close() })
	s.wg.Go(func() { s.watch(alarm, clock.Slept) }) // an inherited lease may end before a master answers
	for wait := backoffMin; ; wait = min(2*wait, backoffMax) {
		conn, addr, err := s.connect(ctx)
		if err == nil {
			s.firstTime(ctx, conn)
			s.scoutFor(addr, conn)
			for _, addr := range s.cfg.Masters {
				s.scoutFor(addr, nil)
			}
			s.wg.Go(func() { s.run(conn) })
			return nil
		}
		if hopeless(err) || ctx.Err() != nil {
			return err
		}
		s.log.Info("no master answers yet", "err", err)
		if !sleep(ctx, wait) {
			return err
		}
	}
}

// sleep returns false when ctx was over first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// hopeless says whether trying again cannot help.
func hopeless(err error) bool {
	switch status.CodeOf(err) {
	case status.BadKey, status.BadVersion, status.BadMessage, status.NotFound, status.NotDir,
		status.Access, status.Perm, status.ReadOnly, status.Invalid, status.Unsupported, status.LockedOut:
		return true
	}
	return errors.Is(err, ErrForeign) || errors.Is(err, ErrEnded)
}

// run keeps a connection until the session is closed.
func (s *Session) run(conn *link.Conn) {
	for {
		o := s.ping(conn)
		s.detach()
		part(conn)
		if conn = s.next(o); conn == nil {
			return
		}
		s.reconnects.Inc()
		s.log.Info("connected to the master again", slog.Uint64("session", s.ID()))
	}
}

func (s *Session) detach() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.core.Detach()
}

// wants reports whether the session is to go to the master of an offer.
func (s *Session) wants(o offer) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.core.Wants(o.epoch)
}

// connected returns the connection to the master that leads, or nil.
func (s *Session) connected() *link.Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.core.Conn()
}

// hangUp has the session taken up again on another connection.
func (s *Session) hangUp() {
	if conn := s.connected(); conn != nil {
		conn.Close()
	}
}

// Redial ends the connection of the session if it leads to the master at addr. The session goes on on another one.
func (s *Session) Redial(addr string, why error) {
	if conn := s.latest.Load(); conn != nil && conn.Value().(*handler).addr == addr {
		conn.Abort(why)
	}
}

// Reopen tells the master again what Owner.Describe says.
func (s *Session) Reopen() {
	s.reopens.Add(1)
	s.hangUp()
}

// handler takes the requests of a master on one connection.
type handler struct {
	owner Owner
	addr  string
	file  *auth.File    // with which the connection was made; nil: with the cluster key
	paths Paths         // may be nil
	ended chan struct{} // closed behind the last frame
}

// Opened does nothing: the session begins with SessionOpen.
func (h *handler) Opened(*link.Conn) {}

// Closed notes that nothing comes any more. Only silence casts doubt on the path: a master that hangs up on all mounts
// must not be probed by all of them.
func (h *handler) Closed(_ *link.Conn, err error) {
	if status.CodeOf(err) == status.Timeout {
		h.doubt()
	}
	close(h.ended)
}

func (h *handler) doubt() {
	if h.paths != nil {
		h.paths.Doubt(h.addr)
	}
}

// Serve hands a request on.
func (h *handler) Serve(_ *link.Conn, r *link.Request) { h.owner.Serve(r) }

// part closes a connection to a master and waits until its last frame was dealt
// with. What is said to the next master about capabilities must not be changed by a
// grant that was still on its way.
func part(conn *link.Conn) {
	conn.Close()
	<-conn.Value().(*handler).ended
}

// ping renews the lease until the connection dies, or another master leads.
func (s *Session) ping(conn *link.Conn) *offer {
	lease := s.Lease()
	every := max(lease/4, 50*time.Millisecond)
	t := time.NewTicker(every)
	defer t.Stop()
	s.renew(conn, lease)
	for {
		select {
		case <-conn.Done():
			return nil
		case <-s.ctx.Done():
			return nil
		case o := <-s.offers:
			if s.wants(o) {
				s.log.Info("another master leads", "epoch", o.epoch)
				return &o
			}
			o.taken <- false
			continue
		case <-t.C:
			s.renew(conn, lease)
		}
	}
}

// renew sends a Ping, whose answer renews the lease.
func (s *Session) renew(conn *link.Conn, lease time.Duration) {
	sent, answered := clock.Boot(), s.owner.Ping()
	late := time.AfterFunc(doubtAfter, conn.Value().(*handler).doubt)
	conn.Start(&wire.Ping{}, nil, func(r *link.Reply) {
		defer r.Free()
		late.Stop()
		if r.Err == nil {
			s.extendLease(sent, lease)
			s.noteLacking(conn, r)
			answered(r)
		} else if conn.Err() == nil && !s.ending.Load() { // else the answer to SessionClose is still to come
			conn.Close() // it knows no such session: open it again
		}
	})
	s.askTime(conn, func() {})
	s.askMasters(conn)
	if s.cfg.Tell != nil {
		s.cfg.Tell(conn)
	}
}

// Renew pings the master now, and returns when the answer has renewed the lease.
func (s *Session) Renew(ctx context.Context) error {
	sent := clock.Boot()
	return s.Do(ctx, &wire.Ping{}, &wire.PingReply{}, func(_ *Call, err error) {
		if err == nil && !s.Alive() { // else a later Ping or SessionOpen has renewed it for longer
			s.extendLease(sent, s.Lease())
		}
	})
}

// noteLacking learns from the answer to a Ping whether all masters have notes, and whether TLS is required. An
// older master has to be asked.
func (s *Session) noteLacking(conn *link.Conn, r *link.Reply) {
	if conn.Has(wire.Negotiation) {
		var reply wire.PingReply
		answered := r.Decode(&reply) == nil
		s.notes.Store(answered && (conn.Features() &^ reply.Lacking).Has(wire.Notes))
		if answered {
			s.tlsOnly.Store(reply.TLSOnly)
			s.sessions.Store(reply.Sessions)
		}
		return
	}
	conn.Start(&wire.KnowsNotes{}, nil, func(r *link.Reply) {
		if conn.Err() == nil {
			s.notes.Store(r.Err == nil)
		}
		r.Free()
	})
}

// Notes says whether the chunkservers may keep for the masters what those do not know yet (wire.Note).
func (s *Session) Notes() bool { return s.notes.Load() }

// TLSOnly reports whether the leader has last said that the cluster requires TLS.
func (s *Session) TLSOnly() bool { return s.tlsOnly.Load() }

// connect tries every master once, for the first session.
func (s *Session) connect(ctx context.Context) (conn *link.Conn, addr string, err error) {
	err = tryEach(s.cfg.Masters, func(at string) (named []string, err error) {
		if conn, err = s.dial(ctx, at); err != nil {
			return nil, err
		}
		if addr, err = at, s.openFirst(ctx, conn); err != nil {
			named = append(namedBy(ctx, conn), at)
			part(conn)
		}
		return named, err
	})
	return conn, addr, err
}

// tryEach tries one master after the other, until one agrees or refuses for good. For a master that was reached and
// has refused, try names it and those that it knows: they are tried, too. A wrong key counts only if no master was
// reached with it: one of them may have been left behind by a change of the cluster key.
func tryEach(masters []string, try func(addr string) (named []string, err error)) error {
	var errs []error
	var wrongKey error
	rightKey := false
	for i := 0; i < len(masters); i++ {
		named, err := try(masters[i])
		masters = withMasters(masters, named)
		switch rightKey = rightKey || len(named) > 0; {
		case status.CodeOf(err) == status.BadKey:
			wrongKey = err
		case err == nil || hopeless(err):
			return err
		default:
			errs = append(errs, err)
		}
	}
	if wrongKey != nil && !rightKey {
		return wrongKey
	}
	return errors.Join(errs...)
}

// openOn opens the session, or takes it up, on a connection to the master that leads in epoch; 0: that is not known. It
// waits for as long as ctx and the connection last: to send all again would only add to the work of a busy master.
func (s *Session) openOn(ctx context.Context, conn *link.Conn, epoch uint64) error {
	s.latest.Store(conn)
	reopens := s.reopens.Load()
	defer time.AfterFunc(connectTime, conn.Value().(*handler).doubt).Stop()
	locks, more := s.lockClaims()
	unclaimed, err := claimAhead(ctx, conn, more)
	if err != nil {
		return err
	}
	open := s.core.Open()
	open.Host, open.Mount, open.Path, open.Locks = s.cfg.Host, s.cfg.Mount, s.cfg.Path, locks
	open.Mode = s.cfg.Mode
	if s.cfg.Summarizer != nil && s.core.Summarizes(epoch, conn.Features()) {
		s.cfg.Summarizer.Summarize(open)
	} else {
		s.owner.Describe(open)
	}
	sent := clock.Boot()
	s.date(open, sent)
	done, refused := make(chan error, 1), false
	conn.Start(open, nil, func(r *link.Reply) {
		var reply wire.SessionReply
		err := r.Decode(&reply)
		r.Free()
		if err == nil {
			o := s.core.Opened(&reply, unclaimed)
			if refused = o.Reopen; refused {
				s.locks.loseAll()
			}
			s.locks.lose(o.LostLocks)
			if f := conn.Value().(*handler).file; f != nil {
				s.cfg.Credential.Accepted(f)
			}
			s.attach(open, &reply, o, sent)
		}
		done <- err
	})
	select {
	case err = <-done:
	case <-ctx.Done():
		conn.Value().(*handler).doubt()
		conn.Close()
		err = <-done
	}
	if refused {
		conn.Close()
	} else if err == nil {
		conn.ExchangeFeatures()
		s.failFenced()
		s.resend(conn)
		if s.reopens.Load() != reopens {
			conn.Close() // see Reopen
		}
	}
	return err
}

// attach runs on the read goroutine, before the new connection brings any revocation.
func (s *Session) attach(open *wire.SessionOpen, reply *wire.SessionReply, o reconnect.Outcome, sent time.Duration) {
	s.notes.Store(false) // until this master says so
	lease := time.Duration(reply.LeaseMillis) * time.Millisecond
	s.leaseTime.Store(int64(lease))
	s.mu.Lock()
	s.cluster = reply.Cluster
	s.mu.Unlock()
	if s.cfg.Rule != nil {
		s.cfg.Rule(reply.Rule)
	}
	reply.Kept = o.Kept
	if o.Began {
		s.owner.Began(reply.Session, reply.Cluster)
	}
	if o.KeptCached && len(open.Cached) > 0 {
		s.cfg.Summarizer.KeptNamed(open, reply.Kept)
	} else {
		s.owner.Kept(reply.Kept)
	}
	s.reportLostLocks()
	s.save()
	s.extendLease(sent, lease)
	if s.cfg.Opened != nil {
		s.cfg.Opened(reply)
	}
}

// resend sends what has no reply yet, and opens the connection for new calls.
func (s *Session) resend(conn *link.Conn) {
	for {
		s.mu.Lock()
		again := s.core.Resend(conn)
		if s.closed {
			conn.Close()
		}
		s.mu.Unlock()
		if len(again) == 0 {
			return
		}
		if conn.Err() != nil {
			continue // they go on the next one
		}
		for _, k := range again {
			s.send(conn, k)
		}
		conn.Flush()
	}
}

// lost begins anew after the master said that the session no longer exists.
func (s *Session) lost() {
	s.log.Error("the master has ended this session: locks and unwritten data may be lost",
		"session", s.ID())
	s.core.Expire()
	s.locks.loseAll()
	s.owner.Lost()
	s.mu.Lock()
	orphans := s.core.Orphans()
	s.mu.Unlock()
	for _, k := range orphans {
		k.Owner.install(k.Err)
		k.Owner.end(k.Err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.core.Renumber()
}

// endPatience is how long End waits for a connection: as long as a change of the leader takes.
const endPatience = 1500 * time.Millisecond

// End closes the session at the master. If the connection is lost meanwhile it asks the next leader, but it does not
// wait for masters that are away.
func (s *Session) End(ctx context.Context) error {
	s.ending.Store(true)
	for since := time.Now(); !s.ended.Load(); {
		if s.ctx.Err() != nil {
			return caller.Ended(s.ctx)
		}
		err := status.Errorf(status.Closed, "no master is connected")
		if conn := s.connected(); conn != nil {
			err = conn.Call(ctx, &wire.SessionClose{}, nil, nil)
			if err == nil || conn.Err() == nil && !reconnect.Elsewhere(err) && status.CodeOf(err) != status.Stale {
				return err
			}
			conn.Close() // the next SessionOpen tells whether it has ended
			since = time.Now()
		}
		if time.Since(since) > endPatience || s.Left() < -endPatience || !sleep(ctx, backoffMin) {
			return err
		}
	}
	return nil
}

// Try asks the master, if there is a connection. Unlike Do it sends nothing again.
func (s *Session) Try(ctx context.Context, req, reply wire.Message) error {
	conn := s.connected()
	if conn == nil {
		return status.Errorf(status.Closed, "no master is connected")
	}
	return conn.Call(ctx, req, nil, reply)
}

// Close fails all calls that still wait, and waits for the goroutines of the session.
func (s *Session) Close() {
	s.cancel(nil)
	s.shut()
	s.wg.Wait()
}

// shut fails the calls that wait, and all later ones.
func (s *Session) shut() {
	s.mu.Lock()
	s.closed = true
	conn, pending := s.core.Conn(), s.core.Pending()
	for _, k := range pending {
		s.core.End(k)
	}
	s.mu.Unlock()
	if conn != nil {
		conn.Close()
	}
	for _, k := range pending {
		k.Owner.end(caller.Ended(s.ctx))
	}
}
