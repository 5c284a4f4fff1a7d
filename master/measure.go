package master

import (
	"cmp"

	"github.com/varvefs/varve/master/internal/chunks"
	"github.com/varvefs/varve/master/internal/history"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/wire"
)

// measure publishes the figures of the last second.
func (l *loop) measure() {
	seconds := l.load.Elapsed(l.now).Seconds()
	busy := l.load.Roll(l.now, l.log.Status().Commit)
	l.reportMemory()
	l.describeSelf()
	l.relay.Refresh()
	t := l.st.Totals()
	f := &figures{
		busy: busy, index: float64(l.index), imageIndex: float64(l.images.last.Index),
		inodes: float64(t.Inodes), orphans: float64(t.Orphans), chunks: float64(t.Chunks), leases: float64(t.Leases),
		aliases: float64(l.st.Aliases()), leaderFigures: notLeaderFigures(),
		trashMemory: float64(l.st.Trash().Memory()),
	}
	demand, limit := l.memoryUse()
	f.memoryDemand, f.memoryLimit = float64(demand), float64(limit)
	if trash := l.trash.Status(); trash != nil {
		f.trashInodes, f.trashBytes = float64(trash.Inodes), float64(trash.Real)
	}
	var p chunks.Counts
	var moves *moveFigures
	var stripes *stripeFigures
	var snaps *wire.SnapStatus
	var mirrors []wire.Mirror
	var feeds []wire.FeedStatus
	if l.helm.Ready() {
		l.recordChecks()
		if !l.steps.Downtime() {
			f.clockStep = float64(l.steps.Unconfirmed() / 1e9)
		}
		l.chunks.Replicator.Measure(seconds)
		all := l.chunks.Moves()
		p, moves = l.chunks.Census.Counts(), &all
		stripes = &stripeFigures{p.Stripes, l.chunks.Converter.Stats()}
		snaps, mirrors = cmp.Or(l.snaps.Status(), &wire.SnapStatus{}), l.mirrors.Status()
		feeds = l.observeFeeds()
		unmet, full := l.classes.Troubled()
		held, waiting := l.locks.Len()
		f.leaderFigures = leaderFigures{
			sessions: float64(len(l.sessions)), rights: float64(l.caps.Len()),
			locks: float64(held), lockWaiters: float64(waiting),
			credentialsExpiring: float64(l.credentials.Expiring()),
			under:               float64(p.UnderGoal), missing: float64(p.Missing), over: float64(p.OverGoal),
			servers: float64(l.chunks.Servers.Connected()), disksAway: float64(l.chunks.Disks.Away()),
			quotas: float64(len(l.st.Quotas())), quotasFull: float64(l.quota.Troubled()),
			graceWaiting: float64(l.waits.Count(wait.For(wait.GraceOver))), oneHost: float64(p.OnOneHost),
			misplacedHost: float64(p.Misplaced.Host), misplacedApart: float64(p.Misplaced.Apart),
			misplacedLabels: float64(p.Misplaced.Labels),
			classesUnmet:    float64(unmet), classesFull: float64(full),
			balancePaused: oneIf(!l.chunks.Limits.Current().Balance), behind: oneIf(l.chunks.Rollback.Behind()),
		}
	}
	l.met.figures.Store(f)
	l.met.moves.Store(moves)
	l.met.stripes.Store(stripes)
	l.met.snaps.Store(snaps)
	l.met.mirrors.showMirrors(mirrors, snaps, l.now)
	l.met.feeds.showFeeds(feeds)
	l.met.limits.showLimits(l.limited())
	l.met.hosts.show(l.chunks.Servers.All())
	l.met.drains.measure(l)
	if l.history != nil {
		l.history.Add(l.sample(f, p.Replicating))
	}
}

// sample collects what the history records of this second.
func (l *loop) sample(f *figures, copying uint64) history.Sample {
	m := history.Sample{Now: l.now, Leads: l.helm.Ready()}
	if !m.Leads {
		if addr := l.leaderAddr(); addr != "" {
			m.Masters = []string{addr}
		}
		return m
	}
	if l.net != nil {
		for _, b := range l.net.Beats() {
			if b.What == wire.VoterMaster && b.Clients != "" {
				m.Masters = append(m.Masters, b.Clients)
			}
		}
	}
	rates := l.load.Rates()
	m.Cluster = history.Cluster{
		Complete: l.chunks.Census.Complete(), Reads: float64(rates.Reads), Changes: float64(rates.Changes),
		Trash: f.trashBytes, Inodes: f.inodes, Chunks: f.chunks,
		Under: f.under, Missing: f.missing, Copying: float64(copying),
		Mounts: f.sessions, Chunkservers: f.servers, Busy: f.busy, Memory: float64(l.published.memory.Load()),
	}
	for _, s := range l.sessions {
		ops, _, _ := s.activity.Rates(l.now)
		m.Cluster.Operations += float64(ops)
	}
	m.Servers = make([]history.Server, 0, l.chunks.Servers.Len())
	for c := range l.chunks.Servers.All() {
		if c.Connected {
			s := history.Server{ID: c.ID, Beat: c.Beat}
			if l.now.Sub(c.LoadAt) < history.LoadValid {
				s.Load = c.Load
			}
			m.Servers = append(m.Servers, s)
		}
	}
	return m
}
