package master

import (
	"cmp"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// chunkRoom is what the loop knows of chunkservers and copies.
type chunkRoom struct {
	plan    *placement.Placement
	disks   *diskTracker // nil, as plan is, while this master does not lead
	servers map[chunk.Server]*chunkd
	raising map[chunk.ID]struct{}      // chunks whose copies are being raised
	tried   map[chunk.ID]chunk.Version // that some copies may have got, though the changelog has not: no other may get it
	ahead   map[chunk.Server]uint64    // chunkservers that have obeyed a later epoch, which is given
	nudged  time.Time                  // when writers of short chunks were last asked to end their leases
	rivals  rivals                     // chunkservers that were refused because of others
	clones  clones
	sick    *sickList
	nudges  nudges

	outOfReach []chunk.Server // connected, but not found where mounts look for them

	ending   map[chunk.Server]bool // the end of whose maintenance is being logged
	counting bool                  // plan does not yet know all chunks of the tree
	begun    time.Time             // when this master began to lead
	copied   copyMeter
	isWarm   bool // plan has all that chunkservers told this master as a standby
}

// chunkd is one chunkserver that has registered since this master leads.
type chunkd struct {
	id    chunk.Server
	conn  *link.Conn // nil: down
	reg   wire.Register
	addr  string // where mounts and other chunkservers are told to find it
	beat  wire.Beat
	seen  time.Time
	told  bool          // has listed all its copies
	ahead time.Duration // its clock, of this one
	reach
	loads map[uint64]*diskLoad // by disk

	load   *wire.DiskLoad // what it told last; never changed
	loaded time.Time

	// warm is what it has listed, while this master does not lead.
	warm map[chunk.ID]chunk.Version
}

func newChunkRoom() *chunkRoom {
	return &chunkRoom{servers: map[chunk.Server]*chunkd{}, raising: map[chunk.ID]struct{}{}, tried: map[chunk.ID]chunk.Version{}, clones: newClones(), sick: newSickList(), nudges: nudges{}, ahead: map[chunk.Server]uint64{}, rivals: rivals{}, ending: map[chunk.Server]bool{}}
}

// startChunks tells placement what the changelog knows.
func (l *loop) startChunks() {
	l.chunks = newChunkRoom()
	l.chunks.begun, l.chunks.disks = l.now, newDiskTracker(l)
	l.chunks.plan = placement.New(placement.Config{
		Seed:  uint64(l.begun.UnixNano()),
		Delay: int64(l.cfg.RepairDelay), EndangeredDelay: int64(min(time.Second, l.cfg.RepairDelay)),
		Incoming: l.cfg.RepairPerServer, Outgoing: l.cfg.RepairPerServer,
	}, stateView{l.st})
	var known []chunk.Server
	for _, s := range l.st.Servers() {
		known = append(known, s.ID)
	}
	plan := l.chunks.plan
	plan.Start(l.nanos(), known)
	l.keep()
	// Chunks count as missing from when they were met here. Whatever is known of
	// one before that is not lost by it.
	begun := time.Now()
	l.chunks.counting = true
	l.walkChunks(func(c state.ChunkInfo) { plan.Load(c.ID) }, func(err error) {
		if err == nil {
			l.chunks.counting = false
			l.met.started("chunks", time.Since(begun))
		}
	})
}

// stateView lets placement look into the tree.
type stateView struct{ st *state.State }

// Chunk is placement.View's.
func (v stateView) Chunk(id chunk.ID) (placement.Want, bool) {
	c, ok := v.st.Chunk(id)
	return wantOf(&c), ok
}

// Allocated is placement.View's.
func (v stateView) Allocated(id chunk.ID) bool { return v.st.Allocated(id) }

func wantOf(c *state.ChunkInfo) placement.Want {
	return placement.Want{Version: c.Version, Min: c.Min, Goal: c.Goal, Leased: c.Lease != 0}
}

// nanos is now as placement counts time: since the start.
func (l *loop) nanos() int64 { return int64(l.now.Sub(l.begun)) }

// effects tells placement what an entry did.
func (l *loop) effects(e *state.Effects) {
	for _, ino := range e.Trashed {
		l.revokeAll(nil, nil, ino, inode.R)
	}
	for _, f := range e.Freed {
		l.chunks.plan.Freed(f.ID, f.Version)
		if r := l.lost.Get(f.ID); r != nil {
			r.End()
		}
	}
	for _, id := range e.Goal {
		l.chunks.plan.Changed(id)
	}
}

// slowShare is how much less room counts on a disk that is slow. It counts for something:
// where all are slow, one of them must do.
const slowShare = 64

// space sums up a server's disks.
func (s *chunkd) space() placement.ServerInfo {
	info := placement.ServerInfo{ID: s.id}
	for i := range s.beat.Disks {
		if d := &s.beat.Disks[i]; !d.Failed {
			info.Total += d.Total
			if d.Slow {
				info.Free += d.Free / slowShare
			} else {
				info.Free += d.Free
			}
		}
	}
	return info
}

// serverGone notes that a chunkserver's connection has ended.
func (l *loop) serverGone(c *link.Conn) {
	s, _ := c.Value().(*chunkd)
	if s == nil || s.conn != c {
		return
	}
	s.conn = nil
	if l.chunks.plan == nil || l.chunks.servers[s.id] != s {
		return // this master is a standby, or was deposed since the chunkserver came
	}
	l.slog.Warn("chunkserver lost", "server", s.id, "addr", s.addr, "err", c.Err())
	l.chunks.plan.ServerDown(l.nanos(), s.id)
	l.chunks.sick.Lost(l.nanos(), s.id)
}

// awaitServers runs f again when a chunkserver has come back; false: q has
// waited long enough, or no server is missing.
func (l *loop) awaitServers(q *request, f func()) bool {
	return l.awaitCopies(q, l.serversMissing(), f)
}

// awaitCopies runs f again when a chunkserver or a disk has come back; false: q has waited long enough, or nothing is
// missing.
func (l *loop) awaitCopies(q *request, missing bool, f func()) bool {
	if !l.patient(q) || !missing {
		return false
	}
	l.waits.UntilDeadline(wait.For(wait.ServerBack), int64(q.patience.Sub(l.begun)), f)
	return true
}

// patient tells whether q may wait for chunkservers any longer.
func (l *loop) patient(q *request) bool {
	if q.patience.IsZero() {
		q.patience = l.now.Add(l.cfg.ServerWait)
	}
	return !l.now.After(q.patience)
}

// serversMissing tells whether a chunkserver of the changelog is not connected
// or has not told all its copies, or there is none at all.
func (l *loop) serversMissing() bool { return len(l.st.Servers()) == 0 || l.serversAway() > 0 }

// serversAway counts those of the changelog.
func (l *loop) serversAway() (n int) {
	for _, s := range l.st.Servers() {
		if c := l.chunks.servers[s.ID]; c == nil || c.conn == nil || !c.told {
			n++
		}
	}
	return n
}

// chunkTick carries on repair.
func (l *loop) chunkTick() {
	l.chunks.sick.update(l.nanos(), l.chunks)
	for _, o := range l.chunks.plan.Next(l.nanos()) {
		l.carryOut(o)
	}
	l.retryReconciles()
	l.maintenanceTick()
	l.chunks.disks.tick()
	l.tryAddresses()
	if l.now.Sub(l.chunks.nudged) > nudgeTime {
		l.chunks.nudged = l.now
		l.nudgeWriters()
	}
}

// nudgeTime is how often writers of chunks with too few copies are asked to end
// their leases, so that the chunks can be copied.
const nudgeTime = 5 * time.Second

// maxNudges bounds what one round asks for.
const maxNudges = 256

// nudgeWriters revokes W of mounts that write to chunks which have lost
// copies: only without a lease can a chunk be copied.
func (l *loop) nudgeWriters() {
	ready := 0
	for _, s := range l.chunks.servers {
		if s.conn != nil && s.told {
			ready++
		}
	}
	n := 0
	l.chunks.nudges.expire(l.now)
	l.st.Leases(func(c state.ChunkInfo) bool {
		if copies := len(l.validCopies(c.ID)); copies == 0 || copies >= min(int(c.Goal), ready) {
			return true
		}
		n++
		l.chunks.nudges.add(l.now, c.ID)
		for _, h := range l.caps.Holders(nil, c.Ino, 0, inode.W) {
			l.revoke(nil, l.sessions[h.Session], c.Ino, inode.R|inode.D)
		}
		return n < maxNudges
	})
}

// sortedServers lists the chunkservers by identity.
func (r *chunkRoom) sortedServers() []*chunkd {
	list := make([]*chunkd, 0, len(r.servers))
	for _, s := range r.servers {
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b *chunkd) int { return cmp.Compare(a.id, b.id) })
	return list
}
