package chunks

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/inventory"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/reconcile"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Recovery ends the leases of writers that are gone. It reads the size and time that the writer noted with its synced
// writes, compares the copies, keeps the best, and ends the lease in the changelog. Package reconcile decides each
// step; this file carries the steps out, and recovery_waits.go holds back the requests that depend on the outcome.
type Recovery struct {
	*term
	servers  *Servers
	orders   *orders
	replicas *Replicas
	disks    *Disks
	versions *versions

	table       *reconcile.Table
	awaitsPeers func(chunk.ID) bool // see Audits.awaitsPeers

	old oldLeases
}

func newRecovery(t *term, servers *Servers, orders *orders, replicas *Replicas, d *Disks, v *versions) *Recovery {
	return &Recovery{
		term: t, servers: servers, orders: orders, replicas: replicas, disks: d, versions: v, table: reconcile.New(),
	}
}

// Len counts the chunks in recovery.
func (r *Recovery) Len() int { return r.table.Len() }

// Has reports whether a chunk is in recovery. Its writer can neither use its lease nor end it.
func (r *Recovery) Has(id chunk.ID) bool { return r.table.Get(id) != nil }

// Stalled lists the files with a chunk whose recovery waits for a chunkserver or disk, in order.
func (r *Recovery) Stalled() (files []inode.Ino) {
	for _, id := range r.table.Stalled() {
		if c, ok := r.host.State().Chunk(id); ok {
			files = append(files, c.Ino)
		}
	}
	slices.Sort(files)
	return slices.Compact(files)
}

// awaits reports whether the recovery of a lease waits for synced writes that a chunkserver may have, or would if it began:
// no copy that serves is known to be of the set.
func (r *Recovery) awaits(c *state.ChunkInfo, s chunk.Server) bool {
	member := func(k placement.CopyInfo) bool { return isValid(k) && (k.InLease || c.Fresh || c.Min == c.Version) }
	stalled := r.Has(c.ID) && r.table.Get(c.ID).Stalled()
	if !stalled && (c.Lease == 0 || c.Bare || slices.ContainsFunc(r.replicas.plan.Copies(c.ID), member)) {
		return false
	}
	if absence, ok := state.AbsenceOf(r.host.State(), s); ok && !slices.Contains(absence.Leases, c.ID) {
		return false
	}
	return leaseSet(r.replicas.plan.LeaseSet(c.ID)).mayHave(s)
}

// Start begins to recover a chunk, unless that is under way.
func (r *Recovery) Start(id chunk.ID) { r.start(id) }

func (r *Recovery) start(id chunk.ID) *reconcile.Lost {
	lost := r.table.Get(id)
	if lost == nil {
		info, _ := r.host.State().Chunk(id)
		if info.Lease == 0 {
			info.Ino = 0 // it had no writer
		} else if terms := state.TermsOf(r.host.State()); terms.KeepsUnknown() && terms.BeforeLeap(id) {
			r.old.recovering(id)
		}
		r.replicas.tokens.endLease(id, true)
		lost = r.table.Add(id, info.Ino, r.nanos())
		if info.Lease == state.MasterLease {
			lost.NotesKnown()
		}
		r.host.Later(func() { r.attempt(lost) })
	}
	return lost
}

// StartFile recovers all chunks of a file that a session has leased. committed: the mount lives and has committed all
// that it did, so that its notes say nothing new.
func (r *Recovery) StartFile(session uint64, ino inode.Ino, committed bool) {
	for _, k := range state.LeasesIn(r.host.State(), ino) {
		if k.Lease != session {
			continue
		}
		if lost := r.start(k.ID); committed {
			lost.NotesKnown()
		}
	}
}

// startOrphans recovers the leases whose sessions were closed under an earlier leader, or that it has reassigned.
func (r *Recovery) startOrphans() {
	r.host.State().Leases(func(c state.ChunkInfo) bool {
		if !r.host.HasSession(c.Lease) {
			r.start(c.ID)
		}
		return true
	})
}

