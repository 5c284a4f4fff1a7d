package chunks

import (
	"github.com/varvefs/varve/master/reconcile"
	"github.com/varvefs/varve/wire"
)

// SeemsLost reports whether a chunk cannot be read, and nothing is away or under way that could change that. It is
// wire.ChunkLoc.Lost only after AwaitReports: a chunkserver reports a new copy with its next heartbeat.
func (l *Leases) SeemsLost(loc *wire.ChunkLoc) bool {
	if !loc.Gone || Readable(loc) || l.disks.Away() > 0 {
		return false
	}
	k, _ := l.host.State().Chunk(loc.Chunk)
	unsure := l.replicas.counting || !l.replicas.warm || l.replicas.searching() || l.rollback.Behind()
	return !unsure && k.Lease == 0 && !l.recovery.Has(k.ID) && l.converter.running[k.ID] == nil
}

// MayHaveUnknownCopies reports whether a chunk that is Gone may have copies that were made under the lease of an earlier
// leader, and have not been reported yet.
func (l *Leases) MayHaveUnknownCopies(loc *wire.ChunkLoc) bool {
	if !loc.Gone || loc.Bare || len(loc.Replicas) > 0 {
		return false
	}
	k, _ := l.host.State().Chunk(loc.Chunk)
	return k.Lease != 0 && len(l.replicas.plan.LeaseSet(k.ID)) == 0 || l.polledEnds != l.inheritedEnds
}

// AwaitReports calls done when the chunkservers have reported their new copies; all: none has failed to.
func (l *Leases) AwaitReports(done func(all bool)) {
	if l.awaitingPoll = append(l.awaitingPoll, done); len(l.awaitingPoll) == 1 {
		l.host.Later(l.poll)
	}
}

// poll serves all who wait now. Those who come meanwhile share the next one, since this one may miss their copies.
func (l *Leases) poll() {
	served, ends := l.awaitingPoll, l.inheritedEnds
	l.orders.pollEach(func(answers acks) {
		l.polledEnds = ends
		if l.awaitingPoll = l.awaitingPoll[len(served):]; len(l.awaitingPoll) > 0 {
			l.host.Later(l.poll)
		}
		all := len(reconcile.Good(answers)) == len(answers)
		for _, done := range served {
			done(all)
		}
	})
}
