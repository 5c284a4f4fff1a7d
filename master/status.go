package master

import (
	"errors"
	"fmt"
	"math"
	"os"
	"strconv"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/grants"
	"github.com/varvefs/varve/master/internal/report"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/master/voters"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// status describes the whole cluster, as far as this master knows it.
func (l *loop) status() *wire.Status {
	log := l.log.Status()
	in := &report.Input{
		Now: l.now.UnixNano(), Format: localTime{}, Cluster: l.st.Cluster(), Self: l.observeSelf(&log),
		Quorum: l.observeQuorum(&log), Rates: l.load.Rates(), Tree: l.st.Totals(),
		Trash: l.trash.Status(), Elected: l.helm.Leading(), Failures: l.published.checks.Failures(),
	}
	in.Quotas, in.QuotaProblems = l.quota.Status()
	if l.helm.Ready() {
		in.Leader = l.observeCluster()
	} else {
		in.Last, in.Source = l.relay.Cached()
	}
	return report.Status(in)
}

// remember caches what this master knows as the leader that it no longer is.
func (l *loop) remember() {
	l.relay.Store(report.Status(&report.Input{
		Now: l.now.UnixNano(), Format: localTime{}, Self: wire.MasterStatus{Name: l.cfg.Name},
		Leader: l.observeCluster(),
	}))
}

// localTime is the report.Format of this host.
type localTime struct{}

func (localTime) Time(instant int64) string { return time.Unix(0, instant).Format(time.DateTime) }
func (localTime) Duration(d int64) string   { return time.Duration(d).String() }

// observeSelf describes this master.
func (l *loop) observeSelf(log *journal.Status) wire.MasterStatus {
	m := wire.MasterStatus{
		ID: l.cfg.ID, Name: l.cfg.Name, Version: l.cfg.Version, Pid: os.Getpid(), Role: "standby",
		Addr: l.cfg.reachable(l.cfg.ClientAddr), Raft: l.cfg.Peers[l.cfg.ID], HoldsVIP: l.published.holdsVIP(),
		Epoch: log.Term, Commit: log.Commit, Match: log.Last, Trouble: log.Trouble,
		Applied: l.index, Lag: report.Lag(l.load.Due(), l.index), ImageAt: l.images.last.Index,
		UptimeSec: l.now.Sub(l.begun).Seconds(), LoopBusy: l.met.figures.Load().busy, MemBytes: l.published.memory.Load(),
	}
	if l.helm.Ready() {
		m.Role = "leader"
		m.Lease, m.LeaseLeft = leaseStatus(l.log.Lease())
	}
	return m
}

// observeQuorum collects what is known of the other voters.
func (l *loop) observeQuorum(log *journal.Status) report.Quorum {
	members, net, now, digests := l.log.Members(), l.net, l.now, &l.published.digests
	q := report.Quorum{Networked: net != nil, Term: log.Term, Leader: log.Leader, Margin: digests.Margin(now)}
	for _, m := range members.List {
		q.Members = append(q.Members, report.Member{ID: m.ID, Addr: m.Addr, Learner: m.Learner})
	}
	if net == nil {
		return q
	}
	q.Required = l.requiredFeatures()
	for _, b := range l.otherVoters() {
		v := report.Voter{
			VoterBeat: b.VoterBeat, Heard: !b.At.IsZero(), Age: int64(now.Sub(b.At)), ClockAhead: int64(b.Ahead),
			Due: b.Due, Trouble: b.Trouble, Usurped: b.Usurped, Disagrees: voters.Disagrees(members, log.Applied, &b.VoterBeat),
			Diverged: digests.Differs(b.ID), Foreign: l.foreign(&b.VoterBeat), Features: b.Features,
		}
		for _, p := range log.Peers {
			if p.ID == b.ID {
				v.Match, v.Inactive = p.Match, !p.Active
			}
		}
		q.Voters = append(q.Voters, v)
	}
	return q
}

// observeStalled counts the files whose recovery waits for a chunkserver or disk, and returns the paths of the first.
func (l *loop) observeStalled() (n int, paths []string) {
	files := l.chunks.Recovery.Stalled()
	for _, ino := range files[:min(len(files), report.MaxNamed)] {
		paths = append(paths, fmt.Sprintf("%q (inode %d)", shortPath(l.st.PathOf(ino)), ino))
	}
	return len(files), paths
}

// observeCluster collects what only the leader knows.
func (l *loop) observeCluster() *report.Leader {
	m := l.chunks
	m.Census.Recount()
	moves := m.Moves()
	c := &report.Leader{
		Failover: l.met.failover, Servers: m.Census.Servers(), Chunks: m.Census.Chunks(),
		RootGoal: l.attr(inode.Root).Goal, MinCopies: l.cfg.MinCopies,
		Counting: m.Census.Counting(), Complete: m.Census.Complete(), Endangered: m.Census.Counts().Endangered,
		Overcounted: m.Census.Overcounted(), Moves: moves[:], Limits: m.Limits.Current(), Recovering: m.Recovery.Len(),
		OpenHosts: m.Census.OpenHosts(), Drains: m.Drains.List(), RepairPause: m.Reserve.Pause(),
		Returning: len(l.grace.missing), SessionLease: int64(l.cfg.SessionLease),
		Suspects: m.Health.Verdict(), OutOfReach: m.Health.Unreachable(), Conflicts: m.Registry.Conflicts(),
	}
	c.Rollback, c.TrashHeld = report.Rollback(m.Rollback.Evidence()), l.trash.ExpiresFrom()
	c.Chunks.Unknown, c.Searching = m.Unknown.Count(), m.Adopter.Searching()
	c.Stalled, c.StalledPaths = l.observeStalled()
	c.ClockStep, c.Downtime = l.steps.Unconfirmed(), l.steps.Downtime()
	c.MapFile.Name = l.cfg.TopologyFile
	c.MapFile.Differs, c.MapFile.Err = m.Topology.FileDiffers()
	c.Root, _ = l.st.Counters(inode.Root)
	c.Classes, c.TLS = l.observeClasses(), l.observeTLS(c.Servers)
	c.Survives = map[string]*wire.Survives{}
	for _, k := range state.ClassesOf(l.st).All() {
		c.Survives[k.Name] = m.ClassCensus.Survives(k.Number)
	}
	if t := c.Chunks.Stripes; t != nil && t.Waiting > 0 {
		if lacking, ok := errors.AsType[*status.Error](m.Coding.Lacking()); ok {
			c.CodingBlocked = errors.New(lacking.Detail)
		}
	}
	c.Key, c.Snaps, c.Mirrors = l.observeKey(c.Servers), l.snaps.Status(), l.mirrors.Status()
	c.Access, c.Events, c.Feeds = l.credentials.Status(), state.Events(l.st), l.observeFeeds()
	if l.cfg.Concerns != nil {
		c.Concerns = l.cfg.Concerns()
	}
	for _, s := range m.Servers.Sorted() {
		c.Peers = append(c.Peers, report.Peer{
			ID: s.ID, Addr: s.Addr, Name: s.Name, Connected: s.Connected, ClockAhead: int64(s.ClockAhead),
			Unreachable: s.Unreachable, Failures: s.Beat.Failures,
		})
		c.Delayed = c.Delayed || !s.Connected && l.now.Sub(s.Seen) < l.cfg.RepairDelay
	}
	c.Mounts = make([]report.Mount, 0, len(l.sessions))
	for _, s := range l.sortedSessions() {
		m := s.observe(l.now, l.caps, state.CredentialsOf(l.st))
		if _, waited := l.caps.Longest(s.id, l.nanos()); time.Duration(waited) > l.cfg.RecallLimit/4 { // well before an eviction
			m.Awaited = waited
		}
		m.Delays = s.delays.repeated()
		c.Mounts = append(c.Mounts, m)
	}
	return c
}

// observeClasses describes the named classes and those in use; none while there are no named ones.
func (l *loop) observeClasses() (list []report.Class) {
	for _, info := range l.classes.Shown() {
		n := l.chunks.ClassCensus.Of(info.Number)
		list = append(list, report.Class{
			ClassInfo: info, Counted: n.Chunks, Coded: n.Coded, Under: n.Under, Missing: n.Missing,
		})
	}
	return list
}

// observe describes a session.
func (s *session) observe(now time.Time, held *grants.Manager, table state.Credentials) report.Mount {
	m := report.Mount{ID: s.id, IP: hostOf(s.addr).String(), ClockAhead: int64(s.ahead), MountStatus: wire.MountStatus{
		Session: strconv.FormatUint(s.id, 10), Host: s.host, Addr: s.addr, Version: s.version, State: "lost",
		Mount: s.mount, Path: s.path, ReadOnly: s.readOnly, Credential: s.credential(), Mode: s.mode,
		Open: held.CountOpened(s.id), Rights: held.LenOf(s.id), Seen: now.Sub(s.seen).Seconds(), Ops: s.ops,
	}}
	if k := table.Named(s.credential()); k != nil && k.Export != nil {
		m.Credential, m.Export = wire.ByExports, k.Export.Line
	}
	if s.state == sessionAttached {
		m.State = "connected"
		m.OpsRate, m.Read, m.Written = s.activity.Rates(now)
	}
	return m
}

// leaseStatus describes the lease of a leader, which ends at a time of journal.BootTime.
func leaseStatus(until int64) (text string, seconds float64) {
	switch left := time.Duration(until - journal.BootTime()); {
	case until == math.MaxInt64:
		return "alone", 0
	case until == 0 || left <= 0:
		return "none", 0
	default:
		return "held", left.Seconds()
	}
}

// tookOver notes how this master came to lead, when it begins to serve.
func (l *loop) tookOver() {
	l.met.failover = nil
	how, ok := l.log.Takeover()
	if !ok || how.Term != l.epoch {
		return
	}
	f := &wire.FailoverStatus{
		Time: l.now.UnixNano(), Epoch: l.epoch, From: how.From, To: l.cfg.ID, ToName: l.cfg.Name, Cause: how.Cause,
		Silent: how.Silent.Seconds(), Votes: how.Votes.Seconds(),
		Ready: time.Duration(journal.BootTime() - how.Won).Seconds(),
	}
	if l.net != nil {
		for _, b := range l.otherVoters() {
			if b.ID == f.From {
				f.FromName = b.Name
			}
		}
	}
	l.met.failover = f
	l.met.takeoverSeconds.Update(f.Votes + f.Ready)
	l.slog.Info("serving", "epoch", l.epoch, "cause", f.Cause, "votes took", how.Votes, "then",
		time.Duration(f.Ready*1e9).Round(100*time.Microsecond))
}
