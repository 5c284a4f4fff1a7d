package master

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/internal/daemon/watchdog"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/internal/history"
	"github.com/varvefs/varve/master/internal/relay"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/master/voters"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Master is a running master. Its methods may be called from any goroutine.
type Master struct {
	cfg     Config
	loop    *loop
	in      *inbox
	log     *journal.Log
	net     *voters.Net                 // nil: the only voter
	opened  atomic.Pointer[journal.Log] // log, for the net's goroutines
	clients *link.Server
	servers *link.Server
	stop    chan struct{}
	once    sync.Once
	err     error
	done    chan struct{}

	watchdog *watchdog.Watchdog
}

// Start reads the newest image and the changelog behind it, and serves. What
// Dir must not be in use by another master; a damaged image or changelog, and
// an address that cannot be had, are errors that say where.
func Start(cfg Config) (*Master, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	begun := time.Now()
	st, meta, file, err := openState(cfg.Dir, begun, cfg.Log)
	if err != nil {
		return nil, fmt.Errorf("master: %w", err)
	}
	read := time.Now()
	l := &loop{
		cfg: cfg, in: newInbox(), st: st, met: newMeters(cfg.Metrics), slog: cfg.Log,
		clock: clock{begun: begun, skew: cfg.clockSkew}, catchUp: &catchUp{since: read}, exit: exit{stopped: make(chan struct{})},
		images: &images{dir: cfg.Dir, last: file, at: begun, index: meta.Index, hurry: make(chan struct{})},
		index:  meta.Index, term: meta.Term,
	}
	l.published.publish(l.index, l.st)
	l.met.started("image", read.Sub(begun))
	l.relay = relay.New(relayHost{host{l}}, cfg.Log)
	l.confine = newConfineManager(l)
	l.clear()
	m := &Master{cfg: cfg, loop: l, in: l.in, stop: make(chan struct{}), done: make(chan struct{})}
	if err := m.join(meta); err != nil {
		return nil, fmt.Errorf("master: %w", err)
	}
	l.chunks = newChunkManager(l)
	l.chooseKeys()
	m.watchdog = m.newWatchdog()
	if err := m.listen(); err != nil {
		return nil, fmt.Errorf("master: %w", m.closeLog(err))
	}
	l.history = history.Start(history.Config{
		Dir: cfg.Dir, Bytes: cfg.HistoryBytes, Every: cfg.historyEvery, Query: relayHost{host{l}}.Query, Log: cfg.Log,
		Checks: &l.published.checks,
	})
	m.checkResources()
	cfg.Metrics.RegisterMetricsWriter(checks.Metrics(l.published.checks.Failures))
	go l.run(m.stop)
	go m.watch()
	go m.watchdog.Run(l.images.hurry) // until the shutdown, whose last image may take long
	return m, nil
}

// closeLog closes the log after a failed start and passes the cause on.
func (m *Master) closeLog(cause error) error {
	if m.net != nil {
		m.net.Close()
	}
	if err := m.log.Close(); err != nil {
		return fmt.Errorf("%w (and then: %w)", cause, err)
	}
	return cause
}

// listen opens both ports.
func (m *Master) listen() (err error) {
	cfg := link.Config{
		Keys: m.cfg.Keys, Role: wire.RoleMaster, Client: "varve " + m.cfg.Version, Log: m.cfg.Log,
		Metrics: m.cfg.Metrics,
	}
	cfg.TLSOnly = m.loop.published.tlsOnly.Load
	cfg.Name = func() string {
		if cluster := m.loop.published.cluster.Load(); cluster != nil {
			return *cluster
		}
		return ""
	}
	forClients := cfg
	forClients.AcceptCredentials = true
	forClients.Starting = func() bool { return !m.loop.published.started.Load() }
	m.clients, err = link.Listen(m.cfg.ClientAddr, forClients, func(r wire.Role) (link.Handler, error) {
		switch r {
		case wire.RoleMount:
			return &gate{in: m.in, role: mounts, share: new(share)}, nil
		case wire.RoleAdmin:
			return &gate{in: m.in, role: tools, health: m.Health}, nil
		}
		return nil, status.Errorf(status.Unsupported, "mounts and tools only on this port")
	})
	if err != nil {
		return fmt.Errorf("port for mounts: %w", err)
	}
	m.servers, err = link.Listen(m.cfg.ServerAddr, cfg, link.Only(&gate{in: m.in, role: chunkservers}, wire.RoleChunkd))
	if err != nil {
		m.clients.Close()
		return fmt.Errorf("port for chunkservers: %w", err)
	}
	m.loop.hangUp = func() {
		for _, s := range []*link.Server{m.clients, m.servers} {
			for _, c := range s.Conns() {
				c.Close()
			}
		}
	}
	return nil
}

// ClientAddr is where mounts and tools are served.
func (m *Master) ClientAddr() net.Addr { return m.clients.Addr() }

// ServerAddr is where chunkservers are served.
func (m *Master) ServerAddr() net.Addr { return m.servers.Addr() }

// Ready is nil while this master leads and serves.
func (m *Master) Ready() error {
	select {
	case <-m.loop.exit.stopped:
		return status.Errorf(status.Closed, "the master has stopped")
	default:
	}
	if !m.loop.published.ready.Load() {
		return status.Errorf(status.NotLeader, "the master has not read its changelog yet, or does not lead")
	}
	return nil
}

// Done is closed when the master has stopped, at Close's wish or because it
// cannot go on; Close says why.
func (m *Master) Done() <-chan struct{} { return m.done }

// Status is the whole cluster at a glance. It is never nil.
func (m *Master) Status() *wire.Status {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	answer := make(chan *wire.Status, 1)
	if m.in.post(func(l *loop) { l.relay.Status(func(s *wire.Status) { answer <- s }) }) {
		select {
		case s := <-answer:
			return s
		case <-m.loop.exit.stopped:
		case <-ctx.Done():
		}
	}
	return &wire.Status{Version: m.cfg.Version, Time: time.Now().UnixNano(), Problems: []string{"the master does not answer"}}
}

// Close stops serving, writes an image and closes the changelog. Requests that
// were answered are in it. The error is why the master had to stop, if it had to.
func (m *Master) Close() error {
	m.once.Do(func() { close(m.stop) })
	<-m.done
	return m.err
}

// watch makes the health checks while the loop runs, and then ends everything in order: no new requests, the loop, the log.
func (m *Master) watch() {
	go checks.Poll(m.loop.exit.stopped, m.checkResources)
	<-m.loop.exit.stopped
	m.in.close()
	m.clients.Close()
	m.servers.Close()
	m.loop.exit.background.Wait()
	m.loop.history.Close(!m.loop.exit.killed)
	if m.net != nil {
		m.net.Close()
	}
	m.err = m.loop.exit.err
	if err := m.log.Close(); m.err == nil {
		m.err = err
	}
	close(m.done)
}

// newClusterID makes the identity of a new cluster.
func newClusterID() string {
	b := make([]byte, 16)
	rand.Read(b)
	return hex.EncodeToString(b)
}
