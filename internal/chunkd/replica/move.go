package replica

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A replica moves to another disk of its chunkserver in three steps:
//
//  1. It is made durable and copied, with its note. The copy is not visible. Writes and orders go on, and cancel the
//     move: it has time.
//  2. Writes and orders wait. The copy is committed, the note first.
//  3. When that is durable the old replica is deleted, the note last. Then writes and orders go on.
//
// So after a crash every replica is on one of the two disks with its note, or on both with the same bytes and the same
// count of writes. [Supersedes] decides between those.
//
// A replica moves only at a version under which, by the leader's word, nobody writes any more. Else one that is left
// behind on a disk that goes away could miss writes, and come back with the version of the others.

// MoveHost is a chunkserver that has several disks.
type MoveHost interface {
	Replicas

	// Hold makes writes and orders for a chunk wait until Release. It holds the chunk only if check returns nil.
	Hold(id chunk.ID, check func(*Fence) error) error
	Release(id chunk.ID)

	// Movable returns nil, or the reason why a replica must stay on its disk.
	Movable(id chunk.ID) error
	// Serves reports whether Find looks at a disk.
	Serves(Disk) bool
	// Transfer begins to copy from one disk to another.
	Transfer(from, to Disk) Transfer
	// Moving announces that replicas are on both disks and about to leave the old one. Moved announces the end of that.
	Moving(ids []chunk.ID)
	Moved(ids []chunk.ID)
}

// Transfer copies chunks, or notes, from one disk to another. Its methods return the result for each.
type Transfer interface {
	// Stage makes copies that are not visible, and that a crash leaves nothing of.
	Stage(ids []chunk.ID) []error
	// Commit puts staged copies in place durably, with the version and the count of writes of the originals.
	Commit(ids []chunk.ID) []error
	// Close drops what was not committed.
	Close()
}

// move is the state of one call of Move.
type move struct {
	h        MoveHost
	from, to Disk
	left     []chunk.ID // the replicas that have not failed so far
	failed   map[chunk.ID]error
}

// Move moves replicas from one disk to another, and returns the error of each that has stayed. A replica stays if its
// version differs from the one in copies.
func Move(h MoveHost, from, to Disk, copies []wire.Copy) map[chunk.ID]error {
	m := &move{h: h, from: from, to: to, failed: map[chunk.ID]error{}}
	for _, k := range copies {
		if err := m.begin(k.Chunk, k.Version); err != nil {
			m.failed[k.Chunk] = err
		} else {
			m.left = append(m.left, k.Chunk)
		}
	}
	defer m.end(slices.Clone(m.left))
	t := h.Transfer(from, to)
	defer t.Close()

	m.all(func() error { return from.Sync(slices.Concat(m.left, notesOn(from, m.left))) })
	m.all(func() error { return deleteAll(to, notesOn(to, m.left)) }) // left by a crash during an earlier move
	noted := notesOn(from, m.left)
	m.batch(slices.Concat(m.left, noted), t.Stage)

	m.each(m.hold)
	defer m.release(slices.Clone(m.left))
	m.batch(slices.DeleteFunc(noted, func(note chunk.ID) bool { return m.failed[ReplicaOf(note)] != nil }), t.Commit)
	m.batch(slices.Clone(m.left), t.Commit)
	m.all(m.leave)
	return m.failed
}

// each runs step for each replica that has not failed, and records the failures.
func (m *move) each(step func(chunk.ID) error) {
	m.left = slices.DeleteFunc(m.left, func(id chunk.ID) bool {
		err := step(id)
		if err != nil {
			m.failed[id] = err
		}
		return err != nil
	})
}

// all does a step that fails for all replicas that are left, or for none.
func (m *move) all(step func() error) {
	if len(m.left) > 0 {
		err := step()
		m.each(func(chunk.ID) error { return err })
	}
}

// batch does a step for replicas or their notes. A replica fails with its note.
func (m *move) batch(ids []chunk.ID, step func([]chunk.ID) []error) {
	if len(ids) == 0 {
		return
	}
	for i, err := range step(ids) {
		if err != nil {
			m.failed[ReplicaOf(ids[i])] = err
		}
	}
	m.each(func(id chunk.ID) error { return m.failed[id] })
}

func (m *move) begin(id chunk.ID, v chunk.Version) error {
	f := m.h.Lock(id)
	defer m.h.Unlock(id)
	d, info, err := m.h.Find(id)
	if err != nil {
		return err
	}
	if info.Version != v {
		return status.Errorf(status.Busy, "chunk %v has been written: version %v, not %v", id, info.Version, v)
	}
	if _, both := m.to.Stat(id); both || d != m.from {
		return status.Errorf(status.Busy, "chunk %v is on another disk, too", id)
	}
	if err := m.h.Movable(id); err != nil {
		return err
	}
	return f.beginMove(id)
}

