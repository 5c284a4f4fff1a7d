// Package metalog is the metalogger: a voter of the changelog that keeps the
// log and the images of the tree, but no tree. With two masters it is the third
// vote; with its files alone a master can be started anew.
//
// It wants no power: its candidacies are held back, and when it has to lead,
// because no master has all of the log, it brings one up to date and hands over.
// It serves nobody but other voters.
//
// cmd/varve starts it. One goroutine (run) reads what the log commits and
// forgets it; another one (collect) fetches images from the masters and lets go of
// what is old (prune.go). They share
// nothing but the log and the directory.
package metalog

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/internal/daemon/watchdog"
	"github.com/varvefs/varve/internal/digest"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/image"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/master/voters"
	"github.com/varvefs/varve/wire"
)

// Config says who this voter is. All but Keep, HTTP, Sync, Metrics and Log must be set.
type Config struct {
	Dir      string // log and images; made if missing
	Key      []byte // of the cluster
	ID       uint64
	Peers    map[uint64]string // host:port of all voters, this one's too
	RaftAddr string            // listen for them here
	Name     string            // in status
	Version  string
	HTTP     string        // of the web page, for status
	Keep     time.Duration // how long log and images are kept while there is room; default 24 h
	Sync     string        // durability: fsync (default) or quorum
	Metrics  *metrics.Set
	Log      *slog.Logger

	// Stuck is called when the metalogger has stood still for minutes, and should end the process; nil: it goes on waiting.
	Stuck func(error)

	// Keys takes the place of Key, and follows a change of the cluster key.
	Keys *auth.Keyring
}

const (
	imagesKept   = 2 // at least, while there is room
	collectEvery = 2 * time.Second
	handEvery    = 20 * time.Millisecond
)

// Metalogger is a running metalogger. Its methods may be called from any goroutine.
type Metalogger struct {
	cfg     Config
	begun   time.Time
	net     *voters.Net
	log     *journal.Log
	opened  atomic.Pointer[journal.Log]
	ctx     context.Context
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	short   bool              // the disk is nearly full; of collect, as the next one
	kept    time.Duration     // while it is, how long things are kept
	image   atomic.Uint64     // index of the newest image
	digests digest.History    // of the entries that were committed
	refused map[uint64]uint64 // by master, its image that is not of this log; of collect
	checks  checks.Set
	memory  atomic.Uint64 // bytes that the process has
	done    chan struct{}
	once    sync.Once
	err     error // read after done

	watchdog *watchdog.Watchdog
	probes   chan struct{} // run takes them
}

// Start opens the log and joins the other voters.
func Start(cfg Config) (*Metalogger, error) {
	if cfg.Peers[cfg.ID] == "" || len(cfg.Peers) < 2 || cfg.RaftAddr == "" {
		return nil, fmt.Errorf("metalogger: voter %d must be one of several peers, which are %v", cfg.ID, cfg.Peers)
	}
	if cfg.Keep == 0 {
		cfg.Keep = 24 * time.Hour
	}
	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}
	if cfg.Metrics == nil {
		cfg.Metrics = metrics.NewSet()
	}
	m := &Metalogger{cfg: cfg, begun: time.Now(), done: make(chan struct{}), refused: map[uint64]uint64{}}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	if err := m.open(); err != nil {
		m.cancel()
		return nil, fmt.Errorf("metalogger: %w", err)
	}
	m.wg.Go(m.collect)
	m.wg.Go(func() { checks.Poll(m.ctx.Done(), m.checkResources) })
	cfg.Metrics.RegisterMetricsWriter(checks.Metrics(m.checks.Failures))
	m.probes = make(chan struct{})
	m.watchdog = watchdog.New(watchdog.Config{
		Parts: []watchdog.Part{{Name: "its changelog", Probe: m.log.Probe}, {Name: "its loop", Probe: m.probeLoop}},
		Log:   cfg.Log, Stuck: cfg.Stuck, Futile: m.log.Writing,
		Changed: func(stall error) { m.checks.Report(checks.Stall, stall) },
	})
	go m.watchdog.Run(m.ctx.Done())
	go m.run()
	return m, nil
}

