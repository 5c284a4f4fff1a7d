package reconcile

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// What a mount has synced it may have told the chunkservers alone (wire.Note). When it is gone the changelog
// learns the size and the time of writing from them. One copy that was written under the lease is enough, since an
// fsync waits for all. Another may have a write more, so the lease passes to the master before the size is shown: from
// then on the notes count for nothing, also for the next leader. Until it is known how large a file is
//   - whoever asks for its attributes waits, but not for ever (Sizeless). Then it is shown as the changelog has
//     it; where a copy comes back later, the file is corrected, and what mounts have cached of it is recalled;
//   - whoever would change its size or time of writing waits, and is refused in the end. It would be undone.

// Facts are what is known when a step is chosen.
type Facts struct {
	Now     int64
	Chunk   state.ChunkInfo
	Size    uint64         // of the file, as the changelog has it
	Mtime   int64          // the same
	Up      []chunk.Server // with a copy, and connected, in order
	Set     []chunk.Server // that the writer wrote to; none: it is not known
	Tried   chunk.Version  // that copies may have got for the writer, though the changelog has not; 0: none
	Missing bool           // a chunkserver is away, or has not told all its copies, or there is none at all
	Away    int            // so many are
	Epoch   uint64         // of this master

	SetLost   bool // all of Set are lost for good, so none can say that it was never written
	Reassigns bool // all masters can pass a lease to the master
	OlderAway bool // a chunkserver or disk is away that may have a copy from before the lease

	// Witnesses are the members of Set that still have all that they have acknowledged. An fsync waits for the whole
	// set, so one of them that has nothing of the lease proves that nothing was synced under it.
	Witnesses []chunk.Server
}

// Action is what a step consists of. When it is done, a method of Lost chooses the next one.
type Action uint8

// The actions.
const (
	Rest       Action = iota // until it is due
	Settle                   // log an entry and wait until it is there, and what was on its way before it, then Settled
	HearNews                 // have all chunkservers tell of new copies, then Heard
	ReadNotes                // ask Servers for Notes, then Noted
	AwaitCut                 // as Settle, then Noted
	LogNote                  // have the changelog learn Note, then NoteLogged
	AwaitNotes               // of the file's other chunks, then Begin
	Compare                  // ask Servers for Digests, then Compared
	Equalize                 // raise Servers from Version to Next, then end the lease
	EndLease                 // of a chunk that was never written
	Reassign                 // have the changelog pass the lease to the master, then Reassigned
	Abandon                  // end the lease of a chunk whose copies are lost
)

// Step is what is to be done next.
type Step struct {
	Action
	Servers []chunk.Server
	Note    wire.Note // of LogNote

	// Of Equalize; Servers have the same bytes.
	Version chunk.Version // that they have
	Next    chunk.Version // that they get
	Best    chunk.Server  // has seen most
	Doubt   bool          // they may have missed the writer's last writes
}

// Begin begins. The last words of the writer may be on their way to the changelog, and end the lease, or what the
// notes say: they are awaited first. What came later it has refused. The entry behind them tells the next master that this one
// was at work when the writer's capabilities had run out: it must not give them back, since copies may have been raised.
func (r *Lost) Begin(f *Facts) Step {
	r.active = true
	if !r.settled {
		return Step{Action: Settle}
	}
	return r.Settled(f)
}

// Settled is Begin when they have come. Of the copies under a lease that an earlier master has granted this one
// may not have heard yet.
func (r *Lost) Settled(f *Facts) Step {
	r.settled = true
	if len(f.Set) == 0 {
		return Step{Action: HearNews}
	}
	return r.Heard(f)
}

// Heard goes on with the copies that can be reached now.
func (r *Lost) Heard(f *Facts) Step {
	r.asked, r.missing, r.away = f.Up, f.Missing, f.Away
	if r.known {
		return r.compare(f)
	}
	return Step{Action: ReadNotes, Servers: r.asked}
}

// Noted decides what Notes are worth.
func (r *Lost) Noted(f *Facts) Step {
	if !r.enoughNotes(f) {
		r.stall(f.Now)
		return Step{}
	}
	note := r.newestNote(f)
	if r.lostNotes(f) { // a chunk behind the end of its file would go with the lease, and nobody would know of the loss
		note.Size = max(note.Size, uint64(f.Chunk.Index)*chunk.Size+1)
	}
	switch {
	case r.cut:
		r.cut = false
		return Step{Action: AwaitCut}
	case note.Size <= f.Size && note.Mtime <= max(f.Mtime, 0): // without notes it is 0, and a file may be older
		return r.NoteLogged(f)
	}
	return Step{Action: LogNote, Note: note}
}

// Peeked is the note of a lease that goes on, by the answers of f.Up, and whether these are enough to tell.
func Peeked(f *Facts, notes []Answer[wire.NoteReply]) (note wire.Note, enough bool) {
	r := Lost{Notes: notes, asked: f.Up}
	return r.newestNote(f), r.enoughNotes(f) && !r.lostNotes(f)
}

