package data

import (
	"encoding/binary"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/wire"
)

// Notes (wire.Note): what packages chunkd and client do with them.

// noteBit is that of the number under which the store has the note of a chunk.
const noteBit = 1 << 63

// beside is how a note goes into the store with the bytes that it came with.
func beside(id chunk.ID, n *wire.Note) segment.Beside {
	var b [16]byte
	binary.LittleEndian.PutUint64(b[:], n.Size)
	binary.LittleEndian.PutUint64(b[8:], uint64(n.Mtime))
	return segment.Beside{Chunk: id | noteBit, Data: b[:]}
}

// readNote makes the NoteReply of a copy.
func (s *server) readNote(id chunk.ID) (wire.Message, error) {
	info, err := s.still(id, id|noteBit)
	if err != nil {
		return nil, err
	}
	reply := &wire.NoteReply{Version: info.Version}
	if note, ok := s.store.Stat(id | noteBit); ok {
		var b [16]byte
		if _, err := s.store.Read(id|noteBit, note.Version, note.Version, 0, b[:], nil); err != nil {
			return nil, err
		}
		reply.Noted = note.Version
		reply.Note = wire.Note{Size: binary.LittleEndian.Uint64(b[:]), Mtime: int64(binary.LittleEndian.Uint64(b[8:]))}
	}
	s.w.Notef("%s: note of chunk %v: %+v", s.h, id, *reply)
	return reply, nil
}

// carryNote gives the note of a copy the version that the copy is raised to while its lease goes on.
func (s *server) carryNote(m *wire.SetVersion) error {
	note, ok := s.store.Stat(m.Chunk | noteBit)
	own := note.Version+1 == m.Version || m.Max+1 == m.Version && note.Version >= m.Min
	if !ok || m.Min == m.Version || !own {
		return nil
	}
	return s.store.SetVersion(m.Chunk|noteBit, m.Version)
}

// is says what the file is, and noteCopies whether the chunkservers may keep that for the master.
func (f *file) is() wire.Note { return wire.Note{Size: f.attr.Size, Mtime: f.attr.Mtime} }

func (f *file) noteCopies() int {
	if !f.m.w.plan.notes || !f.can(inode.W) || f.caps.Barred() || f.attr.Mtime > f.attr.Ctime {
		return 0
	}
	return min(wire.NoteReplicas, int(f.attr.Goal))
}

// moment is the time of a change: not before what the master may find in a note.
func (f *file) moment() int64 { return max(f.m.w.wall().UnixNano(), f.data.NotedTime()) }

// endNotes ends the leases whose notes say more than the file is to become. It is claimed, before and after.
func (f *file) endNotes(is wire.Note) {
	for f.caps.Holds(inode.W) && f.data.Outgrown(is) {
		f.flushDurable()
		for !f.data.AtRest() {
			f.wait()
		}
		_ = f.commit(writeback.CommitAll) // without W there are no notes any more
		for f.data.Stranded() || !f.data.Claim() {
			f.wait()
		}
	}
}