func (m *Metalogger) open() error {
	cfg := m.cfg
	if err := os.MkdirAll(cfg.Dir, 0o750); err != nil {
		return err
	}
	jc := journal.Config{
		Dir: filepath.Join(cfg.Dir, "log"), ID: cfg.ID, SyncMode: cfg.Sync, Reluctant: true, BackLogs: -1,
		Log: cfg.Log, Metrics: cfg.Metrics,
	}
	newest, err := m.Newest()
	if err == nil {
		meta, err := image.MetaOf(image.File{Path: newest.Path, Index: newest.Index})
		if err != nil {
			return err
		}
		jc.Applied, jc.AppliedTerm = meta.Index, meta.Term
		m.image.Store(meta.Index)
		m.digests.Reset(wire.VoterDigest{Index: meta.Index, Entries: meta.Digest})
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for id := range cfg.Peers {
		jc.Peers = append(jc.Peers, id)
	}
	slices.Sort(jc.Peers)
	m.net, err = voters.Start(voters.Config{
		ID: cfg.ID, Own: cfg.Peers[cfg.ID], Listen: cfg.RaftAddr, Peers: cfg.Peers, Key: cfg.Key, Version: cfg.Version,
		Keys: cfg.Keys, Self: m.beat, Images: m, Digests: &m.digests, Log: cfg.Log, Metrics: cfg.Metrics,
	})
	if err != nil {
		return err
	}
	jc.Transport = m.net
	jc.Addrs, jc.Await, jc.Changed = cfg.Peers, true, m.net.Follow
	jc.Fetch = (&voters.Fetcher{
		Net: m.net, Dir: cfg.Dir, Checks: &m.checks,
		Adopt: func(dir, path string) (uint64, uint64, error) {
			_, meta, err := image.Adopt(dir, path)
			return meta.Index, meta.Term, err
		},
		Done: func(index, term uint64) {
			m.image.Store(index)
			m.opened.Load().Install(index, term)
		},
	}).Fetch
	if m.log, err = journal.Open(jc); err != nil {
		m.net.Close()
		return err
	}
	m.opened.Store(m.log)
	m.net.Attach(m.log)
	return nil
}

// run reads the log until it ends and hands over leadership when it has it.
func (m *Metalogger) run() {
	t := time.NewTicker(handEvery)
	defer t.Stop()
	defer m.end()
	for {
		select {
		case list, open := <-m.log.Committed():
			if !open {
				return
			}
			for i := range list {
				if m.err = m.apply(&list[i]); m.err != nil {
					return
				}
			}
		case lead := <-m.log.Leading():
			if lead.Leader {
				m.cfg.Log.Warn("the metalogger leads, since no master has all of the log; handing over", "term", lead.Term)
				m.handOver()
			}
		case <-t.C:
			m.handOver()
		case <-m.probes:
		}
	}
}

// probeLoop returns when run has had a turn, or has ended.
func (m *Metalogger) probeLoop() {
	select {
	case m.probes <- struct{}{}:
	case <-m.ctx.Done():
	}
}

// Health is nil unless a part of this metalogger stands still.
func (m *Metalogger) Health() error { return m.watchdog.Err() }

// apply takes what the log has committed into the digest.
func (m *Metalogger) apply(c *journal.Committed) error {
	switch {
	case c.Image:
		meta, err := image.MetaOf(image.At(m.cfg.Dir, c.Index))
		if err != nil {
			return err
		}
		m.digests.Reset(wire.VoterDigest{Index: meta.Index, Entries: meta.Digest})
	case c.Index > 0:
		m.digests.Add(c.Index, c.Term, c.Data, 0)
	}
	return nil
}

// handOver gives leadership to the master that has most of the log.
func (m *Metalogger) handOver() {
	s := m.log.Status()
	if s.Leader != m.cfg.ID {
		return
	}
	masters := map[uint64]bool{}
	for _, b := range m.net.Beats() {
		masters[b.ID] = b.What == wire.VoterMaster && !checks.Stalled(b.Failures)
	}
	var best journal.Peer
	for _, p := range s.Peers {
		if masters[p.ID] && p.Active && !p.Learner && (best.ID == 0 || p.Match > best.Match) {
			best = p
		}
	}
	if best.ID != 0 {
		m.log.Handover(best.ID, "it is a metalogger, which cannot serve")
	}
}

// collect fetches images that are newer than the newest one here, and lets go
// of what is older than Config.Keep.
func (m *Metalogger) collect() {
	t := time.NewTicker(collectEvery)
	defer t.Stop()
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-t.C:
		}
		for _, b := range m.net.Beats() {
			if !m.wants(&b.VoterBeat) {
				continue
			}
			err := m.fetch(b.ID, b.Raft, b.ImageAt)
			m.checks.Report(checks.ImageFetch, err)
			if err != nil && m.ctx.Err() == nil {
				m.cfg.Log.Warn("metalogger: no image", "from", b.Raft, "err", err)
			}
		}
		err := m.prune()
		m.checks.Report(checks.Prune, err)
		if err != nil {
			m.cfg.Log.Error("metalogger: cannot remove what is old", "err", err)
		}
	}
}

