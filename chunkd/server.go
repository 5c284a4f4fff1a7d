package chunkd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/internal/chunkd/ssd"
	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/internal/net/health"
	"github.com/varvefs/varve/internal/net/routes"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Server is a running chunkserver.
type Server struct {
	checks checks.Set

	cfg      Config
	log      *slog.Logger
	met      *meters
	shelf    *shelf
	ssd      *ssd.SSD // nil: the server has none
	intake   intake
	fence    *fence
	mark     marker
	leader   atomic.Pointer[link.Conn] // the last connection on which a master has said that it leads
	tokens   *tokens
	guests   *guests
	throttle throttle
	reserved reservations
	backlog  *backlog
	peers    *peers
	routes   *routes.Table
	health   *health.Monitor
	lending  lending
	ln       *link.Server
	agents   []*agent
	site     atomic.Pointer[site]
	tlsOnly  atomic.Bool // as a leader has last said
	orders   lane
	copies   lane
	digests  lane
	kin      lane
	changes  lane
	memory   *buffer.Gate // for what was read and has not left
	fetched  *buffer.Gate // for what was read from other servers, until a store has it
	recoding *budget      // for the buffers of Recode orders
	sending  *budget      // for those of ReadChanges, and its replies until they have left

	ctx     context.Context // over when Close begins
	stop    context.CancelFunc
	closing atomic.Bool
	wg      sync.WaitGroup // agents and the prober
	once    sync.Once
	closed  error // result of Close

	mu      sync.Mutex // guards shelf.cluster and what follows
	broken  map[chunk.ID]damageKind
	primary string // see primaryAddr
}

// Start opens the disks, listens, and begins to register with the masters. It
// returns when data can be served (see Config.StartWait); whether a master has taken the server up is
// what Ready tells.
func Start(cfg Config) (*Server, error) {
	s, lc, err := openServer(cfg)
	if err != nil {
		return nil, err
	}
	cfg = s.cfg
	cfg.Metrics.GetOrCreateGauge("varve_chunkd_write_backlog_bytes", func() float64 { return float64(s.backlog.held()) })
	cfg.Metrics.GetOrCreateGauge("varve_chunkd_recode_buffer_bytes", func() float64 { return float64(s.recoding.inUse()) })
	cfg.Metrics.GetOrCreateGauge(fmt.Sprintf(`varve_chunkd_info{server="%v"}`, s.ID()), func() float64 { return 1 })
	s.publishReadCache()
	s.publishSSD()
	lc.Want, lc.Name = wire.RoleChunkd, s.shelf.server.String
	s.routes = routes.New(routes.Config{
		Prefer: cfg.ClusterNetwork, Ask: s.askAddresses, Leave: s.leaveFallback,
		Link: func() link.Config { return s.peers.cfg },
	})
	lc.Router = s.routes
	s.health = health.New(lc)
	s.health.Redial = s.redial
	s.peers = newPeers(lc, cfg.DialTimeout, s.health)
	s.openLending()
	lc.AcceptCredentials = true
	s.ln, err = link.Listen(cfg.DataAddr, lc, link.Only(gate{s}, wire.RoleMount, wire.RoleChunkd))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("chunkserver: %w", err), s.lending.close(), s.closeDisks())
	}
	for _, a := range s.agents {
		s.wg.Add(1)
		go a.run()
	}
	s.wg.Add(1)
	go s.probe()
	s.wg.Go(s.watchHealth)
	s.wg.Go(func() { checks.Poll(s.ctx.Done(), func() { s.checks.Process(cfg.Keys) }) })
	cfg.Metrics.RegisterMetricsWriter(checks.Metrics(s.failures))
	if cfg.Rebalance > 0 {
		s.wg.Go(s.rebalance)
	}
	s.wg.Go(func() { s.health.Run(s.ctx) })
	s.wg.Go(func() { s.routes.Run(s.ctx, routesEvery) })
	return s, nil
}

// openServer is the part of Start that needs no network. It also returns the settings for the connections to masters.
func openServer(cfg Config) (_ *Server, lc link.Config, err error) {
	cfg, dirs, err := cfg.parse()
	if err != nil {
		return nil, lc, fmt.Errorf("chunkserver: %w", err)
	}
	s := &Server{cfg: cfg, log: cfg.Log, met: newMeters(cfg.Metrics), memory: buffer.NewGate(cfg.Memory), broken: make(map[chunk.ID]damageKind)}
	s.site.Store(&site{cfg.Rack, cfg.Labels})
	s.guests = newGuests(cfg.strangerTime, cfg.Log)
	s.tokens, s.backlog = newTokens(cfg.Keys, s.masterTime, s.guests), newBacklog(s.backlogLimit)
	s.fetched, s.recoding = buffer.NewGate(cfg.Memory), newBudget(s.recodeMemory)
	s.orders.Places, s.copies.Places, s.digests.Places = orderLane, replicateLane, digestLane
	s.kin.Places, s.changes.Places = replicateLane, replicateLane
	s.sending = newBudget(func() int64 { return s.recodeMemory() / 2 })
	s.ctx, s.stop = context.WithCancel(context.Background())
	lc = link.Config{
		Keys: cfg.Keys, Role: wire.RoleChunkd, Want: wire.RoleMaster, Client: cfg.Version, Log: cfg.Log,
		Metrics: cfg.Metrics, IdleTimeout: cfg.IdleTimeout, HeadRoom: segment.HeadRoom,
	}
	lc.Encrypt, lc.TLSOnly, lc.ZeroCopy = cfg.Encrypt, s.tlsOnly.Load, cfg.ZeroCopy
	for _, addr := range cfg.Masters { // before the disks, which may have news for them
		s.agents = append(s.agents, &agent{s: s, addr: addr, link: lc, wake: make(chan struct{}, 1)})
	}
	if err := s.openDisks(dirs); err != nil {
		return nil, lc, errors.Join(fmt.Errorf("chunkserver: %w", err), s.closeDisks())
	}
	return s, lc, nil
}

