package chunks

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Leases follows a lease through its life. The changelog has its holder and version; placement has its set, the
// chunkservers to which the holder writes. The caller checks capabilities and quotas, and logs grants and ends.
type Leases struct {
	*term
	servers    *Servers
	orders     *orders
	replicas   *Replicas
	disks      *Disks
	replicator *Replicator
	recovery   *Recovery
	clones     *clones
	versions   *versions
	coding     *Coding
	converter  *Converter
	streams    *Streams
	audits     *Audits
	renumberer *renumberer

	inheritedEnds int              // how many leases of earlier leaders have ended
	polledEnds    int              // how many had when the last complete poll began
	awaitingPoll  []func(all bool) // not empty while a poll is in flight
}

// Existing counts the chunks that a file has in a range.
type Existing struct {
	All    uint32
	Leased uint32 // by the session that asks
	Bare   uint32 // coded, and without an overlay: it is placed like a new chunk
}

// Prepare checks whether the existing chunks of a range can be leased now. It returns wait.ErrWaiting if c waits: until
// a dead writer's chunk is recovered, a shared one is cloned, a copy is back or made, the set of a lease is known, or a
// conversion is over. MayPass must exclude every reason to wait.
func (l *Leases) Prepare(c Change, m *wire.Lease) (have Existing, err error) {
	session, ino := c.Session(), m.Ino
	l.host.State().FileChunks(ino, m.First, m.Count, func(k state.ChunkSlot) bool {
		have.All++
		switch {
		case k.Lease == session && l.recovery.Has(k.ID):
			// Granted by a reply that the mount never saw, and then taken for the lease of a dead writer: it ends first.
			l.recovery.Then(k.ID, c.Retry)
			err = wait.ErrWaiting
		case k.Lease == session:
			have.Leased++
			err = l.renewable(c, k.ID, m.Last)
		case k.Lease != 0 && !l.patient(c):
			err = status.Errorf(status.NoServers, "chunk %v: the copies that a dead writer has left cannot be had", k.ID)
		case k.Lease != 0, l.recovery.mayAdopt(&k):
			l.recovery.Then(k.ID, c.Retry)
			err = wait.ErrWaiting
		case l.audits.await(c, k.ID), l.converter.yield(c, k.ID):
			err = wait.ErrWaiting
		case l.replicas.plan.Healing().Incomplete(k.ID) && (l.servers.Missing() || l.disks.Away() > 0):
			// A copy there may have the lost blocks, and would be stale.
			err = l.awaitCopies(c, k.ID)
		case l.replicator.awaitCopy(c, k.ID):
			err = wait.ErrWaiting
		case k.Shared && k.Bare:
			err = l.unshareBare(c, position{ino, k.Index})
		case k.Shared:
			err = l.unshare(c, position{ino, k.Index})
		case k.Bare:
			have.Bare++
		case len(l.replicas.Valid(k.ID)) < l.writeQuorum(ino):
			err = l.awaitCopies(c, k.ID)
		case l.renumberer.await(c, position{ino, k.Index}, k):
			err = wait.ErrWaiting
		}
		return err == nil
	})
	return have, err
}

// awaitCopies makes c wait for the chunkservers or disks of a chunk that has too few copies, or gives up.
func (l *Leases) awaitCopies(c Change, id chunk.ID) error {
	switch {
	case !c.MarkPolled():
		l.orders.poll(c.Retry)
		return wait.ErrWaiting
	case l.servers.awaitIf(c, l.servers.Missing() || l.disks.Away() > 0):
		return wait.ErrWaiting
	case l.replicas.lostForGood(id):
		return status.Errorf(status.IO, "chunk %v: no copy is left", id)
	}
	return status.Errorf(status.NoServers, "chunk %v: too few servers with a copy are connected", id)
}

// unshare makes c wait until a file has a chunk of its own at a position where it shares one.
func (l *Leases) unshare(c Change, at position) error {
	want, needed := l.clones.needed(at)
	switch {
	case !needed:
		return nil
	case want.To == 0:
		l.host.Log(&state.Keep{Ino: at.ino, Index: at.index}, func(state.Result, error) { c.Retry() })
	case len(l.clones.capable(want.From)) < l.writeQuorum(at.ino):
		return l.awaitCopies(c, want.From)
	default:
		l.clones.start(want, at, resume(c))
	}
	return wait.ErrWaiting
}

