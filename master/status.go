package master

import (
	"math"
	"os"
	"runtime/metrics"
	"strconv"
	"time"

	"github.com/varvefs/varve/master/internal/chunks"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/wire"
)

// status describes the whole cluster, as far as this master knows it.
func (l *loop) status() *wire.Status {
	s, f := l.ownStatus(), &findings{}
	if l.helm.Ready() {
		l.clusterStatus(s)
		l.leaderFindings(f, s)
	} else {
		l.lastKnown(s)
		l.standbyFindings(f, s)
	}
	l.quotaFindings(f, s)
	l.voterFindings(f, s)
	l.aheadFinding(f)
	f.tell(s)
	return s
}

// ownStatus is what every master knows: the voters and the tree.
func (l *loop) ownStatus() *wire.Status {
	s := &wire.Status{
		Cluster: l.st.Cluster(), Version: l.cfg.Version, Time: l.now.UnixNano(),
		Masters: append([]wire.MasterStatus{l.masterStatus()}, l.voterStatus()...), Servers: []wire.ServerStatus{}, Mounts: []wire.MountStatus{},
		Rates: l.load.Rates(), Problems: []string{}, Safe: wire.LevelUnknown, Advice: []wire.Problem{},
	}
	t := l.st.Totals()
	s.Inodes = wire.InodeStatus{Total: t.Inodes, Files: t.Files, Dirs: t.Dirs, Orphans: t.Orphans, Bytes: t.Length}
	s.Trash = l.trash.Status()
	return s
}

// clusterStatus adds what the leader alone knows.
func (l *loop) clusterStatus(s *wire.Status) {
	s.Failover = l.failover
	s.Servers, s.Chunks = l.chunks.Census.Servers(), l.chunks.Census.Chunks()
	for i := range s.Servers {
		if server := &s.Servers[i]; server.State == "up" {
			s.Space.Total += server.Total
			s.Space.Used += server.Used
			s.Space.Free += server.Free
		}
	}
	for _, m := range l.sortedSessions() {
		s.Mounts = append(s.Mounts, l.mountStatus(m))
	}
	s.Safe, s.Repair, s.Classes = l.safe(s), l.repairStatus(s), l.classStatus(s)
}

func (l *loop) masterStatus() wire.MasterStatus {
	log := l.log.Status()
	m := wire.MasterStatus{
		ID: l.cfg.ID, Version: l.cfg.Version, Commit: log.Commit, Match: log.Last, Raft: l.cfg.Peers[l.cfg.ID],
		Name: l.cfg.Name, Role: "standby", Pid: os.Getpid(), Addr: l.reachable(l.cfg.ClientAddr), Epoch: log.Term,
		Applied: l.index, ImageAt: l.images.last.Index, UptimeSec: l.now.Sub(l.begun).Seconds(),
		LoopBusy: l.met.figures.Load().busy, MemBytes: memory(),
	}
	if due := l.load.Due(); due > 0 {
		lag := due - min(due, l.index)
		m.Lag = &lag
	}
	m.HoldsVIP, m.Trouble = l.holdsVIP(), log.Trouble
	if l.helm.Ready() {
		m.Role = "leader"
		m.Lease, m.LeaseLeft = l.leaseStatus()
	}
	return m
}

// leaseStatus describes the lease of a leader.
func (l *loop) leaseStatus() (text string, seconds float64) {
	until := l.log.Lease()
	switch left := time.Duration(until - journal.BootTime()); {
	case until == math.MaxInt64:
		return "alone", 0
	case until == 0 || left <= 0:
		return "none", 0
	default:
		return "held", left.Seconds()
	}
}

// holdsVIP tells whether this host has the virtual addresses.
func (l *loop) holdsVIP() bool {
	e := l.published.elections.Load()
	return e != nil && (*e).Holds()
}

// tookOver notes how this master came to lead, when it begins to serve.
func (l *loop) tookOver() {
	l.failover = nil
	how, ok := l.log.Takeover()
	if !ok || how.Term != l.epoch {
		return
	}
	f := &wire.FailoverStatus{
		Time: l.now.UnixNano(), Epoch: l.epoch, From: how.From, To: l.cfg.ID, ToName: l.cfg.Name, Cause: how.Cause,
		Silent: how.Silent.Seconds(), Votes: how.Votes.Seconds(), Ready: time.Duration(journal.BootTime() - how.Won).Seconds(),
	}
	if l.net != nil {
		for _, b := range l.net.Beats() {
			if b.ID == f.From {
				f.FromName = b.Name
			}
		}
	}
	l.failover = f
	l.met.takeoverSeconds.Update(f.Votes + f.Ready)
	l.slog.Info("serving", "epoch", l.epoch, "cause", f.Cause, "votes took", how.Votes, "then", time.Duration(f.Ready*1e9).Round(100*time.Microsecond))
}

// memory is what the runtime has from the host, in bytes, without the pause of
// runtime.ReadMemStats.
func memory() uint64 {
	s := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(s)
	return s[0].Value.Uint64() - s[1].Value.Uint64()
}

func (l *loop) mountStatus(m *session) wire.MountStatus {
	out := wire.MountStatus{
		Session: strconv.FormatUint(m.id, 10), Host: m.host, Addr: m.addr, Version: m.version, Mount: m.mount, Path: m.path, ReadOnly: m.readOnly,
		State: "lost", Open: len(m.open), Rights: l.caps.LenOf(m.id), Seen: l.now.Sub(m.seen).Seconds(), Ops: m.ops,
	}
	if m.state == sessionAttached {
		out.State = "connected"
		out.OpsRate, out.Read, out.Written = m.activity.Rates(l.now)
	}
	return out
}

// measure publishes the figures of the last second.
func (l *loop) measure() {
	seconds := l.load.Elapsed(l.now).Seconds()
	busy := l.load.Roll(l.now, l.log.Status().Commit)
	l.describeSelf()
	l.relay.Refresh()
	t := l.st.Totals()
	f := &figures{
		busy:   busy,
		inodes: float64(t.Inodes), orphans: float64(t.Orphans), chunks: float64(t.Chunks), leases: float64(t.Leases),
		aliases: float64(l.st.Aliases()),
		index:   float64(l.index), imageIndex: float64(l.images.last.Index), leaderFigures: notLeaderFigures(),
	}
	if trash := l.trash.Status(); trash != nil {
		f.trashInodes, f.trashBytes = float64(trash.Inodes), float64(trash.Real)
	}
	var p chunks.Counts
	if l.helm.Ready() {
		l.chunks.Replicator.Measure(seconds)
		p = l.chunks.Census.Counts()
		held, waiting := l.locks.Len()
		f.leaderFigures = leaderFigures{
			sessions: float64(len(l.sessions)), rights: float64(l.caps.Len()), locks: float64(held), lockWaiters: float64(waiting),
			under: float64(p.UnderGoal), missing: float64(p.Missing), over: float64(p.OverGoal), graceWaiting: float64(l.waits.Count(wait.For(wait.GraceOver))),
			quotas: float64(len(l.st.Quotas())), quotasFull: float64(l.quota.Troubled()),
			disksAway: float64(l.chunks.Disks.Away()),
		}
		f.servers = float64(l.chunks.Servers.Connected())
	}
	l.met.figures.Store(f)
	if l.history != nil {
		l.history.Add(l.sample(f, p.Replicating, !l.helm.Ready() || l.chunks.Census.Complete()))
	}
}
