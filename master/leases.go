package master

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// maxChunks bounds the chunks of one Lease or Layout.
const maxChunks = 1024

// full tells whether enough servers for a chunk are up, but too few with free space.
func (l *loop) full(copies int) bool {
	up, free := 0, 0
	for _, s := range l.chunks.servers {
		if s.conn != nil {
			up++
			if s.space().Free > 0 {
				free++
			}
		}
	}
	return up >= copies && free < copies
}

// leased counts the chunks in the range of a Lease.
type leased struct{ all, mine uint32 }

// leasable looks whether the existing chunks of the range can be leased now. It
// may park the change: until a dead writer's chunk is reconciled, a server with
// a copy is back, or it is known who is in the set of a lease.
func (l *loop) leasable(c *change, m *wire.Lease) (have leased, err error) {
	l.st.FileChunks(m.Ino, m.First, m.Count, func(k state.ChunkSlot) bool {
		have.all++
		switch {
		case k.Lease == c.s.id && l.lost.Get(k.ID) != nil:
			// Granted by a reply that the mount never saw, and then taken for the
			// lease of a dead writer: it ends first.
			l.reconcileThen(k.ID, func() { l.step(c) })
			err = wait.ErrWaiting
		case k.Lease == c.s.id:
			have.mine++
			err = l.renewable(c, &k)
		case k.Lease != 0 && !l.patient(c.q):
			err = status.Errorf(status.NoServers, "chunk %v: the copies that a dead writer has left cannot be had", k.ID)
		case k.Lease != 0, l.mayAdopt(&k):
			l.reconcileThen(k.ID, func() { l.step(c) })
			err = wait.ErrWaiting
		case k.Shared:
			err = l.ownChunk(c, chunkPlace{m.Ino, k.Index})
		case len(l.validCopies(k.ID)) < min(l.cfg.MinCopies, int(l.attr(m.Ino).Goal)):
			err = l.noCopies(c, k.ID)
		case l.copyFirst(c, k.ID):
			err = wait.ErrWaiting
		}
		return err == nil
	})
	return have, err
}

// noCopies parks c until servers are back, or gives up.
func (l *loop) noCopies(c *change, id chunk.ID) error {
	if !c.heard {
		c.heard = true
		l.newsThen(func() { l.step(c) })
		return wait.ErrWaiting
	}
	if l.awaitCopies(c.q, l.serversMissing() || len(l.chunks.disks.Away()) > 0, func() { l.step(c) }) {
		return wait.ErrWaiting
	}
	if l.lostForGood(id) {
		return status.Errorf(status.IO, "chunk %v: no copy is left", id)
	}
	return status.Errorf(status.NoServers, "chunk %v: too few servers with a copy are connected", id)
}

// lostForGood tells whether a chunk has no copy, and no chunkserver is away that
// could have one.
func (l *loop) lostForGood(id chunk.ID) bool {
	return !l.serversMissing() && len(l.replicas(nil, l.chunks.plan.Usable(id))) == 0
}

// renewable sees to it that the set of a lease is known. A master that began to
// lead while the lease was open does not know it, and a copy that was away when
// the lease was granted looks like a member: the version is raised where the
// writer's last writes are, and nowhere else.
func (l *loop) renewable(c *change, k *state.ChunkSlot) error {
	if err := l.beingRaised(k.ID); err != nil {
		return err
	}
	if len(l.chunks.plan.LeaseSet(k.ID)) > 0 {
		return nil
	}
	if l.serversMissing() && l.awaitServers(c.q, func() { l.step(c) }) {
		return wait.ErrWaiting
	}
	l.raiseThen(k.ID, nil, false, func(err error) {
		if err != nil {
			l.drop(c, err)
			return
		}
		l.step(c)
	})
	return wait.ErrWaiting
}