// unshareBare is unshare for a chunk of which chunkservers have nothing to clone.
func (l *Leases) unshareBare(c Change, at position) error {
	var op state.Op = &state.Keep{Ino: at.ino, Index: at.index}
	if want, _ := l.host.State().Shared(at.ino, at.index); want.To != 0 {
		op = &state.Unshare{Ino: at.ino, Index: at.index, Clone: want.To}
	}
	l.host.Log(op, func(_ state.Result, err error) { resume(c)(err) })
	return wait.ErrWaiting
}

// renewable makes c wait until the set of a lease is known. A master that began to lead while the lease was open does
// not know it, and a copy that was away at the grant looks like a member. So the version is raised where the writer's
// last writes are, and nowhere else. There are none under a lease that is unused: see Repeated.
//
// A raise that has failed is repeated first. Otherwise the writer could not end its lease (MayEnd), and recovery would
// cut off what it has not synced. While the whole set is away that is left to the writer, which may have all bytes.
func (l *Leases) renewable(c Change, id chunk.ID, last *wire.WriteSet) error {
	set := l.replicas.plan.LeaseSet(id)
	known := len(set) > 0
	connected := func(id chunk.Server) bool { s := l.servers.byID[id]; return s != nil && s.connected() }
	repeats := l.versions.ahead(id) && slices.ContainsFunc(set, connected)
	if err := l.versions.busy(id); err != nil || known && !repeats {
		return err
	}
	k, _ := l.host.State().Chunk(id)
	placeable := l.versions.isUnused(&k) && (k.Fresh || len(l.replicas.Valid(id)) >= l.writeQuorum(k.Ino))
	if known || placeable || !l.servers.absentees().mayHold(&k) || !l.awaitSet(c, &k, last) {
		l.raise(k.Lease, &wire.LeaseFail{Chunk: id, Last: last, Durable: l.versions.tried[id].durable}, func(err error) {
			if now, _ := l.host.State().Chunk(id); now.Lease != k.Lease {
				err = nil // it has ended meanwhile: c gets another
			}
			resume(c)(err)
		})
	}
	return wait.ErrWaiting
}

// awaitSet is Servers.Await for the set of a lease. If enough members are there, the others get only the first heartbeats
// of the term, in which those that are alive report. That is tried once, since each failure uses up a version.
func (l *Leases) awaitSet(c Change, k *state.ChunkInfo, last *wire.WriteSet) bool {
	if len(membersAmong(l.replicas.likely(k.ID), k, last)) < l.writeQuorum(k.Ino) || l.versions.ahead(k.ID) {
		return l.servers.Await(c)
	}
	until := l.begun.Add(settleBeats * l.cfg.Beat)
	if !l.host.Now().Before(until) {
		return false
	}
	l.host.Waits().UntilDeadline(wait.For(wait.ServerBack), int64(until.Sub(l.cfg.Start)), c.Retry)
	return true
}

// Repeated is told that a session has sent the request again for which it got the lease on one chunk. So it has never
// learnt where to write, and no chunkserver that is away can have anything of it. Only a later request might have told it,
// if nobody waits for this one any more.
func (l *Leases) Repeated(session, seq uint64, ino inode.Ino, index uint32) {
	st := l.host.State()
	st.FileChunks(ino, index, 1, func(k state.ChunkSlot) bool {
		raised := k.Min == k.Version && !(k.Fresh && k.Version == 1)
		if k.Lease == session && !raised && len(l.replicas.plan.LeaseSet(k.ID)) == 0 && state.LastAbout(st, session, seq) {
			l.versions.unused[k.ID] = k.Version
		}
		return true
	})
}

// Renew replaces a bound token of an earlier leader for a lease that is still open, and returns nil for anything else.
// The token has the set of the lease, so the mount need not wait until that is found out (renewable).
func (l *Leases) Renew(session uint64, mount Mount, m *wire.Lease) []wire.ChunkLoc {
	tok, to, err := l.cfg.Signer.OpenBound([]byte(m.Refused))
	if err != nil || mount.Rule == nil || m.Count != 1 || !tok.Write || to.Key != mount.Key {
		return nil
	}
	id := tok.Chunk
	k, ok := l.host.State().Chunk(id)
	if !ok || k.Ino != m.Ino || k.Index != m.First || k.Lease != session || k.Version != tok.Version {
		return nil
	}
	known := len(l.replicas.plan.LeaseSet(id)) > 0
	if known || l.recovery.Has(id) || l.versions.busy(id) != nil || l.versions.ahead(id) {
		return nil
	}
	return []wire.ChunkLoc{l.location(&mount, k.Ino, &k.ChunkSlot, to.Targets.Replicas())}
}

