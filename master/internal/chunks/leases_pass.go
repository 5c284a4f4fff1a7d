package chunks

import (
	"math"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
)

// MayPass reports whether another session's lease may be the next entry after the one that ends a lease of a file. The
// state does not show that end yet, so Prepare cannot be asked. Instead the chunk must be one for which it never waits.
func (l *Leases) MayPass(ino inode.Ino, end state.LeaseEnd) bool {
	id := end.Chunk
	k, ok := l.host.State().Chunk(id)
	if !ok || k.Ino != ino || k.Index != end.Index || k.Version != end.Version || !end.Written {
		return false
	}
	_, compared := l.audits.comparer.running[id]
	plain := !k.Coded && !k.Shared && k.Valid == chunk.Size && k.Version < wornVersion && !state.WasShared(l.host.State(), id)
	sound := !l.replicas.plan.Healing().Incomplete(id) && !l.replicas.damaged(id) && !l.audits.undecided(id) && !compared
	wanted := l.replicator.preempted[id] != nil || l.replicator.withheld(id) ||
		l.converter.preempted[id] != nil || l.converter.running[id] != nil
	return plain && sound && !wanted && len(l.replicas.plan.LeaseSet(id)) >= l.writeQuorum(ino)
}

// Passed follows the entry that has granted such a lease, and reports whether the chunk still has enough copies for it.
func (l *Leases) Passed(session uint64, id chunk.ID) bool {
	k, ok := l.host.State().Chunk(id)
	return ok && k.Lease == session && !l.recovery.Has(id) && len(l.replicas.Valid(id)) >= l.writeQuorum(k.Ino)
}

// Unused reports whether a request that was sent again has left a lease on a chunk of which its mount cannot know.
func (l *Leases) Unused(session, seq uint64, ino inode.Ino, index uint32) (unused bool) {
	l.Repeated(session, seq, ino, index)
	l.host.State().FileChunks(ino, index, 1, func(k state.ChunkSlot) bool {
		unused = k.Lease == session && l.versions.unused[k.ID] == k.Version
		return false
	})
	return unused
}

// Return prepares the end of a lease of which the session's mount cannot know, so that nothing was written under it. The
// caller logs op in the session's name, and then passes its leases to Ended. op is nil if it is too late for that.
func (l *Leases) Return(session uint64, ino inode.Ino, index uint32) (op state.Op, ended []state.LeaseEnd) {
	l.host.State().FileChunks(ino, index, 1, func(k state.ChunkSlot) bool {
		if !l.recovery.Has(k.ID) && !l.versions.ahead(k.ID) {
			ended = l.Ending(session, []state.LeaseEnd{{Index: index, Chunk: k.ID, Version: k.Version}})
		}
		return false
	})
	if len(ended) == 0 {
		return nil, nil
	}
	file := state.CommitFile{Ino: ino, Mtime: math.MinInt64, Ended: ended} // the file keeps its size and mtime
	return &state.SharedCommit{Commit: state.Commit{Files: []state.CommitFile{file}}}, ended
}
