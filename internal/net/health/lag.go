package health

import (
	"context"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// diskKnownFor is how long a mount remembers a slow disk. The mount does not probe the disk again; its chunkserver
// does.
const diskKnownFor = 30 * time.Second

// lag is a disk or a chunkserver's link that was found slow.
type lag struct {
	verdict
	schedule
	targets []target // of a link: its chunkserver first, then peers to compare it with
	quick   bool     // the last probe was quick; recovery takes two in a row
}

func (v *verdict) err(addr string) error {
	what := "chunkserver"
	if v.disk != 0 {
		what = "a disk of chunkserver"
	}
	return status.Errorf(status.Timeout, "%s %s is slow: a probe took %v, and %v at its peers",
		what, addr, v.took.Round(time.Millisecond), v.usual.Round(10*time.Microsecond))
}

// known reports whether a disk or link was found slow and has not recovered.
func (m *Monitor) known(p part) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lags[p] != nil
}

// lagging reports whether a chunkserver's link or any of its disks is known to be slow.
func (m *Monitor) lagging(id chunk.Server) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.hasLag(id)
}

func (m *Monitor) hasLag(id chunk.Server) bool {
	for p := range m.lags {
		if p.server == id {
			return true
		}
	}
	return false
}

// slow records that a disk or link of one of targets is slow. For a disk, it also tells the disk's chunkserver.
func (m *Monitor) slow(ctx context.Context, v verdict, targets []target) {
	now := time.Now()
	l := &lag{verdict: v, schedule: schedule{since: now}, targets: make([]target, 1)}
	for _, t := range targets {
		if t.Server == v.server {
			l.targets[0].Replica = t.Replica
		} else if len(l.targets) < 3 {
			l.targets = append(l.targets, target{Replica: t.Replica})
		}
	}
	l.probed(now)
	to := l.targets[0].Replica
	m.mu.Lock()
	known := m.lags[v.part] != nil
	m.lags[v.part] = l
	m.unlock()
	ring(m.wake)
	if !known {
		m.cfg.Log.Warn("chunkserver is slow; writes leave it where another one can take its place", "server", v.server, "err", v.err(to.Addr))
	}
	if v.disk != 0 {
		if err := m.tellSlowDisk(ctx, to, &v); err != nil {
			m.cfg.Log.Warn("chunkserver was not told of its slow disk", "server", v.server, "addr", to.Addr, "err", err)
		}
	}
}

func (m *Monitor) tellSlowDisk(ctx context.Context, to wire.Replica, v *verdict) error {
	ctx, cancel := context.WithTimeout(ctx, bulkLimit)
	defer cancel()
	c, err := dial(ctx, m.dialing(), to)
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Call(ctx, &wire.SlowDisk{ID: v.disk, Took: uint64(v.took), Usual: uint64(v.usual)}, nil, nil)
}

// retime probes a slow link again. It has recovered when it was quick twice in a row.
func (m *Monitor) retime(ctx context.Context, was *lag) {
	began := time.Now()
	e := exam{known: func(p part) bool { return p == was.part }}
	slow, _ := e.round(0, measureAll(ctx, m.dialing(), was.targets))
	m.mu.Lock()
	defer m.unlock()
	switch l := m.lags[was.part]; {
	case l == nil:
	case len(slow) > 0:
		l.verdict, l.quick = slow[0], false
		l.probed(began)
	case e.suspects(l.part): // no answer, and the peers are too busy for a verdict
		l.quick = false
		l.probed(began)
	case !l.quick:
		l.quick, l.probing, l.next = true, false, time.Now().Add(recheckMin)
	default:
		delete(m.lags, l.part)
		m.cfg.Log.Info("chunkserver is as quick as its peers again", "server", l.server, "addr", l.targets[0].Addr)
		ring(m.changed)
	}
}

// replaceable reports whether a writer may drop a replica and go on with remaining others: they are not too few, and
// the master has another healthy chunkserver to replace it.
func (m *Monitor) replaceable(remaining int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return remaining >= max(1, int(m.master.MinCopies)) && int(m.master.Healthy) > remaining
}

// Unusable adds to failed the replicas of a chunk that its writer should drop, too: those behind a path that blocks
// writes, and slow ones that can be replaced.
func (m *Monitor) Unusable(ctx context.Context, loc *wire.ChunkLoc, failed map[chunk.Server]error) {
	for _, r := range loc.Replicas {
		if f := m.finding(r); f.jammed() {
			failed[r.Server] = f.err
		}
	}
	for _, r := range loc.Replicas {
		if failed[r.Server] == nil && m.lagging(r.Server) && m.replaceable(len(loc.Replicas)-len(failed)-1) {
			if err := m.slowFor(ctx, r, loc.Chunk); err != nil {
				failed[r.Server] = err
			}
		}
	}
}

// slowFor returns an error if a chunkserver's link, or its disk with chunk id, is known to be slow.
func (m *Monitor) slowFor(ctx context.Context, r wire.Replica, id chunk.ID) error {
	if v, ok := m.verdictOn(part{server: r.Server}); ok {
		return v.err(r.Addr)
	}
	s, _ := measure(ctx, m.dialing(), target{r, []chunk.ID{id}}, 0)
	for _, d := range s.disks {
		if v, ok := m.verdictOn(part{r.Server, d.ID}); ok {
			return v.err(r.Addr)
		}
	}
	return nil
}

func (m *Monitor) verdictOn(p part) (verdict, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if l := m.lags[p]; l != nil {
		return l.verdict, true
	}
	return verdict{}, false
}
