package chunkd

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/internal/net/health"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	peerRetry = 300 * time.Millisecond // after a failed dial, calls fail at once for this long
	peerGrace = 5 * time.Minute        // for the orders that still use a connection which was replaced
	peerQueue = 16 << 20               // bytes that may wait for a dial
	peerMany  = 256                    // more peers than this: forget the dead ones
	copyPeer  = -1                     // peerKey.rest of connections for Replicate
	partPeer  = -2                     // and of those for the writes of Recode, which must hold up neither reads nor chains
)

// peerKey names a connection to another server. rest is the number of servers
// that follow it in the chain: a read goroutine that waits for room on such a
// connection only ever waits for a server whose own forwarding waits for one
// with a smaller rest, so the waits of all servers form no circle. Each chunk stays with one lane of
// Config.Lanes, so that its writes keep their order.
type peerKey struct {
	wire.Replica
	rest, lane int
	encrypt    link.Encryption // at least, whatever the settings say
}

// peers are the connections to other chunkservers, made when needed.
type peers struct {
	cfg     link.Config
	timeout time.Duration // of a dial
	health  *health.Monitor

	mu     sync.Mutex
	all    map[peerKey]*peer
	closed bool
}

func newPeers(cfg link.Config, timeout time.Duration, m *health.Monitor) *peers {
	return &peers{cfg: cfg, timeout: timeout, health: m, all: make(map[peerKey]*peer)}
}

// abort ends the connections to a server: what waits on them fails with why.
func (ps *peers) abort(to wire.Replica, why error) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for k, p := range ps.all {
		if c := p.live.Load(); k.Replica == to && c != nil {
			c.Abort(why)
		}
	}
}

func (ps *peers) get(k peerKey) *peer {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p := ps.all[k]
	if p == nil {
		if len(ps.all) > peerMany {
			for k, p := range ps.all {
				if p.idle() {
					delete(ps.all, k)
				}
			}
		}
		p = &peer{owner: ps, to: k.Replica, chain: k.rest != copyPeer, encrypt: k.encrypt}
		p.room.L = &p.mu
		ps.all[k] = p
	}
	return p
}

// conn gives a live connection for calls that may wait.
func (ps *peers) conn(ctx context.Context, k peerKey) (*link.Conn, error) {
	type result struct {
		c   *link.Conn
		err error
	}
	ch := make(chan result, 1)
	ps.get(k).do(0, func(c *link.Conn, err error) { ch <- result{c, err} })
	select {
	case r := <-ch:
		return r.c, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (ps *peers) close() {
	ps.mu.Lock()
	ps.closed = true
	all := ps.all
	ps.mu.Unlock()
	for _, p := range all {
		p.mu.Lock()
		if p.conn != nil {
			p.conn.Close()
		}
		p.mu.Unlock()
	}
}

func (ps *peers) isClosed() bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.closed
}

// peer is one connection to another server, or the attempt to have one.
type peer struct {
	owner *peers
	to    wire.Replica
	chain bool                      // writes go this way
	live  atomic.Pointer[link.Conn] // conn, for those who cannot wait for mu: back-pressure holds it

	encrypt link.Encryption // see peerKey

	mu      sync.Mutex
	room    sync.Cond // waiting has shrunk
	conn    *link.Conn
	dialing bool
	queue   []func(*link.Conn, error) // in order, while dialing
	waiting int                       // bytes of queue
	retry   time.Time                 // no dial before
	err     error                     // of the last dial
}

// do calls f with a live connection, or with the reason why there is none: here
// and now if that is known, else when it is. Calls come in the order of do, so
// that what f sends keeps its order, too. It blocks only for back-pressure.
func (p *peer) do(bytes int, f func(*link.Conn, error)) {
	p.mu.Lock()
	for p.dialing && p.waiting > peerQueue {
		p.room.Wait()
	}
	switch {
	case p.dialing:
		p.queue = append(p.queue, f)
		p.waiting += bytes
	case p.conn != nil && p.conn.Err() == nil:
		f(p.conn, nil) // under mu, for the order
	case time.Now().Before(p.retry):
		err := p.err
		p.mu.Unlock()
		f(nil, err)
		return
	default:
		p.dialing = true
		p.queue = append(p.queue, f)
		p.waiting += bytes
		go p.dial()
	}
	p.mu.Unlock()
}

func (p *peer) dial() {
	cfg := p.owner.cfg
	cfg.HandshakeTimeout, cfg.SmallPackets = p.owner.timeout, p.owner.health.SmallPackets(p.to)
	cfg.Encrypt = max(cfg.Encrypt, p.encrypt)
	var c *link.Conn
	var err error
	if p.chain {
		err = p.owner.health.Blocked(p.to)
	}
	if err == nil {
		c, err = link.DialServer(context.Background(), p.to, cfg)
	}
	if err != nil {
		p.owner.health.Doubt(p.to)
	}
	p.live.Store(c)
	p.mu.Lock()
	if err == nil {
		p.conn, p.err = c, nil
	} else {
		p.conn, p.err, p.retry = nil, err, time.Now().Add(peerRetry)
	}
	for _, f := range p.queue {
		f(p.conn, err)
	}
	p.queue, p.waiting, p.dialing = nil, 0, false
	p.room.Broadcast()
	p.mu.Unlock()
	if c != nil && p.owner.isClosed() {
		c.Close()
	}
}

// replace makes a new connection in place of old, and fails no call. For a chain, new writes wait until those on old
// are answered, so that they keep their order. That takes no longer than limit.
func (p *peer) replace(old *link.Conn, ordered bool, limit time.Duration) {
	p.mu.Lock()
	if p.dialing || p.conn != old {
		p.mu.Unlock()
		return
	}
	p.dialing = true
	p.mu.Unlock()
	for end := time.Now().Add(limit); ordered && old.Pending() > 0; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			old.Abort(status.Errorf(status.Timeout, "%s has not answered for %v", p.to.Addr, limit))
		}
	}
	p.dial()
}

// leaveFallback is routes.Config.Leave.
func (s *Server) leaveFallback(old *link.Conn) {
	s.peers.mu.Lock()
	defer s.peers.mu.Unlock()
	for k, p := range s.peers.all {
		if p.live.Load() == old {
			go p.replace(old, k.rest >= 0, s.cfg.HopTimeout)
		}
	}
	go func() {
		defer old.Close()
		select {
		case <-time.After(peerGrace):
		case <-old.Done():
		case <-s.ctx.Done():
		}
	}()
}

// idle tells whether nothing is lost when the peer is forgotten.
func (p *peer) idle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.dialing && (p.conn == nil || p.conn.Err() != nil)
}

// doubt has the path to another server checked after a failure that may be the path's.
func (s *Server) doubt(to wire.Replica, err error) {
	if code := status.CodeOf(err); code == status.Closed || code == status.Timeout {
		s.health.Doubt(to)
	}
}

// redial ends the connections to another server or to a master: see health.Monitor.Redial.
func (s *Server) redial(to wire.Replica, why error) {
	s.peers.abort(to, why)
	for _, a := range s.agents {
		if c := a.conn.Load(); to == health.Master(a.addr) && c != nil {
			c.Abort(why)
		}
	}
}
