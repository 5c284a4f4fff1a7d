package master

import (
	"math"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/reconcile"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// How long chunkservers have to answer.
const (
	noteLimit   = 15 * time.Second
	digestLimit = 30 * time.Second
)

// reconcileFile reconciles all chunks of a file that s has leased. told: the mount lives and has told all
// that it did, so that its notes say nothing new.
func (l *loop) reconcileFile(s *session, ino inode.Ino, told bool) {
	var ids []chunk.ID
	l.st.FileChunks(ino, 0, ^uint32(0), func(k state.ChunkSlot) bool {
		if k.Lease == s.id {
			ids = append(ids, k.ID)
		}
		return true
	})
	for _, id := range ids {
		if r := l.reconcile(id); told {
			r.NotesKnown()
		}
	}
}

// reconcile begins to end the lease of a writer that is gone.
func (l *loop) reconcile(id chunk.ID) *reconcile.Lost {
	r := l.lost.Get(id)
	if r == nil {
		var writes inode.Ino
		if info, ok := l.st.Chunk(id); ok && info.Lease != 0 {
			writes = info.Ino
		}
		r = l.lost.Add(id, writes, l.nanos())
		l.later(func() { l.tryReconcile(r) })
	}
	return r
}

// reconcileThen runs f when a chunk is reconciled, or the next time it could not be.
func (l *loop) reconcileThen(id chunk.ID, f func()) {
	l.reconcile(id).Then(func() { l.later(f) })
}

// awaitLostTail parks c, which may make a file longer, while a writer that is gone has left a
// lease at the file's end or behind it: what it wrote behind the end and never committed is cut
// off where the file ends when that lease does, and must not become part of the file before.
func (l *loop) awaitLostTail(c *change, ino inode.Ino) (parked bool) {
	a, ok := l.st.Attr(ino)
	if !ok || a.Kind != inode.File {
		return false
	}
	first := uint32(a.Size / chunk.Size)
	l.st.FileChunks(ino, first, ^first, func(k state.ChunkSlot) bool {
		if k.Lease != 0 && (k.Lease != sessionID(c.s) || l.lost.Get(k.ID) != nil) && l.patient(c.q) {
			l.reconcileThen(k.ID, func() { l.step(c) })
			parked = true
		}
		return !parked
	})
	return parked
}

// unreconciled finds a chunk of a range that is still to be reconciled, and of which there are copies:
// some of them may lack what the dead writer has synced.
func (l *loop) unreconciled(ino inode.Ino, first, count uint32) (id chunk.ID, found bool) {
	if l.lost.Len() == 0 {
		return 0, false
	}
	l.st.FileChunks(ino, first, count, func(k state.ChunkSlot) bool {
		r := l.lost.Get(k.ID)
		id, found = k.ID, r != nil && (r.Busy() || len(l.chunks.plan.Usable(k.ID)) > 0)
		return !found
	})
	return id, found
}

// sizeless tells whether a file must not be shown yet, because it is not known what a writer that is gone has synced.
func (l *loop) sizeless(ino inode.Ino) bool {
	return l.lost.Sizeless(ino, l.nanos(), int64(l.cfg.ServerWait))
}

// awaitSize makes w wait until an inode may be shown, or there is a reason to look again.
func (l *loop) awaitSize(w *wait.Group, ino inode.Ino) {
	if l.sizeless(ino) {
		l.awaitNotes(w, l.lost.Unread(ino))
	}
}

// awaitNotes makes w wait until the notes of some chunks are known, or could not be had.
func (l *loop) awaitNotes(w *wait.Group, of []*reconcile.Lost) {
	for _, r := range of {
		r.WhenNoted(w.Add())
	}
}

// awaitAllNotes parks c until the notes of some files are known, or could not be had; false: they are known.
func (l *loop) awaitAllNotes(c *change, files []inode.Ino) bool {
	w := l.waits.Group(func() { l.step(c) })
	for _, ino := range files {
		l.awaitNotes(w, l.lost.Unread(ino))
	}
	return w.Waiting()
}

// mayResize parks c, which changes size or times of a file, or lets a mount do so, until it is known
// what a writer that is gone has synced: wait.ErrWaiting, or an error when it cannot be known. What c cuts off,
// being chunks from number cut on, does not matter.
func (l *loop) mayResize(c *change, ino inode.Ino, cut uint64) error {
	var unread []*reconcile.Lost
	for _, r := range l.lost.Unread(ino) {
		if info, ok := l.st.Chunk(r.ID); ok && uint64(info.Index) < cut {
			unread = append(unread, r)
		}
	}
	switch {
	case len(unread) == 0:
		return nil
	case l.patient(c.q):
		l.awaitNotes(l.waits.Group(func() { l.step(c) }), unread)
		return wait.ErrWaiting
	}
	return status.Errorf(status.NoServers, "inode %d: the copies that a dead writer has left cannot be had", ino)
}

// mayTakeBack is mayResize for a change after which size or time of writing may be less than what a dead writer has
// synced. It waits until the leases have ended: if this master dies before, the next one reads the notes
// once more, and would undo the change.
func (l *loop) mayTakeBack(c *change, ino inode.Ino, cut uint64) (err error) {
	l.st.FileChunks(ino, 0, uint32(min(cut, math.MaxUint32)), func(k state.ChunkSlot) bool {
		if k.Lease == 0 || l.lost.Get(k.ID) == nil {
			return true
		}
		if err = wait.ErrWaiting; l.patient(c.q) {
			l.reconcileThen(k.ID, func() { l.step(c) })
		} else {
			err = status.Errorf(status.NoServers, "inode %d: the copies that a dead writer has left cannot be had", ino)
		}
		return false
	})
	return err
}

// retryReconciles goes on with chunks whose time has come.
func (l *loop) retryReconciles() {
	for _, r := range l.lost.Due(l.nanos()) {
		l.tryReconcile(r)
	}
}

// tryReconcile waits for the end of the grace time: a mount that is missing could not be told of the file's size.
func (l *loop) tryReconcile(r *reconcile.Lost) {
	if !r.Busy() && !l.inGrace() {
		l.goOn(r, r.Begin)
	}
}

// facts tells what is known of a dead writer's chunk; false: its lease has ended, and there is nothing to adopt.
func (l *loop) facts(id chunk.ID) (*reconcile.Facts, bool) {
	info, ok := l.st.Chunk(id)
	if !ok || info.Lease == 0 && !l.adoptable(id) {
		return nil, false
	}
	file, lacking := l.attr(info.Ino), l.chunks.disks.UnsettledServers() // servers that lack a disk count as away
	f := &reconcile.Facts{
		Now: l.nanos(), Chunk: info, Size: file.Size, Mtime: file.Mtime, Set: l.chunks.plan.LeaseSet(id),
		Missing: l.serversMissing() || lacking > 0, Away: l.serversAway() + lacking, Epoch: l.epoch,
	}
	for _, k := range l.chunks.plan.Copies(id) {
		if k.Up {
			f.Up = append(f.Up, k.Server)
		}
	}
	slices.Sort(f.Up)
	return f, true
}

// goOn takes the next step with a dead writer's chunk, unless it is over, or this master was deposed meanwhile.
func (l *loop) goOn(r *reconcile.Lost, next func(*reconcile.Facts) reconcile.Step) {
	if l.lost.Get(r.ID) != r {
		return
	}
	f, ok := l.facts(r.ID)
	if !ok {
		r.End()
		return
	}
	switch step := next(f); step.Action {
	case reconcile.Settle:
		l.log1(&state.Commit{}, func(state.Result, error) { l.goOn(r, r.Settled) })
	case reconcile.HearNews:
		l.newsThen(func() { l.goOn(r, r.Heard) })
	case reconcile.ReadNotes:
		orderAll(l, step.Servers, noteLimit, &wire.ReadNote{Epoch: l.epoch, Chunk: r.ID}, func(list []reconcile.Answer[wire.NoteReply]) {
			r.Notes = doubtNoChunk(l.chunks.disks, list)
			l.goOn(r, r.Noted)
		})
	case reconcile.AwaitCut:
		l.log1(&state.Commit{}, func(state.Result, error) { l.goOn(r, r.Noted) })
	case reconcile.LogNote:
		l.logNote(r, step.Note)
	case reconcile.AwaitNotes:
		l.awaitNotes(l.waits.Group(func() { l.tryReconcile(r) }), l.lost.Unread(r.Ino))
	case reconcile.Compare:
		orderAll(l, step.Servers, digestLimit, &wire.Digest{Epoch: l.epoch, Chunk: r.ID}, func(list []reconcile.Answer[wire.DigestReply]) {
			r.Digests = doubtNoChunk(l.chunks.disks, list)
			l.goOn(r, r.Compared)
		})
	case reconcile.Equalize:
		if step.Doubt {
			l.slog.Error("a dead writer's chunk is taken from a copy that may have missed its last writes; better ones did not come back",
				"chunk", r.ID, "inode", f.Chunk.Ino, "server", step.Best)
		}
		l.raiseCopies(r.ID, step.Servers, step.Version, step.Version, step.Next, func(answers []reconcile.Answer[wire.Empty]) {
			if good := reconcile.Good(answers); len(good) > 0 {
				l.endLease(r, step.Next, good)
			} else {
				r.PutOff(l.nanos())
			}
		})
	case reconcile.EndLease:
		l.endLease(r, 0, nil)
	}
}

// logNote has the changelog learn what a note says, in words that every version knows. Mounts that were
// shown the file as it was before are asked to forget it, but not waited for: they may be reading the very chunk,
// and answer only when its lease has ended.
func (l *loop) logNote(r *reconcile.Lost, note wire.Note) {
	have := l.attr(r.Ino)
	n := r.Note(note, &have)
	l.slog.Info("the copies know more of a file than the changelog", "inode", r.Ino, "chunk", r.ID, "size", n.Size, "was", have.Size)
	l.log1(&state.Commit{Files: []state.CommitFile{{Ino: r.Ino, Size: n.Size, Mtime: n.Mtime}}}, func(_ state.Result, err error) {
		if err != nil {
			r.PutOff(l.nanos())
			return
		}
		l.revokeAll(nil, nil, r.Ino, inode.R|inode.W)
		l.goOn(r, r.NoteLogged)
	})
}

// endLease ends a dead writer's lease in the changelog, if there is one; the copies on good have version.
func (l *loop) endLease(r *reconcile.Lost, version chunk.Version, good []chunk.Server) {
	var op state.Op = &state.LeaseDrop{Chunk: r.ID, Version: version}
	if info, ok := l.st.Chunk(r.ID); ok && info.Lease == 0 {
		op = &state.Adopt{Chunk: r.ID, Version: version}
	}
	l.log1(op, func(res state.Result, err error) {
		switch {
		case err != nil:
			r.PutOff(l.nanos())
			return
		case res.Code != status.OK: // the lease has ended otherwise
			l.slog.Warn("a dead writer's chunk is not its own any more", "chunk", r.ID, "err", res.Code)
		default:
			if len(good) > 0 { // else it was never written
				l.slog.Info("a dead writer's chunk is whole again", "chunk", r.ID, "inode", res.Ino, "version", version, "copies", len(good))
			}
			l.met.reconciledChunks.Inc()
			l.chunks.plan.Settle(r.ID, good)
		}
		r.End()
	})
}
