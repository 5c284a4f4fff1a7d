package wire

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
)

// Note is what the changelog does not know yet of a file that a mount has synced. The
// chunkservers keep it beside the chunk that was written last, so that fsync need not wait
// for the masters. It counts as long as the lease is open under which it was written: the master
// that ends the lease of a dead writer asks for it first. Under one lease notes and Commits
// only go up; where Size or Mtime goes back, the mount ends the lease with that change.
type Note struct {
	Size  uint64
	Mtime int64
}

// NoteReplicas is how many replicas a chunk must have before a mount leaves a Note with them, if the file is to have at
// least that many. A master that does not know the replicas, and reaches all chunkservers but one, has then met one.
const NoteReplicas = 2

func (n *Note) Fields(c *codec.Codec) {
	c.U64(&n.Size)
	c.I64(&n.Mtime)
}

// ReadNote asks a chunkserver for the note beside a copy whose writer is gone. As with Digest
// the server first makes all it has accepted durable, and from then on the copy takes no writes at
// its present version. Reply: NoteReply.
type ReadNote struct {
	Epoch uint64
	Chunk chunk.ID
}

func (*ReadNote) Kind() Kind { return KindReadNote }
func (m *ReadNote) Fields(c *codec.Codec) {
	c.U64(&m.Epoch)
	codec.Uint(c, &m.Chunk)
}

// NoteReply has the version of the copy, and the note with the version that the copy had
// when it was written; 0: there is none.
type NoteReply struct {
	Version chunk.Version
	Noted   chunk.Version
	Note    Note
}

func (*NoteReply) Kind() Kind { return KindNoteReply }
func (m *NoteReply) Fields(c *codec.Codec) {
	c.U32((*uint32)(&m.Version))
	c.U32((*uint32)(&m.Noted))
	m.Note.Fields(c)
}

// OldNotes asks the leading master which notes of a chunkserver count for nothing any more.
// Copy.Version is that of the note, Length is unused. Reply: OldNotesReply.
type OldNotes struct{ Notes []Copy }

func (*OldNotes) Kind() Kind { return KindOldNotes }
func (m *OldNotes) Fields(c *codec.Codec) {
	codec.List(c, &m.Notes, maxItems, 16, func(c *codec.Codec, k *Copy) { k.Fields(c) })
}

// OldNotesReply lists those that can go, as they were asked about.
type OldNotesReply struct{ Notes []Copy }

func (*OldNotesReply) Kind() Kind { return KindOldNotesReply }
func (m *OldNotesReply) Fields(c *codec.Codec) {
	codec.List(c, &m.Notes, maxItems, 16, func(c *codec.Codec, k *Copy) { k.Fields(c) })
}
