package master

import (
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/varvefs/varve/master/helm"
	"github.com/varvefs/varve/master/image"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/master/voters"
	"github.com/varvefs/varve/wire"
)

// join opens the changelog, alone or with the other voters.
func (m *Master) join(meta image.Meta) (err error) {
	cfg, l := m.cfg, m.loop
	l.resetDigest(meta)
	jc := journal.Config{
		Dir: filepath.Join(cfg.Dir, logDir), ID: cfg.ID, Applied: meta.Index, AppliedTerm: meta.Term,
		SyncMode: cfg.Sync, Log: cfg.Log, Metrics: cfg.Metrics,
	}
	if cfg.Light {
		jc.FileSize = 1 << 20
	}
	if len(cfg.Peers) > 0 {
		for id := range cfg.Peers {
			jc.Peers = append(jc.Peers, id)
		}
		slices.Sort(jc.Peers)
		l.describeSelf()
		m.net, err = voters.Start(voters.Config{
			ID: cfg.ID, Own: cfg.Peers[cfg.ID], Listen: cfg.RaftAddr, Peers: cfg.Peers, Keys: cfg.Keys,
			Version: cfg.Version, Self: m.beat, Images: &imageShelf{cfg.Dir}, Log: cfg.Log, Metrics: cfg.Metrics,
			Digests: &l.published.digests,
		})
		if err != nil {
			return err
		}
		jc.Transport, l.net = m.net, m.net
		jc.Addrs, jc.Await, jc.Changed = cfg.Peers, true, m.net.Follow
		jc.Fetch = (&voters.Fetcher{
			Net: m.net, Dir: cfg.Dir, Adopt: adoptImage, Checks: &l.published.checks,
			Done: func(index, term uint64) { m.opened.Load().Install(index, term) },
		}).Fetch
	}
	m.log, err = journal.Open(jc)
	if err != nil {
		if m.net != nil {
			m.net.Close()
		}
		return err
	}
	l.log, l.helm = m.log, helm.New(m.log.LeasedIn)
	m.opened.Store(m.log)
	if m.net != nil {
		m.net.Attach(m.log)
	}
	return nil
}

func adoptImage(dir, path string) (index, term uint64, err error) {
	_, meta, err := image.Adopt(dir, path)
	return meta.Index, meta.Term, err
}

// reload takes the state over from an image that came from another voter.
func (l *loop) reload(index uint64) error {
	l.published.loading.Store(true)
	defer l.published.loading.Store(false)
	begun := time.Now()
	l.abandonState()
	st, meta, file, err := image.LoadAt(l.cfg.Dir, index)
	if err != nil {
		return err
	}
	l.st, l.index, l.term = st, meta.Index, meta.Term
	l.resetDigest(meta)
	l.resetParts()
	l.images.last, l.images.at, l.images.index = file, l.now, meta.Index
	l.slog.Info("state taken over from an image", "file", file.Path, "index", index, "took", time.Since(begun).Round(time.Millisecond))
	return nil
}

// abandonState frees the state before the next one is loaded, since the memory may not hold both.
func (l *loop) abandonState() {
	l.images.writer.Wait()
	old := l.st
	l.st = state.New(0)
	l.resetParts()
	state.Abandon(old)
}

// Log is the changelog, for those who decide about elections.
func (m *Master) Log() *journal.Log { return m.log }

// Elections is who decides when this master leads: package elect's runner.
type Elections interface {
	// Handover gives up the virtual addresses and then the leadership. It must not block.
	Handover(to uint64)
	// Holds tells whether this host has the virtual addresses.
	Holds() bool
}

// SetElections says who carries out handovers; without, the changelog does it alone.
func (m *Master) SetElections(e Elections) { m.loop.published.elections.Store(&e) }

// imageShelf gives this master's images to other voters.
type imageShelf struct{ dir string }

// Newest names the newest image.
func (s *imageShelf) Newest() (voters.Image, error) {
	list, err := image.List(s.dir)
	if err != nil {
		return voters.Image{}, err
	}
	if len(list) == 0 {
		return voters.Image{}, fs.ErrNotExist
	}
	f := list[0]
	return voters.Image{Path: f.Path, Index: f.Index, Size: f.Size}, nil
}

// Open opens an image.
func (s *imageShelf) Open(index uint64) (*os.File, error) {
	return os.Open(image.At(s.dir, index).Path)
}

// describeSelf publishes what other voters and their tools are told of this one.
func (l *loop) describeSelf() {
	b := &wire.VoterBeat{
		ID: l.cfg.ID, What: wire.VoterMaster, Name: l.cfg.Name, Version: l.cfg.Version, Pid: uint32(os.Getpid()),
		Clients: l.cfg.reachable(l.cfg.ClientAddr), Chunkds: l.cfg.reachable(l.cfg.ServerAddr), Raft: l.cfg.Peers[l.cfg.ID], HTTP: l.cfg.HTTPAddr,
		ImageAt: l.images.last.Index, Uptime: uint64(time.Since(l.begun)), Memory: l.published.memory.Load(),
		Addrs: l.clientAddrs(), MemoryLimit: l.cfg.MemoryLimit, PressedLimit: l.memory.pressedAt,
	}
	l.published.self.Store(b)
	cluster := l.st.Cluster()
	l.published.cluster.Store(&cluster)
}

// beat is what the other voters hear of this one; any goroutine.
func (m *Master) beat() wire.VoterBeat {
	b := *m.loop.published.self.Load()
	b.Applied, b.TLSOnly = m.loop.published.applied.Load(), m.loop.published.tlsOnly.Load()
	b.Failures = m.loop.published.checks.Failures()
	if log := m.opened.Load(); log != nil {
		s := log.Status()
		b.Term, b.Leader, b.Commit, b.Last = s.Term, s.Leader, s.Commit, s.Last
	}
	b.Holds, b.Busy = m.loop.published.holdsVIP(), uint16(1000*m.loop.met.figures.Load().busy)
	return b
}

// reachable makes an address that listens everywhere one that others can use:
// the host is the one that other voters reach this one at.
func (c *Config) reachable(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		if own, _, err := net.SplitHostPort(c.Peers[c.ID]); err == nil {
			return net.JoinHostPort(own, port)
		}
	}
	return addr
}

// foreign reports whether a voter of the settings has a tree that is not this cluster's. One that was removed, or
// added without this master's knowledge, counts this master as a member.
func (l *loop) foreign(b *wire.VoterBeat) bool {
	members := l.log.Members()
	if len(members.List) == 0 || !voters.Foreign(members, b) {
		return false
	}
	theirs, err := journal.DecodeMembers(b.Members)
	return err != nil || !theirs.Has(l.cfg.ID, l.log.Self())
}

// leaderAddr is where another master that leads serves tools; "" if none is known.
func (l *loop) leaderAddr() string {
	if l.net == nil {
		return ""
	}
	leader := l.log.Status().Leader
	for _, b := range l.net.Beats() {
		if b.ID == leader && b.What == wire.VoterMaster {
			return b.Clients
		}
	}
	return ""
}

// holdsVIP reports whether this host has the virtual addresses.
func (p *published) holdsVIP() bool {
	e := p.elections.Load()
	return e != nil && (*e).Holds()
}
