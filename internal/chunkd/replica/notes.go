package replica

import (
	"encoding/binary"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// A note (wire.Note) is the size and mtime that a mount piggybacks on a write. It is stored as a tiny chunk of its own
// on the disk of its chunk, in the same frame as the write. So cleaning, checksums, checkpoints and recovery treat it
// like any other chunk, and versions without notes see a replica of an unknown chunk. Its version is the one that the
// chunk had at that write. It is never reported as a replica.
//
// Its bytes: size (8), mtime (8, signed, ns since 1970), little-endian.

const (
	// NoteBit marks the ID of a note. Masters assign no ID that has it.
	NoteBit = 1 << 63
	// NoteSize is the length of a stored note, in bytes.
	NoteSize = 16
)

// NoteOf is the ID under which the note of a chunk is stored.
func NoteOf(id chunk.ID) chunk.ID { return id | NoteBit }

// IsNote reports whether an ID is that of a note.
func IsNote(id chunk.ID) bool { return id&NoteBit != 0 }

// EncodeNote returns the stored form of a note.
func EncodeNote(n *wire.Note) (b [NoteSize]byte) {
	binary.LittleEndian.PutUint64(b[:], n.Size)
	binary.LittleEndian.PutUint64(b[8:], uint64(n.Mtime))
	return b
}

// readNote returns the note of a replica, and closes its lease.
func readNote(h Host, id chunk.ID) (wire.Message, error) {
	defer pin(h, id)()
	d, info, err := closeLease(h, id, NoteOf(id))
	if err != nil {
		return nil, err
	}
	return noteBeside(d, id, info.Version)
}

// peekNote answers wire.PeekNote.
func peekNote(h Host, id chunk.ID) (wire.Message, error) {
	defer pin(h, id)()
	d, info, err := h.Find(id)
	if err != nil {
		return nil, err
	}
	return noteBeside(d, id, info.Version)
}

// noteBeside returns the wire.NoteReply for a replica that has the given version, with its note if it has one.
func noteBeside(d Disk, id chunk.ID, version chunk.Version) (wire.Message, error) {
	reply := &wire.NoteReply{Version: version}
	note, ok := d.Stat(NoteOf(id))
	if !ok {
		return reply, nil
	}
	var b [NoteSize]byte
	if err := d.Read(NoteOf(id), note.Version, b[:]); err != nil {
		return nil, err
	}
	reply.Noted = note.Version
	reply.Note = wire.Note{Size: binary.LittleEndian.Uint64(b[:]), Mtime: int64(binary.LittleEndian.Uint64(b[8:]))}
	return reply, nil
}

// raiseNote raises the version of a note with that of its replica, when a lease goes on without a failed replica: what
// the writer has synced must stay valid. A note belongs to the lease if it has the version just below the new one, or,
// if the master skips versions (m.Max+1 == m.Version), any from m.Min on. An older note is not raised.
func raiseNote(d Disk, m *wire.SetVersion) error {
	note, ok := d.Stat(NoteOf(m.Chunk))
	ofLease := note.Version+1 == m.Version || m.Max+1 == m.Version && note.Version >= m.Min
	if !ok || m.Min == m.Version || !ofLease {
		return nil
	}
	return d.SetVersion(NoteOf(m.Chunk), m.Version)
}