// Granted records the sets of the leases that a session has got in a range, and returns their locations for its mount.
// Chunks that the entry has created are where placed says. placed is nil if an earlier master has granted the leases,
// so that their sets are not known. The mount asks again for what has no location.
func (l *Leases) Granted(
	session uint64, mount Mount, ino inode.Ino, first, count uint32, placed *Placed,
) []wire.ChunkLoc {
	var locs []wire.ChunkLoc
	plan, parts := l.replicas.plan, 0
	l.host.State().FileChunks(ino, first, count, func(k state.ChunkSlot) bool {
		if k.Lease != session || l.recovery.Has(k.ID) {
			return true
		}
		set := plan.LeaseSet(k.ID)
		switch {
		case len(set) > 0 || placed == nil:
		case k.Fresh && len(*placed) > 0:
			set, *placed = (*placed)[0], (*placed)[1:]
			plan.Created(k.ID, set)
		case !k.Fresh:
			set = plan.Lease(k.ID)
		}
		if l.leavesOut(&k, set) {
			l.versions.raise(&wire.LeaseFail{Chunk: k.ID}, func(error) {}) // if it fails, the next request tries again
			return true
		}
		if k.Coded && (parts >= maxLocatedParts || !mount.Features.Has(wire.Stripes)) {
			return true
		}
		if loc := l.location(&mount, ino, &k, l.servers.members(mount.Conn, set)); len(loc.Replicas) > 0 {
			if locs = append(locs, loc); k.Coded {
				parts += len(loc.Stripe.Parts)
			}
		}
		return true
	})
	return locs
}

// leavesOut reports whether a copy outside the set of a lease must become stale before the first write. If the members
// lose their logs, the next leader would take it for one of them, and so for proof that nothing was written.
func (l *Leases) leavesOut(k *state.ChunkSlot, set []chunk.Server) bool {
	withoutLog := func(id chunk.Server) bool { s := l.servers.byID[id]; return s == nil || !s.reg.Logs }
	if k.Min == k.Version || len(set) == 0 || slices.ContainsFunc(set, withoutLog) {
		return false
	}
	c, _ := l.host.State().Chunk(k.ID)
	outside := func(o placement.CopyInfo) bool { return o.State != placement.Stale && !slices.Contains(set, o.Server) }
	return len(set) < int(c.Goal) && (l.servers.Missing() || l.disks.Away() > 0) ||
		slices.ContainsFunc(l.replicas.plan.Copies(k.ID), outside)
}

// location describes a leased chunk of a file to its writer.
func (l *Leases) location(mount *Mount, ino inode.Ino, k *state.ChunkSlot, set []wire.Replica) wire.ChunkLoc {
	loc := l.replicas.location(mount, k, set, true)
	loc.Codable = k.Fresh && mount.Features.Has(wire.Stripes) && l.coding.codable(l.policy(ino, class.Write).Rule())
	return loc
}

// Sealed returns the location of a chunk whose stripe a session has sealed, or none if the lease is over. After a
// change of the leader it may have no replicas.
func (l *Leases) Sealed(session uint64, mount Mount, m *wire.SealStripe) []wire.ChunkLoc {
	k, err := l.streams.leased(session, m.Ino, m.Index, m.Chunk)
	if err != nil {
		return nil
	}
	set := l.servers.members(mount.Conn, l.replicas.plan.LeaseSet(k.ID))
	return []wire.ChunkLoc{l.location(&mount, k.Ino, &k.ChunkSlot, set)}
}

// Fail takes in a writer's report of failed copies: it raises the version on the others, and calls done with the new
// location. A report that is sent again after it was executed finds a newer version, and the mount asks for the lease
// anew.
func (l *Leases) Fail(session uint64, mount Mount, m *wire.LeaseFail, done func([]wire.ChunkLoc, error)) {
	info, ok := l.host.State().Chunk(m.Chunk)
	switch {
	case !ok || info.Ino != m.Ino || info.Lease != session || l.recovery.Has(m.Chunk):
		done(nil, status.Errorf(status.NoLease, "chunk %v", m.Chunk))
		return
	case info.Version != m.Version:
		done(nil, status.Errorf(status.StaleVersion, "chunk %v is at version %d", m.Chunk, info.Version))
		return
	}
	l.cfg.LeaseFailures.Inc()
	if len(m.Failed) > 0 { // else none has, but old writes may be in flight
		l.log.Warn("a mount reports failed copies", "chunk", m.Chunk, "inode", m.Ino, "session", session,
			"failed", m.Failed, "set", l.replicas.plan.LeaseSet(m.Chunk))
	}
	l.raise(session, m, func(err error) {
		k, _ := l.host.State().Chunk(m.Chunk)
		if err == nil && mount.Rule != nil && (k.Lease != session || l.recovery.Has(m.Chunk)) {
			err = status.Errorf(status.NoLease, "chunk %v", m.Chunk) // its tokens were voided meanwhile
		}
		if err != nil {
			done(nil, err)
			return
		}
		set := l.servers.members(mount.Conn, l.replicas.plan.LeaseSet(m.Chunk))
		done([]wire.ChunkLoc{l.location(&mount, k.Ino, &k.ChunkSlot, set)}, nil)
	})
}

