// Package servers has a client's connections to the chunkservers: where they are, which of them were
// ever reached, and how busy and how quick they are with reads. The reading and the writing side of
// package client use it; they say what is sent. A Set owns the connections, and what it gives away
// is good until it is closed.
//
// Locks: that of a connection's lane is held while it is made, and Set.mu may be taken then. Neither
// is held while anything else of the client is locked.
package servers

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/net/health"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	dialTimeout = 500 * time.Millisecond // a chunkserver that takes longer is skipped
	patientDial = 5 * time.Second        // by a client that may be at another site
	dialAgain   = 200 * time.Millisecond // after a failure the next ones fail at once for so long
	idle        = 2 * time.Second        // of silence, after which a chunkserver is dead
)

const (
	// laneBusy is the work of a connection for reads, as Server.Begin counts it, from which on another one
	// is made, if there may be more.
	laneBusy = 2 << 20
	// backedUp is how many bytes wait on a connection for writes that takes no more at once. Senders are held far above it.
	backedUp = 1 << 20
	// readCost is what a read counts for beside its bytes.
	readCost = 64 << 10
	// wideServers is how many chunkservers get all the connections that they may have. Where there are
	// more, the work is spread over them as it is, and each of them has more mounts to listen to.
	wideServers = 8
)

// Conns says how many connections there may be to one chunkserver. On each of them one goroutine reads, and one at
// the server: that is the work of one core.
type Conns struct{ Reads, Writes int }

// Lane is one of the connections to a chunkserver for reads. Others are made when there is much to read.
// The second half of the lanes is for reads that pass read-ahead: a connection answers in order.
type Lane int

// Read is the first lane: that of all that is no read of data, and of reads when there are few.
const Read Lane = 0

// Set is the chunkservers that were ever spoken to.
type Set struct {
	cfg        atomic.Pointer[link.Config] // for new connections; changed under mu
	encrypt    link.Encryption             // the setting
	most       Conns
	dialErrors *metrics.Counter
	health     *health.Monitor
	closed     atomic.Bool

	// Patient gives connections more time to come about. It is set before the first.
	Patient bool
	// Throttled says that chunkservers hold reads back for a limit.
	Throttled atomic.Bool

	mu      sync.Mutex
	all     atomic.Pointer[map[wire.Replica]*Server] // replaced under mu, never changed
	reached map[chunk.Server]struct{}                // at whatever address
	save    func(chunk.Server)                       // see Inherit; may be nil
}

// Server is one chunkserver at one address of its data port.
type Server struct {
	// Rotational says whether the last read that it has answered was of a hard disk.
	Rotational atomic.Bool

	set      *Set
	id       chunk.Server
	addr     string
	load     atomic.Int64 // bytes of reads in work
	ahead    atomic.Int64 // those of them that are read-ahead
	latency  atomic.Int64 // of reads, smoothed, in nanoseconds
	answered atomic.Int64 // when the last read was, see Silence; ns since epoch
	logged   atomic.Int64 // see Complains; ns since 1970
	reads    []lane       // by Lane
	writes   []lane       // by chunk: each keeps the order of its writes on one
}

// lane is one connection, which is made again when it has ended.
type lane struct {
	work atomic.Int64 // reads on it, see Server.Begin

	mu     sync.Mutex // held while dialing
	conn   atomic.Pointer[link.Conn]
	err    error
	failed time.Time
}

// New makes a Set. cfg says who calls whom; its Metrics must be set.
func New(cfg link.Config, most Conns) *Set {
	cfg.IdleTimeout = idle
	s := &Set{
		encrypt: cfg.Encrypt, most: most, health: health.New(cfg),
		dialErrors: cfg.Metrics.GetOrCreateCounter("varve_client_chunkd_dial_errors_total"),
		reached:    make(map[chunk.Server]struct{}),
	}
	s.cfg.Store(&cfg)
	s.all.Store(&map[wire.Replica]*Server{})
	return s
}

// SetCredential has all connections made anew with another key.
func (s *Set) SetCredential(key *auth.PrivateKey) {
	s.health.SetCredential(key)
	s.reconfigure(func(cfg *link.Config) { cfg.Credential = key })
}

// RequireEncryption says whether all connections must be encrypted, whatever the setting is. When that changes they
// are made anew.
func (s *Set) RequireEncryption(required bool) {
	level := s.encrypt
	if required {
		level = link.EncryptAll
	}
	if level != s.cfg.Load().Encrypt {
		s.reconfigure(func(cfg *link.Config) { cfg.Encrypt = level })
	}
}

