package chunks

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/reconcile"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
)

// Then starts to recover a chunk, and calls f when that is done or the next attempt has failed.
func (r *Recovery) Then(id chunk.ID, f func()) {
	r.start(id).Then(func() { r.host.Later(f) })
}

// Undecided finds a chunk of a range of which it is still open which copies count. No reader may be sent there.
func (r *Recovery) Undecided(ino inode.Ino, first, count uint32) (id chunk.ID, found bool) {
	if id, found = r.unrecovered(ino, first, count); found || r.host.State().Leapt() == 0 {
		return id, found
	}
	r.host.State().FileChunks(ino, first, count, func(k state.ChunkSlot) bool {
		id, found = k.ID, r.mayAdopt(&k)
		return !found
	})
	return id, found
}

// unrecovered finds a chunk of a range that is in recovery and has copies: some may lack what the writer has synced.
func (r *Recovery) unrecovered(ino inode.Ino, first, count uint32) (id chunk.ID, found bool) {
	if r.table.Len() == 0 {
		return 0, false
	}
	r.host.State().FileChunks(ino, first, count, func(k state.ChunkSlot) bool {
		lost := r.table.Get(k.ID)
		id, found = k.ID, lost != nil && (lost.Busy() || len(r.replicas.plan.Usable(k.ID)) > 0)
		return !found
	})
	return id, found
}

// mayAdopt reports whether a chunk's adoption is worth waiting for. It is not if an attempt has just failed, for
// example because a chunkserver is away.
func (r *Recovery) mayAdopt(k *state.ChunkSlot) bool {
	lost := r.table.Get(k.ID)
	return k.Lease == 0 && !k.Bare && (lost == nil || lost.Busy()) && r.adoptable(k.ID)
}

// AwaitFile makes w wait, while it is patient, for a chunk of a file that is in recovery and has copies. It reports
// whether w waits.
func (r *Recovery) AwaitFile(w Waiter, ino inode.Ino) bool {
	id, found := r.unrecovered(ino, 0, ^uint32(0))
	if !found || !r.patient(w) {
		return false
	}
	r.Then(id, w.Retry)
	return true
}

// AwaitTail makes a change that may extend a file wait while a dead writer has a lease at the file's end or behind it,
// and reports whether it waits. What that writer put behind the end and never committed is cut off when its lease ends,
// and must not become part of the file before.
func (r *Recovery) AwaitTail(c Change, ino inode.Ino) (waits bool) {
	a, ok := r.host.State().Attr(ino)
	if !ok || a.Kind != inode.File {
		return false
	}
	first := uint32(a.Size / chunk.Size)
	r.host.State().FileChunks(ino, first, ^first, func(k state.ChunkSlot) bool {
		if k.Lease != 0 && (k.Lease != c.Session() || r.Has(k.ID)) && r.patient(c) {
			r.Then(k.ID, c.Retry)
			waits = true
		}
		return !waits
	})
	return waits
}

// Unread reports whether a dead writer has left notes on a file's size and time that have not been read yet.
func (r *Recovery) Unread(ino inode.Ino) bool { return len(r.table.Unread(ino)) > 0 }

// Sizeless reports whether a file must not be shown yet: it is Unread, and not for longer than Config.ServerWait.
func (r *Recovery) Sizeless(ino inode.Ino) bool {
	return r.table.Sizeless(ino, r.nanos(), int64(r.cfg.ServerWait))
}

// AwaitSize makes g wait until a file is not Sizeless, or there is a reason to check again.
func (r *Recovery) AwaitSize(g *wait.Group, ino inode.Ino) {
	if r.Sizeless(ino) {
		awaitNotes(g, r.table.Unread(ino))
	}
}

// awaitNotes makes g wait until the notes of some chunks are read, or an attempt to has failed.
func awaitNotes(g *wait.Group, of []*reconcile.Lost) {
	for _, lost := range of {
		lost.WhenNoted(g.Add())
	}
}

// AwaitNotes makes w wait, while it is patient, until the notes of some files are read or an attempt to has failed. It
// reports whether w waits.
func (r *Recovery) AwaitNotes(w Waiter, files []inode.Ino) bool {
	if !r.patient(w) {
		return false
	}
	g := r.host.Waits().Group(w.Retry)
	for _, ino := range files {
		awaitNotes(g, r.table.Unread(ino))
	}
	return g.Waiting()
}

// MayResize makes a request that changes a file's size or times, or lets a mount do so, wait until it is known what a
// dead writer has synced. It returns wait.ErrWaiting, or an error if that cannot be known. The chunks from index cut
// on do not matter: the request cuts them off.
func (r *Recovery) MayResize(w Waiter, ino inode.Ino, cut uint64) error {
	var unread []*reconcile.Lost
	for _, lost := range r.table.Unread(ino) {
		if info, ok := r.host.State().Chunk(lost.ID); ok && uint64(info.Index) < cut {
			unread = append(unread, lost)
		}
	}
	switch {
	case len(unread) == 0:
		return nil
	case r.patient(w):
		awaitNotes(r.host.Waits().Group(w.Retry), unread)
		return wait.ErrWaiting
	}
	return errUnrecovered(ino)
}

// MayRewind is MayResize for a request after which size or time may be less than what a dead writer has synced. It
// waits until the leases have ended: if this master dies before, the next one reads the notes again, and would undo
// the change.
func (r *Recovery) MayRewind(w Waiter, ino inode.Ino, cut uint64) error {
	for _, k := range state.LeasesIn(r.host.State(), ino) {
		if uint64(k.Index) >= cut || !r.Has(k.ID) {
			continue
		}
		if !r.patient(w) {
			return errUnrecovered(ino)
		}
		r.Then(k.ID, w.Retry)
		return wait.ErrWaiting
	}
	return nil
}

func errUnrecovered(ino inode.Ino) error {
	return status.Errorf(status.NoServers, "inode %d: the copies that a dead writer has left cannot be had", ino)
}

// Truncating notes that the next entry of the changelog cuts off all chunks of a file whose notes are unread. What
// they say must not be logged behind it.
func (r *Recovery) Truncating(ino inode.Ino) { r.table.Cutting(ino) }
