package routes

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/internal/net/resolve"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	headStart   = 100 * time.Millisecond // for the TCP connection to the first address, before the others are tried
	stagger     = 25 * time.Millisecond  // between the dials of two further addresses
	lookupWait  = 250 * time.Millisecond // for the leader, before the addresses of its last answer are used
	lookupLimit = 2 * time.Second        // replaces lookupWait if a dial would fail without the answer
	lookupAgain = time.Second
)

// Config is what the owner of a Table provides.
type Config struct {
	// Prefer is the cluster network. Of a chunkserver that has no address there, the primary one is preferred.
	Prefer Network
	// Ask calls the leader, and fails rather than wait for another one.
	Ask func(ctx context.Context, req, reply wire.Message) error
	// Link is the configuration of probes.
	Link func() link.Config
	// Leave is called once for each connection to a fallback address, when a preferred one works. It must not block.
	Leave func(*link.Conn)
}

// Table knows at which address each chunkserver was last reached. Any goroutine may call its methods.
type Table struct {
	cfg     Config
	connect func(ctx context.Context, addr string, cfg link.Config) (*link.Conn, error)

	mu     sync.Mutex
	routes map[wire.Replica]*route
}

// route is the way to one chunkserver. Table.mu guards all but to.
type route struct {
	to wire.Replica

	announced []string
	absent    bool          // the leader has last said that the chunkserver is not connected
	asked     time.Time     // when the last lookup began
	answered  chan struct{} // closed when the last lookup has ended

	at      string // the address that is tried first; "": none has worked yet
	conns   []leg
	checked time.Time // when at was last changed or probed
	fault   error     // of the preferred addresses, in a probe that has reached another one
	stale   bool      // the chunkserver was last dialed under another primary address
}

// leg is a connection with the address that was dialed.
type leg struct {
	conn *link.Conn
	addr string
}

func (l leg) close()      { l.conn.Close() }
func (l leg) ended() bool { return l.conn.Err() != nil }

// New returns an empty table. Its owner calls Run.
func New(cfg Config) *Table {
	connect := func(ctx context.Context, addr string, cfg link.Config) (*link.Conn, error) {
		return link.Dial(ctx, "tcp", addr, cfg, nil)
	}
	return &Table{cfg: cfg, connect: connect, routes: map[wire.Replica]*route{}}
}

// Dial implements link.Router. If no address works, the error is that of the one which was tried first.
func (t *Table) Dial(ctx context.Context, to wire.Replica, cfg link.Config) (*link.Conn, error) {
	r, first := t.route(to)
	if first == "" && len(t.cfg.Prefer) > 0 {
		preferred, _ := t.lookup(ctx, r, false)
		first = preferred[0]
	}
	l, err := t.race(ctx, r, cmp.Or(first, to.Addr), cfg)
	if err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.at != l.addr {
		r.at, r.checked = l.addr, time.Now()
	}
	r.conns = append(slices.DeleteFunc(r.conns, leg.ended), l)
	for known, other := range t.routes {
		if known.Server == to.Server {
			other.stale = other != r
		}
	}
	return l.conn, nil
}

func (t *Table) route(to wire.Replica) (r *route, at string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r = t.routes[to]; r == nil {
		r = &route{to: to}
		t.routes[to] = r
	}
	return r, r.at
}

// race dials the address first, and the others if that fails or TCP gets no answer there. A slow handshake does not
// start the others, since a busy server is as busy at each address; nor does a handshake that times out at the address
// which last worked. A server that the leader has lost gets only the first attempt, so that no caller waits for
// addresses that drop packets.
func (t *Table) race(ctx context.Context, r *route, first string, cfg link.Config) (leg, error) {
	var connected atomic.Bool
	var firstErr error
	failed, watched := make(chan struct{}), cfg
	watched.Connected = func() { connected.Store(true) }
	l, err := resolve.Hedge(ctx, []bool{true, false}, headStart, func(ctx context.Context, isFirst bool) (l leg, _ error) {
		if isFirst {
			if l, firstErr = t.attempt(ctx, r, first, watched); firstErr != nil {
				close(failed)
			}
			return l, firstErr
		}
		if connected.Load() {
			select {
			case <-failed:
			case <-ctx.Done():
				return l, ctx.Err()
			}
			if _, at := t.route(r.to); at == first && status.CodeOf(firstErr) == status.Timeout {
				return l, firstErr
			}
		}
		others := slices.DeleteFunc(slices.Concat(t.lookup(ctx, r, true)), func(addr string) bool { return addr == first })
		if t.isAbsent(r) {
			return l, status.NotKnown
		}
		return t.anyOf(ctx, r, others, cfg)
	}, leg.close)
	if err != nil {
		return l, firstErr
	}
	return l, nil
}

func (t *Table) isAbsent(r *route) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return r.absent
}

// anyOf connects to the address that answers first.
func (t *Table) anyOf(ctx context.Context, r *route, addrs []string, cfg link.Config) (leg, error) {
	if len(addrs) == 0 {
		return leg{}, status.NotKnown
	}
	try := func(ctx context.Context, addr string) (leg, error) { return t.attempt(ctx, r, addr, cfg) }
	return resolve.Hedge(ctx, addrs, stagger, try, leg.close)
}

// attempt dials one address. The handshake verifies the server's identity, unless the server is too old to give it. A
// server that old announces no addresses either, so at any but the primary address it must be the wrong one.
func (t *Table) attempt(ctx context.Context, r *route, addr string, cfg link.Config) (leg, error) {
	cfg.Peer = r.to.Server.String()
	conn, err := t.connect(ctx, addr, cfg)
	if err == nil && addr != r.to.Addr && !conn.Has(wire.PeerNames) {
		conn.Close()
		return leg{}, status.Errorf(status.WrongPeer, "the chunkserver at %s does not give its identity", addr)
	}
	return leg{conn, addr}, err
}

// rank splits the addresses of a route into preferred ones, at least one, and fallbacks. mu is held.
func (t *Table) rank(r *route) (preferred, fallback []string) {
	in, out := t.cfg.Prefer.Split(append([]string{r.to.Addr}, r.announced...))
	if len(in) == 0 {
		return out[:1], out[1:]
	}
	return in, out
}

// lookup asks the leader for the route's addresses, and returns them as rank does. A late answer serves the next
// caller. needed says that the first address has failed.
func (t *Table) lookup(ctx context.Context, r *route, needed bool) (preferred, fallback []string) {
	t.mu.Lock()
	if time.Since(r.asked) >= lookupAgain {
		r.asked, r.answered = time.Now(), make(chan struct{})
		go t.ask(r, r.answered)
	}
	answered, wait := r.answered, lookupWait-time.Since(r.asked)
	if needed && r.at == "" && len(r.announced) == 0 {
		wait = lookupLimit
	}
	t.mu.Unlock()
	select {
	case <-answered:
	case <-time.After(wait):
	case <-ctx.Done():
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.rank(r)
}

func (t *Table) ask(r *route, answered chan<- struct{}) {
	defer close(answered)
	ctx, cancel := context.WithTimeout(context.Background(), lookupLimit)
	defer cancel()
	var reply wire.AddressesReply
	err := t.cfg.Ask(ctx, &wire.Addresses{Server: r.to.Server}, &reply)
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.absent = status.CodeOf(err) == status.NotKnown; err == nil {
		r.announced = reply.Addrs
	}
}