// reconfigure changes how connections are made, and ends those that there are.
func (s *Set) reconfigure(change func(*link.Config)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	cfg := *s.cfg.Load()
	change(&cfg)
	s.cfg.Store(&cfg)
	s.eachConn(func(conn *link.Conn) {
		// Writes may still be on their way. After a timeout their writer has the version raised, which keeps them out.
		conn.Abort(status.Errorf(status.Timeout, "the credential or its rule has changed"))
	})
}

// Redial ends all connections to a chunkserver: what waits on them fails with why.
func (s *Set) Redial(to wire.Replica, why error) {
	v := s.Get(to)
	for _, lanes := range [][]lane{v.reads, v.writes} {
		for i := range lanes {
			lanes[i].abort(why)
		}
	}
}

// DoubtAll has the paths of all living connections checked.
func (s *Set) DoubtAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range *s.all.Load() {
		if v.connected() {
			v.Doubt()
		}
	}
}

func (v *Server) connected() bool {
	for _, lanes := range [][]lane{v.reads, v.writes} {
		for i := range lanes {
			if lanes[i].alive() != nil {
				return true
			}
		}
	}
	return false
}

// Health is what is known of sick chunkservers. The owner runs it.
func (s *Set) Health() *health.Monitor { return s.health }

// Abort ends the connection on which a chunk is written to a chunkserver: what waits on it fails with why.
func (s *Set) Abort(to wire.Replica, id chunk.ID, why error) { s.Get(to).writer(id).abort(why) }

func (p *lane) abort(why error) {
	if conn := p.alive(); conn != nil {
		conn.Abort(why)
	}
}

// Get returns the chunkserver that has a copy. No connection is made.
func (s *Set) Get(r wire.Replica) *Server {
	if v := (*s.all.Load())[r]; v != nil {
		return v
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	all := maps.Clone(*s.all.Load())
	if all[r] == nil {
		share := func(most int) int { return max(1, min(most, most*wideServers/(len(all)+1))) }
		v := &Server{set: s, id: r.Server, addr: r.Addr}
		v.reads, v.writes = make([]lane, 2*share(s.most.Reads)), make([]lane, share(s.most.Writes))
		all[r] = v
		s.all.Store(&all)
	}
	return all[r]
}

// Never says whether there are servers in a list and none of them was ever reached from here.
//
// Deprecated: they may be restarting like any others, so a client waits for them.
func (s *Set) Never(list []wire.Replica) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(list) > 0 && !slices.ContainsFunc(list, func(r wire.Replica) bool {
		_, ok := s.reached[r.Server]
		return ok
	})
}

// Inherit takes the servers that earlier processes have reached, and has save called for each further one.
//
// Deprecated: see Never.
func (s *Set) Inherit(reached []chunk.Server, save func(chunk.Server)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range reached {
		s.reached[id] = struct{}{}
	}
	s.save = save
}

func (s *Set) markReached(id chunk.Server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.reached[id]; !known && s.save != nil {
		s.save(id)
	}
	s.reached[id] = struct{}{}
}

// Takes says whether a small write to a chunk can be sent without waiting: there are connections to all its copies, and
// none is backed up.
func (s *Set) Takes(loc wire.ChunkLoc) bool {
	return !slices.ContainsFunc(loc.Replicas, func(r wire.Replica) bool {
		conn := s.Get(r).writer(loc.Chunk).alive()
		return conn == nil || conn.Backlog() >= backedUp
	})
}

// Close ends all connections. No other is made.
func (s *Set) Close() {
	s.closed.Store(true)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.eachConn((*link.Conn).Close)
}

// eachConn calls f with the last connection of each lane. mu is held.
func (s *Set) eachConn(f func(*link.Conn)) {
	for _, v := range *s.all.Load() {
		for _, lanes := range [][]lane{v.reads, v.writes} {
			for i := range lanes {
				if conn := lanes[i].conn.Load(); conn != nil {
					f(conn)
				}
			}
		}
	}
}

// Addr is the address of the server's data port.
func (v *Server) Addr() string { return v.addr }

// Dial returns a living connection for reads, made if need be.
func (v *Server) Dial(ctx context.Context, l Lane) (*link.Conn, error) {
	return v.dial(ctx, &v.reads[l])
}

// Writer returns the living connection for all that is written to a chunk, made if need be: the server
// takes the writes of one connection in their order.
func (v *Server) Writer(ctx context.Context, id chunk.ID) (*link.Conn, error) {
	p := v.writer(id)
	if conn := p.alive(); conn != nil {
		return conn, nil
	}
	if err := v.set.health.Blocked(v.replica()); err != nil {
		return nil, err
	}
	return v.dial(ctx, p)
}

func (v *Server) replica() wire.Replica { return wire.Replica{Server: v.id, Addr: v.addr} }