func (m *Metalogger) checkResources() {
	m.memory.Store(m.checks.Process(m.cfg.Keys))
	m.checks.Trouble(checks.Changelog, m.log.Status().Trouble)
	newest, _ := m.Newest()
	m.checks.Voter(m.cfg.Dir, uint64(newest.Size))
}

// wants reports whether to fetch the newest image of a voter.
func (m *Metalogger) wants(b *wire.VoterBeat) bool {
	members := m.log.Members()
	return b.What == wire.VoterMaster && members.Has(b.ID, b.Founder) && !m.digests.Differs(b.ID) &&
		b.ImageAt > max(m.image.Load(), m.refused[b.ID]) && b.ImageAt <= m.digests.Last().Index
}

func (m *Metalogger) fetch(from uint64, addr string, index uint64) error {
	offer, path, err := m.net.Fetch(m.ctx, addr, index, m.cfg.Dir)
	if err != nil {
		return err
	}
	if offer.Index > m.digests.Last().Index {
		return nil // later: a start on it would skip entries, and their changes of the membership
	}
	meta, err := image.MetaOf(image.File{Path: path})
	if err == nil && (!m.log.Holds(meta.Index, meta.Term) || m.digests.Contradicts(meta.Index, meta.Digest)) {
		m.refused[from] = meta.Index
		err = fmt.Errorf("the image of voter %d, at entry %d of term %d, is not of this changelog", from, meta.Index, meta.Term)
	}
	if err != nil {
		return errors.Join(err, os.Remove(path))
	}
	file, _, err := image.Adopt(m.cfg.Dir, path)
	if err != nil {
		return err
	}
	m.image.Store(file.Index)
	m.cfg.Log.Info("image fetched", "file", file.Path, "index", offer.Index, "bytes", file.Size, "from", addr)
	return nil
}

// Newest implements voters.Images.
func (m *Metalogger) Newest() (voters.Image, error) {
	list, err := image.List(m.cfg.Dir)
	if err != nil {
		return voters.Image{}, err
	}
	if len(list) == 0 {
		return voters.Image{}, fs.ErrNotExist
	}
	return voters.Image{Path: list[0].Path, Index: list[0].Index, Size: list[0].Size}, nil
}

// Open implements voters.Images.
func (m *Metalogger) Open(index uint64) (*os.File, error) {
	return os.Open(image.At(m.cfg.Dir, index).Path)
}

// beat is what other voters hear of this one.
func (m *Metalogger) beat() wire.VoterBeat {
	b := wire.VoterBeat{
		ID: m.cfg.ID, What: wire.VoterMetalogger, Name: m.cfg.Name, Version: m.cfg.Version, Pid: uint32(os.Getpid()),
		Raft: m.cfg.Peers[m.cfg.ID], HTTP: m.cfg.HTTP, Applied: m.digests.Last().Index, ImageAt: m.image.Load(), Uptime: uint64(time.Since(m.begun)),
		Memory: m.memory.Load(), Failures: m.checks.Failures(),
	}
	if log := m.opened.Load(); log != nil {
		s := log.Status()
		b.Term, b.Leader, b.Commit, b.Last = s.Term, s.Leader, s.Commit, s.Last
	}
	return b
}

// Log is the changelog, for those who decide about elections.
func (m *Metalogger) Log() *journal.Log { return m.log }

// Addr is where other voters are served.
func (m *Metalogger) Addr() string { return m.net.Addr().String() }

// Ready is nil while this voter follows a leader or leads.
func (m *Metalogger) Ready() error {
	select {
	case <-m.done:
		return errors.New("the metalogger has stopped")
	default:
	}
	if m.log.Status().Leader == 0 {
		return errors.New("no leader is known")
	}
	return nil
}

// Done is closed when the metalogger has stopped; Close says why.
func (m *Metalogger) Done() <-chan struct{} { return m.done }

// Close hands over if it leads, and ends. The error is why it had to stop, if it had to.
func (m *Metalogger) Close() error {
	m.once.Do(func() { _ = m.log.Close() }) // its error is Err's, which end keeps
	<-m.done
	return m.err
}

// end runs when the log has ended.
func (m *Metalogger) end() {
	m.cancel()
	m.net.Close()
	m.wg.Wait()
	m.err = errors.Join(m.err, m.log.Close())
	close(m.done)
}