// freed ends the recovery of a chunk that no file has any more.
func (r *Recovery) freed(id chunk.ID) {
	r.versions.forget(id)
	if lost := r.table.Get(id); lost != nil {
		lost.End()
	}
}

// Retry goes on with the chunks whose time has come.
func (r *Recovery) Retry() {
	for _, lost := range r.table.Due(r.nanos()) {
		r.attempt(lost)
	}
}

// hurry makes the next Retry go on with all chunks.
func (r *Recovery) hurry() { r.table.Hurry() }

// attempt begins an attempt, but not in the grace time: a mount that is missing could not learn of the file's size.
// Nor while the copies are being raised for the writer: their answers would be judged by a version that came later.
// Nor on a master that is behind: the lost history may have the chunk under another number.
func (r *Recovery) attempt(lost *reconcile.Lost) {
	awaited := len(r.replicas.holders(lost.ID)) == 0 && r.replicas.searching() // else it would be taken for unwritten
	if !lost.Busy() && !r.host.InGrace() && !r.versions.raising[lost.ID] && !awaited && !r.rollback.Behind() {
		r.step(lost, lost.Begin)
	}
}

// adoptable reports whether all copies of a chunk without a lease are newer than the changelog says.
//
// A grant raises the version of a chunk's copies. When the end of the changelog is lost (state.Leap), grants may be
// lost with it. The copies still belong to the same file: no number is given twice, and a chunk that was ever shared is
// not written under its number. So the chunk is recovered like that of any dead writer, but not for the snapshots that
// have it: see state.Adopt.
func (r *Recovery) adoptable(id chunk.ID) bool {
	if r.host.State().Leapt() == 0 {
		return false
	}
	some := false
	for _, k := range r.replicas.plan.Copies(id) {
		switch k.State {
		case placement.Valid, placement.Unsure:
			return false
		case placement.Ahead:
			some = some || k.Up
		}
	}
	return some && !state.SnapsOf(r.host.State()).OnlySaved(id)
}

// facts collects what is known of a chunk; false: its lease has ended, and there is nothing to adopt.
func (r *Recovery) facts(id chunk.ID) (*reconcile.Facts, bool) {
	info, ok := r.host.State().Chunk(id)
	if !ok || info.Lease == 0 && !r.adoptable(id) {
		return nil, false
	}
	file, lacking := r.attr(info.Ino), r.disks.unsettled() // chunkservers that lack a disk count as away
	away := r.servers.absentees()
	f := &reconcile.Facts{
		Now: r.nanos(), Epoch: r.host.Epoch(), Chunk: info, Size: file.Size, Mtime: file.Mtime,
		Set: r.replicas.plan.LeaseSet(id), Up: r.replicas.holders(id), Tried: r.versions.tried[id].version,
		Missing: away.mayHold(&info) || lacking > 0 || r.replicas.onlyAway(&info), Away: away.count(&info) + r.disks.unsettledAmongReady(),
		Reassigns: r.host.MastersHave(wire.Reassignment), SetLost: r.replicas.plan.Healing().SetLost(id),
		OlderAway: info.Min < info.Version && (r.servers.Missing() || r.disks.Away() > 0), Witnesses: r.witnesses(id),
	}
	slices.Sort(f.Up)
	return f, true
}

// witnesses lists the members of a lease's set that cannot have lost writes. Placement does not take one for valid that
// has come back without the version of the lease, since its disk may have been replaced or set back.
func (r *Recovery) witnesses(id chunk.ID) []chunk.Server {
	valid := r.replicas.Valid(id)
	return slices.DeleteFunc(r.replicas.plan.LeaseSet(id), func(s chunk.Server) bool {
		return !slices.Contains(valid, s) || slices.ContainsFunc(r.disks.table.Of(s), func(d inventory.Disk) bool { return d.Away() })
	})
}