// newestNote merges the Notes that belong to the lease.
func (r *Lost) newestNote(f *Facts) (note wire.Note) {
	for i := range r.Notes {
		if a := &r.Notes[i]; a.Err == nil && a.Reply.Noted >= f.Chunk.Version {
			note.Size, note.Mtime = max(note.Size, a.Reply.Note.Size), max(note.Mtime, a.Reply.Note.Mtime)
		}
	}
	return note
}

// enoughNotes tells whether no fsync can have been answered of which the notes say nothing.
func (r *Lost) enoughNotes(f *Facts) bool {
	silent, outdated := 0, 0
	for i := range r.Notes {
		a := &r.Notes[i]
		code := status.CodeOf(a.Err)
		old := code == status.Unsupported // of a version to which nobody writes notes
		switch {
		case code == status.OK && a.Reply.Version >= f.Chunk.Version:
			return true
		case code == status.Corrupt: // no wait brings that note back
			outdated++
		case code != status.OK && code != status.NoChunk && !old:
			silent++
		case code == status.OK && a.Reply.Version == 0:
			outdated++
		case slices.Contains(f.Witnesses, a.Server), old && slices.Contains(f.Set, a.Server):
			return true
		}
	}
	if len(f.Set) > 0 {
		silent += len(without(f.Set, r.asked))
	} else {
		silent += max(r.away, f.Away) // one that has told its copies since was not asked
	}
	return silent == 0 || len(f.Set) == 0 && silent+outdated < leastNoted(&f.Chunk)
}

// lostNotes tells whether all copies with the newest note may have lost it.
func (r *Lost) lostNotes(f *Facts) bool {
	notes := slices.Clone(r.Notes)
	for i := range notes {
		if a := &notes[i]; status.CodeOf(a.Err) == status.Corrupt { // like a copy at version 0
			*a = Answer[wire.NoteReply]{Server: a.Server}
		}
	}
	outdated := lostWrites(f, notes, func(n *wire.NoteReply) chunk.Version { return n.Version })
	return outdated > 0 && (len(f.Set) > 0 || outdated >= leastNoted(&f.Chunk))
}

// leastNoted is how many copies have the newest note of a lease at least. Once some were dropped under
// the lease it may be one. So it may under a named class, whose copies can change without the writer's knowledge.
func leastNoted(c *state.ChunkInfo) int {
	if raised := c.Min == c.Version && (!c.Fresh || c.Version > 1); raised || c.Rule != nil {
		return 1
	}
	return class.Of(c.Goal).Quorum(wire.NoteReplicas)
}

// NoteLogged goes on when the changelog has what the notes say.
func (r *Lost) NoteLogged(f *Facts) Step {
	if f.Reassigns {
		return Step{Action: Reassign}
	}
	return r.Reassigned(f)
}

// Reassigned goes on when the notes are done with.
func (r *Lost) Reassigned(f *Facts) Step {
	r.NotesKnown()
	return r.compare(f)
}

// compare has the copies asked what they have. It puts that off while notes of other chunks may still move the
// end of the file, if that matters: what lies behind it goes with the lease.
func (r *Lost) compare(f *Facts) Step {
	if len(r.table.unread[r.Ino]) > 0 && uint64(f.Chunk.Index+1)*chunk.Size > f.Size {
		r.PutOff(f.Now)
		return Step{Action: AwaitNotes}
	}
	r.active = true
	return Step{Action: Compare, Servers: r.asked}
}

// Compared decides by Digests which copies to go on from.
func (r *Lost) Compared(f *Facts) Step {
	step := Choose(Chunk{
		Version: f.Chunk.Version, Min: f.Chunk.Min, Leased: f.Chunk.Lease != 0, Fresh: f.Chunk.Fresh,
		Behind: uint64(f.Chunk.Index)*chunk.Size >= f.Size, Away: r.copiesAway(f), OlderAway: f.OlderAway,
		Tried: max(r.tried, f.Tried), Skip: skipped(len(f.Set) > 0, f.Epoch), Coded: f.Chunk.Coded,
		Written: r.Written || f.SetLost, Unsynced: r.unsynced(f),
		Lost: lostWrites(f, r.Digests, func(d *wire.DigestReply) chunk.Version { return d.Version }) > 0,
	}, r.Digests)
	switch step.Action {
	case Rest:
		r.stall(f.Now)
	case Equalize:
		r.tried, r.stalled = step.Next, false
	}
	return step
}

// unsynced tells whether the Digests prove that nothing was synced under the lease.
func (r *Lost) unsynced(f *Facts) bool {
	return slices.ContainsFunc(r.Digests, func(a digest) bool {
		older := a.Err == nil && a.Reply.Version >= f.Chunk.Min && a.Reply.Version < f.Chunk.Version
		return older && slices.Contains(f.Witnesses, a.Server)
	})
}

// copiesAway tells whether a copy that the writer wrote to may be on a server
// that was not asked.
func (r *Lost) copiesAway(f *Facts) bool {
	if len(f.Set) == 0 {
		return r.missing || f.Missing
	}
	return len(without(f.Set, r.asked)) > 0
}