// raise is versions.raise for a writer, which gives up if no copy is left. Its synced bytes must then count as lost.
func (l *Leases) raise(session uint64, m *wire.LeaseFail, done func(error)) {
	l.versions.raise(m, func(err error) {
		if k, ok := l.host.State().Chunk(m.Chunk); ok && k.Lease == session && m.Durable && status.CodeOf(err) == status.IO {
			l.recovery.start(m.Chunk).Written = true
		}
		done(err)
	})
}

// MayEnd reports whether their writer may end some leases. It is too late for one that is in recovery. One whose copies
// may be ahead of the changelog, by a raise that is under way or has failed, goes there: no reader could use them.
func (l *Leases) MayEnd(session uint64, ending []wire.LeaseEnd) bool {
	may := true
	for _, e := range ending {
		if l.versions.ahead(e.Chunk) {
			if k, _ := l.host.State().Chunk(e.Chunk); k.Lease == session { // a mount may name any chunk
				l.recovery.Start(e.Chunk)
			}
		}
		may = may && !l.recovery.Has(e.Chunk)
	}
	return may
}

// Endable returns those of a sharer's leases that it MayEnd. The recovery of the others learns what the Commit would
// have said.
func (l *Leases) Endable(session uint64, ending []wire.LeaseEnd) (list []wire.LeaseEnd) {
	for i, e := range ending {
		if l.MayEnd(session, ending[i:i+1]) {
			list = append(list, e)
		} else if k, _ := l.host.State().Chunk(e.Chunk); k.Lease == session {
			lost := l.recovery.start(e.Chunk)
			lost.Written = lost.Written || e.Written
			lost.NotesKnown()
		}
	}
	return list
}

// Ending precedes an entry that ends leases, and picks those that the session has. They are not raised any more.
func (l *Leases) Ending(session uint64, ending []state.LeaseEnd) (list []state.LeaseEnd) {
	for _, e := range ending {
		if k, ok := l.host.State().Chunk(e.Chunk); ok && k.Lease == session {
			l.versions.ending[e.Chunk] = true
			list = append(list, e)
		}
	}
	return list
}

// Ended follows an entry that has ended leases, with what Ending has picked.
func (l *Leases) Ended(ended []state.LeaseEnd) {
	for _, e := range ended {
		delete(l.versions.ending, e.Chunk)
		delete(l.versions.unused, e.Chunk)
		if k, ok := l.host.State().Chunk(e.Chunk); ok && k.Lease == 0 {
			if len(l.replicas.plan.LeaseSet(e.Chunk)) == 0 {
				l.inheritedEnds++
			}
			l.replicas.plan.LeaseEnd(e.Chunk, e.Written)
			l.replicas.tokens.endLease(e.Chunk, !e.Written)
			l.streams.drop(e.Chunk)
			l.converter.leaseEnded(&k)
			l.audits.retry(e.Chunk)
			l.audits.comparer.leaseEnded(e.Chunk)
		}
	}
}

// ObsoleteNotes answers a chunkserver that asks which notes it may drop, or which copies it may finalize: only those
// of an open lease count. A master that is behind cannot tell.
func (l *Leases) ObsoleteNotes(c Conn, m *wire.OldNotes) (*wire.OldNotesReply, error) {
	if _, err := l.servers.sender(c); err != nil {
		return nil, err
	}
	reply := &wire.OldNotesReply{}
	if l.rollback.Behind() {
		return reply, nil
	}
	for _, k := range m.Notes {
		info, ok := l.host.State().Chunk(k.Chunk)
		if !ok || k.Version < info.Version || info.Lease == 0 && !info.Reserved && k.Version == info.Version {
			reply.Notes = append(reply.Notes, k)
		}
	}
	return reply, nil
}
