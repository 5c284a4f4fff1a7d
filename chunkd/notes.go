package chunkd

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A note (wire.Note) is stored as a tiny chunk of its own on the disk of the chunk that it belongs to, in
// the same frame as the bytes with which it came. So cleaning, checksums, checkpoints and recovery care
// for it as for any other, and versions that know no notes see a copy of an unknown chunk. Its
// version is that of the chunk when it was written. Masters never hear of it as a copy.
//
// Its bytes: size (8), time of writing (8, signed, ns since 1970), little-endian.

const (
	noteBit  = 1 << 63 // of a note's number; masters give no number that has it
	noteSize = 16
)

func noteOf(id chunk.ID) chunk.ID { return id | noteBit }

func isNote(id chunk.ID) bool { return id&noteBit != 0 }

func putNote(b []byte, n *wire.Note) {
	binary.LittleEndian.PutUint64(b, n.Size)
	binary.LittleEndian.PutUint64(b[8:], uint64(n.Mtime))
}

// notes knows which notes a disk has, so that those go that are of no use any more.
type notes struct {
	mu    sync.Mutex
	since map[chunk.ID]time.Time // when the note of a chunk was written, met, or found to count
}

// met notes that there is a note of a chunk.
func (n *notes) met(id chunk.ID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.since == nil {
		n.since = make(map[chunk.ID]time.Time)
	}
	n.since[id] = time.Now()
}

func (n *notes) forget(id chunk.ID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if delete(n.since, id); len(n.since) == 0 {
		n.since = nil // a map does not shrink
	}
}

func (n *notes) count() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.since)
}

// older lists up to most chunks whose notes have been left alone for so long.
func (n *notes) older(than time.Duration, most int) (list []chunk.ID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for id, at := range n.since {
		if time.Since(at) > than && len(list) < most {
			list = append(list, id)
		}
	}
	return list
}

// readNote makes the NoteReply of a copy. The copy takes no more writes at its present version.
func (s *Server) readNote(id chunk.ID) (*wire.NoteReply, error) {
	d, info, err := s.still(id, noteOf(id))
	if err != nil {
		return nil, err
	}
	reply := &wire.NoteReply{Version: info.Version}
	note, ok := d.store.Stat(noteOf(id))
	if !ok {
		return reply, nil
	}
	var b [noteSize]byte
	if _, err := d.store.Read(noteOf(id), note.Version, note.Version, 0, b[:], nil); err != nil {
		s.readFailed(d, id, err)
		return nil, err
	}
	reply.Noted = note.Version
	reply.Note = wire.Note{Size: binary.LittleEndian.Uint64(b[:]), Mtime: int64(binary.LittleEndian.Uint64(b[8:]))}
	return reply, nil
}

// carryNote gives the note of a copy the version that the copy is raised to, for a writer whose lease
// goes on without a copy that has failed: what it has synced must count as before. It did so if it is of
// the version just below; one of before the lease is older. A master that leaves out versions says with Max
// that all from Min on are of the lease.
func (d *disk) carryNote(m *wire.SetVersion) error {
	note, ok := d.store.Stat(noteOf(m.Chunk))
	own := note.Version+1 == m.Version || m.Max+1 == m.Version && note.Version >= m.Min
	if !ok || m.Min == m.Version || !own {
		return nil
	}
	return d.store.SetVersion(noteOf(m.Chunk), m.Version)
}

// noteRest is how many beats a note is left alone before the master is asked whether it counts.
const noteRest = 30

// sweepNotes removes notes that are older than rest and of which the leading master says that they
// count for nothing. Other masters cannot tell.
func (a *agent) sweepNotes(ctx context.Context, c *link.Conn, rest time.Duration) error {
	for _, d := range a.s.shelf.alive() {
		if _, slow := d.slow(); slow {
			continue // the beats would wait for it
		}
		var m wire.OldNotes
		for _, id := range d.notes.older(rest, reportBatch) {
			if info, ok := d.store.Stat(noteOf(id)); ok {
				m.Notes = append(m.Notes, wire.Copy{Chunk: id, Version: info.Version})
			} else {
				d.notes.forget(id)
			}
		}
		if len(m.Notes) == 0 {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		var reply wire.OldNotesReply
		err := c.Call(ctx, &m, nil, &reply)
		cancel()
		switch status.CodeOf(err) {
		case status.OK:
		case status.Unsupported, status.NotLeader:
			return nil
		default:
			return err
		}
		for _, k := range m.Notes {
			d.notes.met(k.Chunk)
		}
		for _, k := range reply.Notes {
			if err := d.expireNote(k); err != nil {
				return d.check(err)
			}
		}
	}
	return nil
}

// expireNote removes a note, unless a newer one is there.
func (d *disk) expireNote(k wire.Copy) error {
	d.notes.forget(k.Chunk)
	if err := d.store.Expire(noteOf(k.Chunk), k.Version); err != nil {
		return err
	}
	if _, ok := d.store.Stat(noteOf(k.Chunk)); ok {
		d.notes.met(k.Chunk)
	}
	return nil
}

// still makes a copy durable, with what else is named, and stable: it takes no more writes at its present version.
func (s *Server) still(id chunk.ID, more ...chunk.ID) (d *disk, info segment.Info, err error) {
	err = s.fence.shut(id, func() (v chunk.Version, err error) {
		d, info, err = s.shelf.find(id)
		return info.Version, err
	})
	if err != nil {
		return nil, info, err
	}
	if err := d.store.Sync(append(more, id)); err != nil {
		return nil, info, d.check(err)
	}
	info, ok := d.store.Stat(id)
	if !ok {
		return nil, info, status.Errorf(status.NoChunk, "chunk %v", id)
	}
	return d, info, nil
}