// step carries out the step that next decides, unless the recovery is over.
func (r *Recovery) step(lost *reconcile.Lost, next func(*reconcile.Facts) reconcile.Step) {
	if r.ended || r.table.Get(lost.ID) != lost {
		return
	}
	f, ok := r.facts(lost.ID)
	if !ok {
		lost.End()
		return
	}
	step := next(f)
	if asks := step.Action == reconcile.ReadNotes || step.Action == reconcile.Compare; asks && f.Missing && r.awaitsPeers(lost.ID) {
		lost.PutOff(r.nanos()) // a doubted copy may lack the last note and the last writes
		return
	}
	switch step.Action {
	case reconcile.Settle:
		r.host.Log(&state.Commit{}, func(state.Result, error) { r.step(lost, lost.Settled) })
	case reconcile.HearNews:
		r.orders.poll(func() { r.step(lost, lost.Heard) })
	case reconcile.ReadNotes:
		broadcast(r.orders, step.Servers, noteLimit, &wire.ReadNote{Epoch: f.Epoch, Chunk: lost.ID}, func(list notes) {
			lost.Notes = doubtNoChunk(r.disks, list)
			r.step(lost, lost.Noted)
		})
	case reconcile.AwaitCut:
		r.host.Log(&state.Commit{}, func(state.Result, error) { r.step(lost, lost.Noted) })
	case reconcile.LogNote:
		r.logNote(lost, step.Note)
	case reconcile.Reassign:
		r.reassign(lost)
	case reconcile.AwaitNotes:
		awaitNotes(r.host.Waits().Group(func() { r.attempt(lost) }), r.table.Unread(lost.Ino))
	case reconcile.Compare:
		r.orders.digest(lost.ID, step.Servers, func(list digests) {
			if lost.Digests = doubtNoChunk(r.disks, list); r.table.Get(lost.ID) == lost && r.unwritten(lost) {
				r.endLease(lost, 0, nil)
				return
			}
			r.step(lost, lost.Compared)
		})
	case reconcile.Equalize:
		r.orders.raise(lost.ID, step.Servers, step.Version, step.Version, step.Next, func(answers acks) {
			if good := reconcile.Good(answers); len(good) > 0 {
				r.markDamaged(lost)
				r.countPages(lost, good[0], func(pages uint32) {
					r.endLease(lost, step.Next, good)
					r.logPages(lost.ID, pages)
				})
			} else {
				lost.PutOff(r.nanos())
			}
		})
	case reconcile.EndLease:
		if r.mayBeReplaced(lost.ID) {
			r.abandon(lost, f)
		} else {
			r.endLease(lost, 0, nil)
		}
	case reconcile.Abandon:
		r.abandon(lost, f)
	}
}

// markDamaged has the copies healed that could not be compared. That makes them equal.
func (r *Recovery) markDamaged(lost *reconcile.Lost) {
	for _, a := range lost.Digests {
		if a.Err == nil && a.Reply.Damaged {
			r.replicas.plan.Damaged(a.Server, []chunk.ID{lost.ID})
		}
	}
}

// abandon ends the lease of a chunk that has lost its copies. It reads as an error, not as a hole, and can be salvaged.
func (r *Recovery) abandon(lost *reconcile.Lost, f *reconcile.Facts) {
	r.log.Error("no copy is left of a chunk that was being written", "chunk", lost.ID, "inode", f.Chunk.Ino)
	for _, a := range lost.Digests {
		if status.CodeOf(a.Err) == status.NoChunk {
			r.replicas.plan.Lost(a.Server, []chunk.ID{lost.ID})
		}
	}
	r.endLease(lost, f.Chunk.Version, nil)
}

