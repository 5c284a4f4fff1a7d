package master

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/net/health"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/internal/chunks"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// newChunkManager makes the loop's first chunks.Manager. The loop has its connections to other voters by then.
func newChunkManager(l *loop) *chunks.Manager {
	c := &l.cfg
	cfg := chunks.Config{
		LazySync: c.Sync == journal.SyncQuorum,
		Dir:      c.Dir, RepairDelay: c.RepairDelay, RepairPerServer: c.RepairPerServer, MinCopies: c.MinCopies,
		RepairChunkSize: c.RepairChunkSize, BalanceSettle: c.BalanceSettle,
		StripeDelay: c.StripeDelay, StripeMin: c.StripeMin,
		ServerWait: c.ServerWait, Beat: c.Beat, OrderLimit: c.OrderLimit, Log: l.slog, Start: l.begun,
		Signer: wire.NewRingSigner(c.Keys), TopologyFile: c.TopologyFile, ReadText: c.ReadText,
		Clones: l.met.clones, Recoveries: l.met.reconciledChunks, LeaseFailures: l.met.leaseFails,
		StaleReaders: func() bool { return l.snapSweeper.busy() },
	}
	if l.net != nil {
		cfg.VoterHost = l.net.Host
	}
	if l.hand == nil { // a Manual has no network
		asMount := link.Config{Keys: c.Keys, Role: wire.RoleMount, Want: wire.RoleChunkd, Client: "varve " + c.Version}
		asMount.TLSOnly = l.published.tlsOnly.Load
		cfg.Probe = func(to wire.Replica) (wire.FaultKind, error) {
			return health.CheckPath(context.Background(), asMount, to)
		}
	}
	return chunks.New(chunkHost{host{l}}, cfg)
}

// chunkHost is the loop as a chunks.Host.
type chunkHost struct{ host }

func (h chunkHost) State() *state.State       { return h.l.st }
func (h chunkHost) Epoch() uint64             { return h.l.epoch }
func (h chunkHost) Index() uint64             { return h.l.index }
func (h chunkHost) Leased() bool              { return h.l.log.Leased() }
func (h chunkHost) HasSession(id uint64) bool { return h.l.sessions[id] != nil }

func (h chunkHost) Timer(d time.Duration, f func()) (stop func()) {
	return h.l.after(d, func() { h.Post(f) })
}

func (h chunkHost) LogFor(session uint64, op state.Op, done func(state.Result, error)) {
	h.l.logFor(h.l.sessions[session], op, done)
}

func (h chunkHost) RevokeWrite(ino inode.Ino) {
	for _, holder := range h.l.caps.Holders(nil, ino, 0, inode.W) {
		if s := h.l.sessions[holder.Session]; !s.mayBeCutOff(h.l) && !h.l.cfg.keepWriters { // the caller asks again
			h.l.caps.Revoke(nil, s.id, ino, inode.R|inode.D)
		}
	}
}

func (h chunkHost) MountsWithout(f wire.Features) []string {
	return h.mounts(func(s *session) bool { return s.peer != nil && !s.peer.Features().Has(f) })
}

func (h chunkHost) MountsAway() []string {
	return h.mounts(func(s *session) bool { return s.peer == nil })
}

// mounts names some of the mounts whose lease has not run out.
func (h chunkHost) mounts(want func(*session) bool) (names []string) {
	for _, s := range h.l.sessions {
		if !s.gone() && want(s) {
			names = append(names, s.host+":"+s.mount)
		}
	}
	slices.Sort(names)
	return names
}

// peerConn is a connection as a chunks.Conn.
type peerConn struct{ *link.Conn }

// peerOf wraps a connection, which may be nil.
func peerOf(c *link.Conn) chunks.Conn {
	if c == nil {
		return nil
	}
	return peerConn{c}
}

// mountOf describes the mount of a session, to which an answer goes on c. Its credential is that of the session, since
// c may be nil.
func mountOf(s *session, c *link.Conn) chunks.Mount {
	return chunks.Mount{Conn: peerOf(c), Features: featuresOf(s), Rule: s.rule(), Key: s.key}
}

func (c peerConn) Start(m, reply wire.Message, done func(error)) {
	c.Conn.Start(m, nil, func(r *link.Reply) {
		err := r.Decode(reply)
		r.Free()
		done(err)
	})
}

func (c peerConn) Ends() (local, remote netip.Addr) {
	_, addr := c.Peer()
	return hostOf(c.LocalAddr().String()), hostOf(addr)
}

// hostOf is the IP address in host:port; the zero Addr if there is none.
func hostOf(addr string) netip.Addr {
	p, _ := netip.ParseAddrPort(addr)
	return p.Addr().Unmap()
}

// waitingRequest is a request as a chunks.Waiter.
type waitingRequest struct {
	l *loop
	q *request
}

func (w waitingRequest) Retry() { w.q.again() }

func (w waitingRequest) Patience() time.Time {
	if w.q.patience.IsZero() {
		w.q.patience = w.l.now.Add(w.l.cfg.ServerWait)
	}
	return w.q.patience
}

// waitingChange is a change that has begun as a chunks.Change. Its patience is that of its request.
type waitingChange struct{ *change }

func (c waitingChange) Session() uint64     { return sessionID(c.s) }
func (c waitingChange) Patience() time.Time { return waitingRequest{c.loop, c.q}.Patience() }

func (c waitingChange) MarkPolled() (before bool) {
	before, c.heard = c.heard, true
	return before
}