// Suspect says whether the server, or the path to it, is known to be sick.
func (v *Server) Suspect() bool { return v.set.health.Suspect(v.replica()) }

// Doubt has the path to the server checked.
func (v *Server) Doubt() { v.set.health.Doubt(v.replica()) }

// Complains says whether a failure of the server is to be logged: one a second is.
func (v *Server) Complains() bool {
	now, last := time.Now().UnixNano(), v.logged.Load()
	return (now-last > int64(time.Second) || now < last) && v.logged.CompareAndSwap(last, now)
}

func (v *Server) writer(id chunk.ID) *lane { return &v.writes[uint64(id)%uint64(len(v.writes))] }

func (v *Server) dial(ctx context.Context, p *lane) (*link.Conn, error) {
	if conn := p.alive(); conn != nil {
		return conn, nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if conn := p.alive(); conn != nil {
		return conn, nil
	}
	if p.err != nil && time.Since(p.failed) < dialAgain {
		return nil, p.err
	}
	if v.set.closed.Load() {
		return nil, status.Errorf(status.Closed, "the client is closed")
	}
	limit := dialTimeout
	if v.set.Patient {
		limit = patientDial
	}
	made := v.set.cfg.Load()
	cfg := *made
	cfg.HandshakeTimeout, cfg.SmallPackets = limit, v.set.health.SmallPackets(v.replica())
	conn, err := link.DialServer(ctx, v.replica(), cfg)
	if err != nil {
		p.err, p.failed = err, time.Now()
		v.set.dialErrors.Inc()
		v.Doubt()
		return nil, err
	}
	p.err = nil
	v.set.markReached(v.id)
	p.conn.Store(conn)
	conn.ExchangeFeatures()
	if v.set.closed.Load() || v.set.cfg.Load() != made {
		conn.Close() // Close or reconfigure may have missed it
	}
	return conn, nil
}

// KnowsNotes reports whether the server at the end of a connection stores notes.
//
// Deprecated: use conn.Has(wire.Notes).
func (v *Server) KnowsNotes(_ chunk.ID, conn *link.Conn) bool { return conn.Has(wire.Notes) }

// Alive returns the living connection of a lane, or nil.
func (v *Server) Alive(l Lane) *link.Conn { return v.reads[l].alive() }

func (p *lane) alive() *link.Conn {
	if conn := p.conn.Load(); conn != nil && conn.Err() == nil {
		return conn
	}
	return nil
}

// Prompt returns the first lane without read-ahead.
func (v *Server) Prompt() Lane {
	if v.ahead.Load() > 0 {
		return Lane(len(v.reads) / 2)
	}
	return Read
}

// Begin notes that a program waits for n bytes, and returns the lane for them: of those without read-ahead the first
// that is not busy, or the one with the least to do.
func (v *Server) Begin(n int64) Lane { return v.begin(v.Prompt(), n) }

// BeginAhead is Begin for read-ahead. EndAhead must follow.
func (v *Server) BeginAhead(n int64) Lane {
	v.ahead.Add(n)
	return v.begin(Read, n)
}

// EndAhead is End for read-ahead.
func (v *Server) EndAhead(l Lane, n int64) {
	v.ahead.Add(-n)
	v.End(l, n)
}

func (v *Server) begin(first Lane, n int64) Lane {
	best, end := first, first+Lane(len(v.reads)/2)
	for l := first + 1; l < end && v.reads[best].work.Load() >= laneBusy; l++ {
		if v.reads[l].work.Load() < v.reads[best].work.Load() {
			best = l
		}
	}
	v.load.Add(n)
	v.reads[best].work.Add(n + readCost)
	return best
}

// End notes that they are no longer waited for.
func (v *Server) End(l Lane, n int64) {
	v.load.Add(-n)
	v.reads[l].work.Add(-n - readCost)
}

// Load is how many bytes are to be read, all callers together.
func (v *Server) Load() int64 { return v.load.Load() }

// Took notes how long a read took that was answered.
func (v *Server) Took(d time.Duration) {
	v.answered.Store(int64(time.Since(epoch)))
	v.latency.Store(v.latency.Load() + (int64(d)-v.latency.Load())/16)
}

// epoch is the zero of monotonic times.
var epoch = time.Now()

// Silence is how long ago the server has last answered a read.
func (v *Server) Silence() time.Duration { return time.Since(epoch) - time.Duration(v.answered.Load()) }

// Throttled says whether the server may hold reads back for a limit.
func (v *Server) Throttled() bool { return v.set.Throttled.Load() }

// Latency is how long a read takes these days.
func (v *Server) Latency() time.Duration { return time.Duration(v.latency.Load()) }
