package segment

import (
	"math"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
)

// Sync returns when everything accepted so far of these chunks is durable. Chunks that
// do not exist count as durable.
func (s *Store) Sync(ids []chunk.ID) error {
	s.mu.Lock()
	for _, id := range ids {
		if err := s.logChunk(id); err != nil {
			s.unlock()
			return err
		}
	}
	var frames []*frame
	for _, id := range ids {
		if r := s.index.find(id); r != nil {
			f := s.frames.frameOf(r)
			if f != nil && f.lastChunk == id && s.sched.now()-f.lastWrite < promptMost {
				f.prompt = true
			}
			if f != nil && (len(frames) == 0 || frames[len(frames)-1] != f) {
				if frames = append(frames, f); !s.wal.serves(f) {
					s.frames.want(f)
				}
			}
		}
	}
	err := s.failed
	s.unlock()
	if err != nil {
		return err
	}
	for _, f := range frames {
		if err := (Ticket{f}).wait(orInWAL); err != nil {
			return err
		}
	}
	return nil
}

// frameOf returns the frame with the last entry of a chunk, nil if it is durable. mu is
// held.
func (fl *frameLog) frameOf(r *record) *frame {
	h := &fl.heads[r.head]
	if h.open != nil && r.seq == h.seq+1 {
		return h.open
	}
	for _, f := range h.flight {
		if !f.seal && f.seq == r.seq {
			return f
		}
	}
	return nil
}

// SetVersion gives a chunk another version, durably, and starts counting its writes
// anew. It is Info.Open then. At version 0 it is not, and keeps its count. Errors: status.NoChunk.
func (s *Store) SetVersion(id chunk.ID, v chunk.Version) error {
	s.mu.Lock()
	f, err := s.frames.logState(id, func(r *record, e *entry) error {
		if r == nil || !r.alive() {
			return status.Errorf(status.NoChunk, "chunk %v", id)
		}
		e.version, e.writes, e.hide, e.base = v, r.writes&writeFlags, r.hide, r.base
		switch v {
		case 0:
			e.writes = r.writes &^ flagOpen // the count tells the best of several outdated copies
		case r.version:
			e.writes = r.writes
		default:
			e.writes |= flagOpen // a lease may go on at v
		}
		return nil
	})
	s.unlock()
	if err != nil {
		return err
	}
	return Ticket{f}.wait(promptly)
}

// logState logs an entry that fill completes; it may refuse. Its frame waits for more. mu is held.
func (fl *frameLog) logState(id chunk.ID, fill func(*record, *entry) error) (*frame, error) {
	s := fl.s
	f, _, err := s.reserve(&part{chunk: id}, true, 0, 0)
	if err != nil {
		return nil, err
	}
	e := entry{kind: kindState, chunk: id}
	if err := fill(s.index.find(id), &e); err != nil {
		f.undo(0, 0, 0)
		return nil, err
	}
	e.lsn = s.nextLSN()
	s.log1(f, &e, nil)
	return f, nil
}

// Delete removes chunks, durably. Chunks that do not exist are no error.
func (s *Store) Delete(ids []chunk.ID) error {
	frames := make(map[*frame]struct{})
	s.mu.Lock()
	for _, id := range s.index.byMap(ids) {
		f, err := s.delete(id, math.MaxUint32)
		if err != nil {
			s.unlock()
			return err
		}
		if f != nil {
			frames[f] = struct{}{}
		}
	}
	if s.freeSegments() < s.lowWater() { // else touched does, for a segment that is worth it
		s.wakeKeeper()
	}
	s.unlock()
	for f := range frames {
		if err := (Ticket{f}).wait(0); err != nil {
			return err
		}
	}
	return nil
}

// Expire removes a chunk unless it has got a version above v. It does not wait until that is durable.
func (s *Store) Expire(id chunk.ID, v chunk.Version) error {
	s.mu.Lock()
	defer s.unlock()
	_, err := s.delete(id, v)
	return err
}

// delete logs the end of one chunk of at most version most, and returns the frame that makes it
// durable, nil if there is nothing to do. mu is held.
func (s *Store) delete(id chunk.ID, most chunk.Version) (*frame, error) {
	r := s.index.find(id)
	if r != nil && r.alive() && r.version > most {
		return nil, nil
	}
	if r == nil || !r.alive() {
		if r != nil { // perhaps a deletion that is on its way
			return s.frames.frameOf(r), nil
		}
		return nil, nil
	}
	if s.readOnly { // in memory only
		s.setAlive(r, false)
		s.opened.follow(r, 0)
		s.hidden += hidden(r.length)
		return nil, nil
	}
	if err := s.pinToReplace(id); err != nil {
		return nil, err
	}
	defer s.index.unpin(id)
	f, _, err := s.reserve(&part{chunk: id, deletes: true}, true, 0, 0)
	if err != nil {
		return nil, err
	}
	if r := s.index.find(id); r == nil || !r.alive() || r.version > most {
		f.undo(0, 0, 0)
		return s.delete(id, most)
	}
	s.log1(f, &entry{kind: kindDelete, chunk: id, lsn: s.nextLSN()}, nil)
	s.dropStream(streamKey{chunk: id})
	delete(s.defrag.noted, id)
	s.frames.want(f)
	return f, nil
}