func (m *move) end(ids []chunk.ID) {
	for _, id := range ids {
		m.h.Lock(id).endMove(id)
		m.h.Unlock(id)
	}
}

func (m *move) hold(id chunk.ID) error {
	return m.h.Hold(id, func(f *Fence) error {
		if err := f.undisturbed(id); err != nil {
			return err
		}
		return m.h.Movable(id)
	})
}

func (m *move) release(ids []chunk.ID) {
	for _, id := range ids {
		m.h.Release(id)
	}
}

// leave deletes the old replicas, once their copies are durable. If that fails on a disk that goes on serving, it
// deletes the copies instead: writes must not find two replicas.
func (m *move) leave() error {
	if !m.h.Serves(m.to) {
		return status.Errorf(status.DiskFailed, "disk %016x has left during a move", m.to.ID())
	}
	ids := slices.Clone(m.left)
	m.h.Moving(ids)
	defer m.h.Moved(ids)
	if err := m.from.Delete(ids); err != nil && m.h.Serves(m.from) {
		stayed := slices.DeleteFunc(slices.Clone(ids), func(id chunk.ID) bool {
			_, ok := m.from.Stat(id)
			return !ok
		})
		for _, id := range stayed {
			m.failed[id] = err
		}
		m.each(func(id chunk.ID) error { return m.failed[id] })
		return deleteAll(m.to, stayed)
	}
	_ = deleteAll(m.from, notesOn(m.from, ids)) // a note without its replica is ignored, and expires
	return nil
}

// notesOn lists the notes and origins that a disk has of some chunks.
func notesOn(d Disk, ids []chunk.ID) (notes []chunk.ID) {
	for _, id := range ids {
		notes = append(notes, slices.DeleteFunc(Beside(id), func(id chunk.ID) bool { return !has(d, id) })...)
	}
	return notes
}

func deleteAll(d Disk, ids []chunk.ID) error {
	if len(ids) == 0 {
		return nil
	}
	return d.Delete(ids)
}

// Supersedes reports whether a second replica of a chunk may have writes that the one served so far lacks: it has the
// same version and more writes. That happens if a move was interrupted, and a writer went on while one of the two disks
// was absent. If their bytes differ, the second replica is kept.
func Supersedes(second, served Info) bool {
	return second.Version == served.Version && second.Writes > served.Writes
}

// moveCopies carries out a wire.MoveCopies. The replicas of one disk all go to the same disk, where they lie together.
func moveCopies(h Host, m *wire.MoveCopies) (wire.Message, error) {
	mover, ok := h.(MoveHost)
	if !ok {
		return nil, status.Errorf(status.Unsupported, "this chunkserver has one disk")
	}
	if len(m.Disks) == 0 {
		return nil, status.Errorf(status.BadMessage, "a move to no disk")
	}
	n := len(m.Copies)
	reply := &wire.ReplicateManyReply{Codes: make([]status.Code, n), Disks: make([]uint64, n)}
	places, byDisk := make(map[chunk.ID]int, n), map[Disk][]chunk.ID{}
	for i, k := range m.Copies {
		d, _, err := h.Find(k.Chunk)
		_, twice := places[k.Chunk]
		switch {
		case err != nil:
			reply.Codes[i] = status.CodeOf(err)
		case twice || IsNote(k.Chunk):
			reply.Codes[i] = status.BadMessage
		case slices.Contains(m.Disks, d.ID()):
			reply.Disks[i] = d.ID()
		default:
			places[k.Chunk], byDisk[d] = i, append(byDisk[d], k.Chunk)
		}
	}
	_ = h.EachDisk(byDisk, func(from Disk, ids []chunk.ID) error { // each chunk has its own result
		to, err := h.ChooseDisk(m.Disks)
		if err != nil {
			for _, id := range ids {
				reply.Codes[places[id]] = status.CodeOf(err)
			}
			return nil
		}
		copies := make([]wire.Copy, len(ids))
		for i, id := range ids {
			copies[i] = m.Copies[places[id]]
		}
		failed := Move(mover, from, to, copies)
		for _, id := range ids {
			if reply.Codes[places[id]] = status.CodeOf(failed[id]); failed[id] == nil {
				reply.Disks[places[id]] = to.ID()
			}
		}
		return nil
	})
	return reply, nil
}
