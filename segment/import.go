package segment

import (
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
)

// Import is a new copy of a chunk in the making. Nobody sees it before Commit; then it
// is there at once, in place of whatever the chunk was. An import that is open when the
// store closes or crashes leaves nothing behind. Its methods may be called from several
// goroutines, with Commit or Abort last.
type Import struct {
	store   *Store
	id      chunk.ID
	version chunk.Version
	number  uint64 // LSN drawn at Begin: its name in the log
	writes  uint32 // as in record
	fresh   bool   // the chunk must not exist
	shared  bool   // its frames wait for those of other copies

	reclaims atomic.Bool

	// Guarded by Store.mu.
	body  body
	ended bool
}

// Begin starts a new copy of a chunk that will have the given version.
func (s *Store) Begin(id chunk.ID, version chunk.Version) (*Import, error) {
	s.mu.Lock()
	defer s.unlock()
	if err := s.usable(); err != nil {
		return nil, err
	}
	imp := &Import{store: s, id: id, version: version, number: s.nextLSN()}
	s.imports[imp.number] = imp
	return imp, nil
}

// Reclaim lets the copy take the room of a Write with Reclaim.
func (imp *Import) Reclaim() { imp.reclaims.Store(true) }

// Write adds data at off. sums are chunk.AppendSums of it and are checked; nil means
// that they are computed. Parts never written are holes. Errors are those of
// Store.Write.
func (imp *Import) Write(off uint32, data []byte, sums []uint32) error {
	if len(data) == 0 || len(data) > chunk.Size || uint64(off)+uint64(len(data)) > chunk.Size {
		return status.Errorf(status.Invalid, "chunk %v: import of %d bytes at %d", imp.id, len(data), off)
	}
	sums, ok := sumsFor(off, data, sums)
	if !ok {
		return status.Errorf(status.Corrupt, "chunk %v: data of the import at %d", imp.id, off)
	}
	return imp.add(off, data, sums)
}

// add is Write without the checks.
func (imp *Import) add(off uint32, data []byte, sums []uint32) error {
	s := imp.store
	w := Write{Chunk: imp.id, Off: off, Len: uint32(len(data)), Data: data, Sums: sums}
	if s.gatherable(&w) {
		ownRoom(&w)
	}
	Repair{s}.Yield()
	s.mu.Lock()
	defer s.unlock()
	if err := s.usable(); err != nil {
		return err
	}
	limit := s.level(fillImport)
	if imp.reclaims.Load() {
		limit = reclaimLevel(s.capacity())
	}
	if err := s.spaceFor(off, uint32(len(data)), 0, limit); err != nil {
		return err
	}
	if !imp.ended && s.gatherWrite(&w, imp) != nil {
		return nil
	}
	s.sched.chargeRepair(s.sched.model.Transfer(len(data)))
	return imp.log(&part{chunk: imp.id, off: off, data: data, sums: sums, more: imp.shared})
}

// log logs data of the copy. mu is held; it is given up.
func (imp *Import) log(p *part) error {
	p.imp, p.bulk = imp, true
	_, err := imp.store.writeParts(p, func(e entry) (entry, error) {
		if imp.ended {
			return e, status.Errorf(status.Closed, "import of chunk %v", imp.id)
		}
		e.version = imp.version
		return e, nil
	})
	return err
}

// Commit puts the copy in place, durably. Without any data the chunk is there and
// empty. The entry that does it follows the data in the same head, or the data is
// durable already.
func (imp *Import) Commit() error {
	t, err := imp.commit()
	if err != nil {
		return err
	}
	return t.Wait()
}

func (imp *Import) commit() (Ticket, error) {
	s := imp.store
	s.mu.Lock()
	defer s.unlock()
	f, err := imp.logCommit()
	if err == nil {
		s.frames.want(f)
	}
	return Ticket{f}, err
}

// logCommit logs the entry that puts the copy in place. Its frame leaves when somebody waits.
// mu is held; it is given up.
func (imp *Import) logCommit() (*frame, error) {
	s := imp.store
	if st := s.gathered.streams[streamKey{imp.id, imp}]; st != nil {
		if err := s.logStream(st); err != nil {
			return nil, err
		}
	}
	if err := s.pinToReplace(imp.id); err != nil {
		return nil, err
	}
	f, err := s.frames.logState(imp.id, func(r *record, e *entry) error {
		if imp.ended {
			return status.Errorf(status.Closed, "import of chunk %v", imp.id)
		}
		if imp.fresh && r != nil && r.alive() {
			return errMade
		}
		r = s.index.make(imp.id)
		e.version, e.hide, e.base = imp.version, s.nextLSN(), imp.number
		e.writes = imp.writes
		s.index.dropMap(r)
		r.body, imp.body, imp.ended = imp.body, body{}, true
		r.length, r.flags = s.index.length(&r.body), r.flags&^recDamaged|recSwitch
		delete(s.imports, imp.number)
		return nil
	})
	s.index.unpin(imp.id)
	if err == nil {
		f.then, f.direct = append(f.then, imp.switched), true
		s.frames.gathering.Store(true) // the cleaner may come to wait for it
	}
	return f, err
}

// switched notes that the copy is in place durably.
func (imp *Import) switched(err error) {
	s := imp.store
	s.mu.Lock()
	defer s.unlock()
	if r := s.index.find(imp.id); r != nil && err == nil && r.base == imp.number {
		r.flags &^= recSwitch
		s.changed.Broadcast()
	}
}

// Abort gives the copy up. After Commit it does nothing.
func (imp *Import) Abort() {
	s := imp.store
	s.mu.Lock()
	defer s.unlock()
	if imp.ended {
		return
	}
	imp.ended = true
	s.dropStream(streamKey{imp.id, imp})
	s.index.clear(&imp.body)
	delete(s.imports, imp.number)
	s.wakeKeeper()
}

// settle waits until all that is accepted now is durable. mu is held; it is given up.
func (fl *frameLog) settle() error { return fl.waitDurable(fl.accepted()) }

// accepted is, for each head, the number of the frame with the last entry that was
// accepted; the frame will not wait for more. mu is held.
func (fl *frameLog) accepted() (want [heads]uint64) {
	for i := range fl.heads {
		h := &fl.heads[i]
		want[i] = h.seq
		if h.open != nil {
			want[i]++
			fl.want(h.open)
		}
	}
	return want
}

// waitDurable waits until each head is durable up to the frame with the given number. mu is
// held; it is given up.
func (fl *frameLog) waitDurable(want [heads]uint64) error {
	s := fl.s
	for i := range fl.heads {
		for fl.heads[i].durable.seq < want[i] {
			if s.failed != nil {
				return s.failed
			}
			fl.wantUpTo(&fl.heads[i], want[i])
			s.await()
		}
	}
	return nil
}

// wantUpTo lets the frames of a head leave up to the one with a number, and no later ones before their time. mu is held.
func (fl *frameLog) wantUpTo(h *head, seq uint64) {
	if i := slices.IndexFunc(h.flight, func(f *frame) bool { return f.seq >= seq }); i >= 0 {
		fl.want(h.flight[i])
	} else if h.open != nil {
		fl.want(h.open)
	}
}

func (imp *Import) String() string { return fmt.Sprintf("import %d of chunk %v", imp.number, imp.id) }
