// Package report computes the status of the cluster: whether the data is safe, how far repair is, the state of the
// voters, and every problem with its remedy. All sentences of wire.Status are written here, but for those on quotas.
//
// It has no state. The master's loop collects an Input, and Status is a function of that alone. Instants are
// nanoseconds since 1970, durations are nanoseconds.
package report

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/master/internal/suspects"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

const second = 1_000_000_000

// seconds converts a duration.
func seconds(d int64) float64 { return float64(d/second) + float64(d%second)/second }

// Format writes times for people, which takes a calendar and the time zone.
type Format interface {
	Time(instant int64) string
	Duration(d int64) string
}

// Input is what one master knows at one instant.
type Input struct {
	Now     int64
	Format  Format
	Cluster string // its identity
	Self    wire.MasterStatus
	Quorum  Quorum
	Rates   wire.RateStatus
	Tree    state.Totals
	Trash   *wire.TrashStatus

	Failures []checks.Failure // of this master

	Quotas        *wire.QuotaStatus
	QuotaProblems []string

	Leader *Leader // nil: this master does not serve

	// Without Leader:
	Elected bool               // it is about to serve
	Last    *wire.Status       // of the last leader; nil: none is known
	Source  *wire.SourceStatus // of Last; never nil
}

// Leader is what only the serving master knows.
type Leader struct {
	Failover *wire.FailoverStatus
	Servers  []wire.ServerStatus // all that the changelog has
	Peers    []Peer              // those that have connected to this leader, by ID
	Mounts   []Mount             // by session
	Drains   []wire.DrainStatus
	Chunks   wire.ChunkStatus
	Root     state.Counters
	RootGoal uint8
	Classes  []Class                   // none while there are no named classes
	Survives map[string]*wire.Survives // by the name of a class

	MinCopies  int    // the setting master.min-copies
	Counting   bool   // the chunks of the tree are still being counted
	Complete   bool   // chunkservers have reported their chunks, or had time to: what seems missing is missing
	Endangered uint64 // chunks that have one copy left, or no part to spare
	OpenHosts  int    // hosts that have room for copies that are moved
	Delayed    bool   // repair waits for a chunkserver that has just gone
	Recovering int    // chunks of dead writers that are being reconciled

	Stalled      int      // files with such a chunk that waits for a chunkserver or disk
	StalledPaths []string // of the first MaxNamed

	RepairPause string // why repair leaves the remaining space to writes; "": it does not

	Overcounted   bool  // the counts of chunks may still have copies of a chunkserver that has gone
	CodingBlocked error // names those who know no stripes, and so keep chunks from being coded; nil: all do

	Moves  []wire.MoveStatus // for each reason, also without work; what repair waits for is found out here
	Limits *wire.Limits
	TLS    *wire.TLSStatus
	Key    *wire.KeyStatus
	Snaps  *wire.SnapStatus

	Mirrors []wire.Mirror
	Feeds   []wire.FeedStatus

	Returning    int   // mounts for which changes wait
	SessionLease int64 // for how long at most

	Suspects   suspects.Verdict
	OutOfReach []chunk.Server // avoided, because they are not found at their addresses
	Conflicts  []string       // between chunkservers with the same identity or address
	Concerns   []string       // about the virtual addresses
	MapFile    MapFile

	Access *wire.CredentialList

	Rollback  Rollback
	Searching bool  // among the unknown chunks, for those that are missing
	TrashHeld int64 // no entry of the trash expires before

	ClockStep int64 // the sum of the steps of the clock that are not confirmed
	Downtime  bool  // it seems to be a time in which the cluster was off

	Events state.EventLog
}

// Peer is the connection of a chunkserver.
type Peer struct {
	ID          chunk.Server
	Addr        string
	Name        string // of its host, or ""
	Connected   bool
	ClockAhead  int64
	Unreachable error // why it is not reached at Addr; nil: it is
	Failures    []checks.Failure
}

// Mount is a session.
type Mount struct {
	wire.MountStatus
	ID         uint64
	IP         string
	ClockAhead int64
	Awaited    int64 // for how long it has left a revocation unanswered; 0: not for long
	Delays     int   // how often others have waited seconds for it in the last two minutes; 0: seldom
}

// Status describes the whole cluster, as far as the master knows it.
func Status(in *Input) *wire.Status {
	t := &in.Tree
	s := &wire.Status{
		Cluster: in.Cluster, Version: in.Self.Version, Time: in.Now, Safe: wire.LevelUnknown,
		Masters: append([]wire.MasterStatus{in.Self}, in.Quorum.describe()...),
		Servers: []wire.ServerStatus{}, Mounts: []wire.MountStatus{},
		Inodes: wire.InodeStatus{Total: t.Inodes, Files: t.Files, Dirs: t.Dirs, Orphans: t.Orphans, Bytes: t.Length},
		Rates:  in.Rates, Trash: in.Trash, Quotas: in.Quotas,
	}
	f := &findings{Input: in, status: s}
	if in.Leader != nil {
		in.Leader.describe(s)
		f.leader()
	} else {
		s.Source = in.Source
		if last := in.Last; last != nil {
			s.Servers, s.Mounts, s.Space, s.Chunks = last.Servers, last.Mounts, last.Space, last.Chunks
			s.Failover, s.Classes = last.Failover, last.Classes
			s.Drains, s.Limits, s.TLS, s.Access = last.Drains, last.Limits, last.TLS, last.Access
			s.Key, s.Snaps, s.Mirrors, s.Feeds = last.Key, last.Snaps, last.Mirrors, last.Feeds
		}
		f.standby()
	}
	f.quotas()
	f.checks()
	f.voters()
	f.finish()
	return s
}

// describe adds chunkservers, mounts and chunks to a status.
func (l *Leader) describe(s *wire.Status) {
	s.Failover, s.Chunks, s.TLS, s.Access, s.Key = l.Failover, l.Chunks, l.TLS, l.Access, l.Key
	if l.Servers != nil {
		s.Servers = l.Servers
	}
	s.Drains, s.Snaps, s.Mirrors, s.Feeds = l.Drains, l.Snaps, l.Mirrors, l.Feeds
	markDrains(s.Servers, s.Drains)
	for i := range l.Servers {
		if c := &l.Servers[i]; c.State == "up" {
			s.Space.Total += c.Total
			s.Space.Used += c.Used
			s.Space.Free += c.Free - min(c.Free, closedSpace(c))
		}
	}
	for i := range l.Mounts {
		s.Mounts = append(s.Mounts, l.Mounts[i].MountStatus)
	}
	s.Safe, s.Classes, s.Limits = l.safe(), l.classes(), l.Limits
	for i := range s.Classes {
		s.Classes[i].Survives = l.Survives[s.Classes[i].Name]
	}
	s.Moves, s.Repair = l.moves()
}