// Addr is where data is served.
func (s *Server) Addr() net.Addr { return s.ln.Addr() }

// ID is the identity that the server keeps on its disks.
func (s *Server) ID() chunk.Server { return s.shelf.server }

// Ready is nil when a disk serves and a master has taken the server up.
func (s *Server) Ready() error {
	if s.closing.Load() {
		return errors.New("the server is stopping")
	}
	if len(s.shelf.alive()) == 0 && len(s.shelf.held()) > 0 {
		return errors.New("all disks wait for the logs on the SSD, or for the leader's check")
	}
	if len(s.shelf.alive()) == 0 {
		return errors.New("all disks have failed")
	}
	for _, a := range s.agents {
		if a.registered() {
			return nil
		}
	}
	return errors.New("no master has registered this server yet")
}

// Probe takes the locks that requests and heartbeats need. It does not return while the server is deadlocked.
func (s *Server) Probe() {
	for _, d := range s.shelf.all() {
		d.state()
	}
	for _, a := range s.agents {
		a.registered()
	}
	s.repaired(nil)
}

// Close stops taking requests, lets those under way finish for at most
// Config.StopTimeout, and closes the disks in good order.
func (s *Server) Close() error {
	s.once.Do(func() {
		s.closing.Store(true)
		s.throttle.set(nil, 0, nil)
		for end := time.Now().Add(s.cfg.StopTimeout); s.met.queue.Load() > 0 && time.Now().Before(end); {
			time.Sleep(2 * time.Millisecond)
		}
		s.finalizeAll()
		s.stop()
		s.peers.close()
		err := s.ln.Close()
		s.wg.Wait()
		s.mark.storeLast(s.shelf.keepers())
		s.closed = errors.Join(err, s.lending.close(), s.closeDisks())
	})
	return s.closed
}

// probe looks after the disks' directories, and their shares of the index cache.
func (s *Server) probe() {
	defer s.wg.Done()
	t := time.NewTicker(s.probeEvery())
	defer t.Stop()
	for n := 1; ; n++ {
		select {
		case <-s.ctx.Done():
			return
		case <-t.C:
			if n%shareEvery == 0 {
				s.shareCache()
				s.forgetDeparted(time.Now())
				s.guests.sweep(time.Now())
			}
			for _, d := range s.shelf.alive() {
				d.probe()
			}
			s.revive()
			s.checks.Report(checks.ClusterNetwork, s.checkNetwork())
		}
	}
}

func (s *Server) probeEvery() time.Duration {
	if s.cfg.Beat > 0 {
		return s.cfg.Beat
	}
	return time.Second
}

// enter counts a request in, unless the server is stopping.
func (s *Server) enter(r *link.Request) bool {
	s.met.queue.Add(1)
	if !s.closing.Load() {
		return true
	}
	r.Free()
	s.refuse(r, status.Errorf(status.Closed, "the chunkserver is stopping"))
	return false
}

// leave counts a request out when it is answered.
func (s *Server) leave() { s.met.queue.Add(-1) }

// refuse answers with an error and counts the request out.
func (s *Server) refuse(r *link.Request, err error) {
	s.met.failed(r.Conn(), err)
	r.Fail(err)
	s.leave()
}

// lost is called when a disk has failed.
func (s *Server) lost(d *disk) {
	ids := d.chunks()
	for _, a := range s.agents {
		a.tell(func(n *news) { n.lost = append(n.lost, ids...) }, true)
	}
}

// damageKind is what is wrong with a copy, the worse the higher.
type damageKind uint8

const (
	undamaged  damageKind = iota
	badBlocks             // reads of some blocks fail
	lostWrites            // reads may succeed with old bytes
)

// damaged notes chunks whose bytes do not match their checksums, or may not be
// the last ones, and tells the masters, once.
func (s *Server) damaged(d *disk, kind damageKind, ids ...chunk.ID) {
	s.mu.Lock()
	ids = slices.DeleteFunc(slices.Clone(ids), func(id chunk.ID) bool {
		was := s.broken[id]
		s.broken[id] = max(was, kind)
		return was != undamaged
	})
	s.mu.Unlock()
	if len(ids) == 0 {
		return
	}
	d.bad.Add(uint64(len(ids)))
	for _, a := range s.agents {
		a.tell(func(n *news) { n.damaged = append(n.damaged, ids...) }, true)
	}
}

// repaired forgets that replicas were damaged: they are new, or gone.
func (s *Server) repaired(ids []chunk.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		delete(s.broken, id)
	}
}

// brokenChunks lists the damaged copies that nobody has replaced yet.
func (s *Server) brokenChunks() []chunk.ID {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids := make([]chunk.ID, 0, len(s.broken))
	for id := range s.broken {
		ids = append(ids, id)
	}
	return ids
}

// changed records a change of replicas for the next report to each master. disks are those that were searched for the
// replicas before the change.
func (s *Server) changed(disks *lookup, change replica.Change, ids ...chunk.ID) {
	created := change == replica.Created
	if f := s.intake.seen.Load(); f != nil && created {
		for _, id := range ids {
			f.add(id)
		}
	}
	for _, a := range s.agents {
		a.tell(func(n *news) { n.changes.Add(change, ids...) }, false)
	}
	if created {
		for _, id := range ids {
			s.madeBeside(disks, id)
		}
	}
}