// unwritten reports whether no write to a fresh overlay was ever acknowledged, whatever the chunkservers have that are
// away: else its stripe could not be read until they are back. A write is acknowledged by the whole set, which is still
// that of the grant at version 1. So it takes one member without a copy that has never lost one, nor lacks a disk.
func (r *Recovery) unwritten(lost *reconcile.Lost) bool {
	c, _ := r.host.State().Chunk(lost.ID)
	if !c.Coded || !c.Fresh || c.Version != 1 || r.versions.ahead(c.ID) || r.mayBeReplaced(c.ID) {
		return false
	}
	witnesses, witness := r.witnesses(c.ID), false
	for _, a := range lost.Digests {
		if status.CodeOf(a.Err) != status.NoChunk {
			return false
		}
		witness = witness || slices.Contains(witnesses, a.Server)
	}
	return witness
}

// mayBeReplaced reports whether a fresh chunk may lack copies because a lost history has converted it, and not because
// it was never written. It must then keep its number, by which the Adopter finds the successor.
func (r *Recovery) mayBeReplaced(id chunk.ID) bool {
	terms := state.TermsOf(r.host.State())
	t, coded := r.stripes().Of(id)
	return terms.KeepsUnknown() && terms.BeforeLeap(id) && (!coded || !r.replicas.decodable(&t))
}

// logNote logs what a note says, with an operation that every version knows. The capabilities on the file are revoked,
// but the mounts are not waited for: they may be reading this very chunk, and answer only when its lease has ended.
func (r *Recovery) logNote(lost *reconcile.Lost, note wire.Note) {
	have := r.attr(lost.Ino)
	n := lost.Note(note, &have)
	r.log.Info("the copies know more of a file than the changelog",
		"inode", lost.Ino, "chunk", lost.ID, "size", n.Size, "was", have.Size)
	op := &state.Commit{Files: []state.CommitFile{{Ino: lost.Ino, Size: n.Size, Mtime: n.Mtime}}}
	r.host.Log(op, func(_ state.Result, err error) {
		if err != nil {
			lost.PutOff(r.nanos())
			return
		}
		r.host.Revoke(nil, lost.Ino, inode.R|inode.W)
		r.step(lost, lost.NoteLogged)
	})
}

// reassign passes the lease to the master in the changelog.
func (r *Recovery) reassign(lost *reconcile.Lost) {
	r.host.Log(&state.ReassignLease{Chunk: lost.ID}, func(_ state.Result, err error) {
		if err != nil {
			lost.PutOff(r.nanos())
			return
		}
		r.step(lost, lost.Reassigned)
	})
}

// endLease ends the lease in the changelog, or adopts a chunk that has none. The copies on good have version.
func (r *Recovery) endLease(lost *reconcile.Lost, version chunk.Version, good []chunk.Server) {
	var op state.Op = &state.LeaseDrop{Chunk: lost.ID, Version: version}
	if info, ok := r.host.State().Chunk(lost.ID); ok && info.Lease == 0 {
		op = &state.Adopt{Chunk: lost.ID, Version: version}
	}
	r.host.Log(op, func(res state.Result, err error) {
		switch {
		case err != nil:
			lost.PutOff(r.nanos())
			return
		case res.Code != status.OK: // the lease has ended otherwise
			r.log.Warn("a dead writer's chunk is not its own any more", "chunk", lost.ID, "err", res.Code)
		default:
			if len(good) > 0 { // else it was never written, or is lost
				r.log.Info("a dead writer's chunk is whole again",
					"chunk", lost.ID, "inode", res.Ino, "version", version, "copies", len(good))
			}
			for _, k := range res.Chunks {
				r.log.Warn("snapshots have lost a chunk that was overwritten after the backup", "chunk", lost.ID, "inode", res.Ino)
				r.replicas.plan.Load(k.ID)
			}
			r.cfg.Recoveries.Inc()
			r.versions.forget(lost.ID)
			r.replicas.plan.Settle(lost.ID, good)
		}
		lost.End()
	})
}