// likelyCopies lists those, and others that a writer may have written to under the lease of an earlier master: nobody has
// asked for their version since it was told, or orders have raised them of which the changelog does not know.
func (l *loop) likelyCopies(id chunk.ID) (list []chunk.Server) {
	for _, k := range l.chunks.plan.Copies(id) {
		if (k.State == placement.Valid || k.State == placement.Unsure || k.State == placement.Ahead) && k.Up && !k.Deleting {
			list = append(list, k.Server)
		}
	}
	return list
}

// validCopies lists the servers with a copy that a writer may go on from.
func (l *loop) validCopies(id chunk.ID) (list []chunk.Server) {
	for _, k := range l.chunks.plan.Copies(id) {
		if k.State == placement.Valid && k.Up && !k.Deleting {
			list = append(list, k.Server)
		}
	}
	return list
}

// granted makes the locations of chunks that s has leased. Chunks that were made
// just now are where place says; nil: an earlier master has granted the lease, and who was in
// its set is not known. The mount asks anew for what has no location.
func (l *loop) granted(s *session, ino inode.Ino, first, count uint32, place *placed) []wire.ChunkLoc {
	var locs []wire.ChunkLoc
	l.st.FileChunks(ino, first, count, func(k state.ChunkSlot) bool {
		if k.Lease != s.id || l.lost.Get(k.ID) != nil {
			return true
		}
		set := l.chunks.plan.LeaseSet(k.ID)
		switch {
		case len(set) > 0 || place == nil:
		case k.Fresh && len(*place) > 0:
			set = (*place)[0]
			*place = (*place)[1:]
			l.chunks.plan.Created(k.ID, set)
		case !k.Fresh:
			set = l.chunks.plan.Lease(k.ID)
		}
		if loc := l.location(&k, l.members(s.conn, set), true); len(loc.Replicas) > 0 {
			locs = append(locs, loc)
		}
		return true
	})
	return locs
}

// location describes a chunk.
func (l *loop) location(k *state.ChunkSlot, where []wire.Replica, write bool) wire.ChunkLoc {
	return wire.ChunkLoc{
		Index: k.Index, Chunk: k.ID, Version: k.Version, Min: k.Min, Valid: k.Valid, Fresh: k.Fresh,
		Replicas: where, Token: l.token(k.ID, k.Min, k.Version, write),
	}
}

// undecided finds a chunk of a range of which it is still open which copies count. No reader may be sent there.
func (l *loop) undecided(ino inode.Ino, first, count uint32) (id chunk.ID, found bool) {
	if id, found = l.unreconciled(ino, first, count); found {
		return id, true
	}
	return l.adopting(ino, first, count)
}

// locate describes the existing chunks of a range for reading, of which none is undecided.
func (l *loop) locate(to *link.Conn, ino inode.Ino, first, count uint32) []wire.ChunkLoc {
	var locs []wire.ChunkLoc
	l.st.FileChunks(ino, first, count, func(k state.ChunkSlot) bool {
		loc := l.location(&k, l.replicas(to, l.chunks.plan.Usable(k.ID)), false)
		loc.Gone = len(loc.Replicas) == 0 && l.lostForGood(k.ID)
		locs = append(locs, loc)
		return true
	})
	return locs
}

// mine picks those of the ending leases that s has.
func (l *loop) mine(s *session, ended []state.LeaseEnd) (list []state.LeaseEnd) {
	for _, e := range ended {
		if k, ok := l.st.Chunk(e.Chunk); ok && k.Lease == s.id {
			list = append(list, e)
		}
	}
	return list
}

// leasesEnded tells placement of leases that were given back.
func (l *loop) leasesEnded(ended []state.LeaseEnd) {
	for _, e := range ended {
		if k, ok := l.st.Chunk(e.Chunk); ok && k.Lease == 0 {
			l.chunks.plan.LeaseEnd(e.Chunk, e.Written)
		}
	}
}

// dropWrite turns a mount's W into R. Leases that it has not given back are
// treated like those of a dead writer.
func (l *loop) dropWrite(s *session, ino inode.Ino) {
	l.caps.Keep(ino, s.id, inode.R|inode.D)
	l.reconcileFile(s, ino, true)
}
