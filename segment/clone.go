package segment

import (
	"errors"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
)

// errMade says that the chunk that a clone was to become has been made meanwhile.
var errMade = errors.New("the chunk is there")

// Clone makes a chunk, at version toVersion, that has the bytes which another one has now, without copying
// them. When it returns, that is durable; from then on neither chunk knows of the other. Writes of
// data to the other chunk wait while it begins. A clone that is there already is no error, whatever
// was written to it.
//
// Errors: status.NoChunk and status.StaleVersion of either chunk, status.Corrupt if the other one is known to be
// damaged, status.Again if it is doubted, status.NoSpace, status.DiskFailed, status.Closed.
func (s *Store) Clone(from chunk.ID, fromVersion chunk.Version, to chunk.ID, toVersion chunk.Version) error {
	return clone(s, from, fromVersion, to, toVersion, false)
}

// CloneOver is Store.Clone for a clone that takes the place of any chunk with its number, in one step. The caller deletes
// the other chunk then, so it may have the chunk.ReclaimRoom, and the damage of that chunk.
func (r Repair) CloneOver(from chunk.ID, fromVersion chunk.Version, to chunk.ID, toVersion chunk.Version) error {
	return clone(r.Store, from, fromVersion, to, toVersion, true)
}

func clone(s *Store, from chunk.ID, fromVersion chunk.Version, to chunk.ID, toVersion chunk.Version, over bool) error {
	if from == to {
		return status.Errorf(status.Invalid, "chunk %v: clone of itself", from)
	}
	if err := s.markClones(); err != nil {
		return err
	}
	for {
		imp, err := s.beginClone(from, fromVersion, to, toVersion, over)
		if err != nil {
			return err
		}
		if imp == nil {
			return s.Sync([]chunk.ID{to})
		}
		if err = imp.logShares(); err == nil {
			err = imp.Commit()
		}
		imp.Abort()
		if err != errMade {
			return err
		}
	}
}

// markClones sees to it that versions which know no clones leave the store alone.
func (s *Store) markClones() error {
	s.mu.Lock()
	marked := s.super.clones
	err := s.usable()
	s.unlock()
	if marked || err != nil {
		return err
	}
	return s.changeSuper(func(p *super) { p.clones = true })
}

// beginClone starts the copy in the making that is to become the clone, with all that from has
// now; nil: it is there.
func (s *Store) beginClone(
	from chunk.ID, fromVersion chunk.Version, to chunk.ID, toVersion chunk.Version, over bool,
) (*Import, error) {
	s.mu.Lock()
	defer s.unlock()
	if err := s.pin(from); err != nil {
		return nil, err
	}
	defer s.index.unpin(from)
	s.checkpoints.seeks += lookSeeks // a start reads the seal, and the map of the other chunk
	defer s.holdStill(from)()
	for {
		if err := s.usable(); err != nil {
			return nil, err
		}
		if err := s.logChunk(from); err != nil {
			return nil, err
		}
		if r := s.index.find(to); r != nil && r.alive() && !over {
			if r.version != toVersion {
				return nil, status.Errorf(status.StaleVersion, "chunk %v has version %d, the clone is to have %d", to, r.version, toVersion)
			}
			return nil, nil
		}
		r := s.index.find(from)
		switch {
		case r == nil || !r.alive():
			return nil, status.Errorf(status.NoChunk, "chunk %v", from)
		case r.version != fromVersion:
			return nil, status.Errorf(status.StaleVersion, "chunk %v has version %d, not %d", from, r.version, fromVersion)
		case r.flags&recDamaged != 0 && !over:
			return nil, status.Errorf(status.Corrupt, "chunk %v: not cloned", from)
		case s.opened.doubts(from):
			return nil, status.Errorf(status.Again, "chunk %v is doubted", from)
		}
		limit := s.capacity()
		if over {
			limit = reclaimLevel(limit)
		}
		if err := s.spaceFor(0, 0, 0, limit); err != nil {
			return nil, err
		}
		// Only what is durable is shared: what is not may still get another place, with the only chunk that has it.
		if f := s.flying(r.extents()); f != nil {
			s.frames.want(f)
			s.wait()
			continue
		}
		imp := &Import{store: s, id: to, version: toVersion, number: s.nextLSN(), fresh: !over}
		imp.writes = r.writes & flagIncomplete
		s.imports[imp.number] = imp
		s.index.lend(to, &imp.body, r.extents())
		s.defrag.cloned(from, to)
		return imp, nil
	}
}

// flying returns a frame that is not durable and has data of b, nil if there is none. mu is held.
func (s *Store) flying(b *body) *frame {
	l := s.index.all(b)
	for i := range l {
		if g := s.segs[l[i].seg]; len(g.flying()) > 0 {
			if e := s.index.unpack(&l[i]); !e.zero() {
				if f := g.frameAt(e.pos); f != nil {
					return f
				}
			}
		}
	}
	return nil
}

// logShares logs which bytes the clone has. It does so even for those that the cleaner has moved
// and logged meanwhile: that entry is in another head, and may come to the disk after the commit.
func (imp *Import) logShares() error {
	s := imp.store
	s.mu.Lock()
	defer s.unlock()
	for off := uint32(0); ; {
		e, ok := s.index.from(&imp.body, off)
		if !ok {
			return nil
		}
		if f := s.segs[e.seg].frameAt(e.pos); f != nil {
			if err := s.usable(); err != nil {
				return err
			}
			s.frames.want(f)
			s.wait()
			continue
		}
		f, _, err := s.reserve(&part{chunk: imp.id, imp: imp}, false, 0, 0)
		if err != nil {
			return err
		}
		if again, ok := s.index.from(&imp.body, off); !ok || again != e {
			f.undo(0, 0, 0)
			continue
		}
		m := entry{kind: kindShare, chunk: imp.id, imp: imp.number, lsn: s.nextLSN(), version: imp.version}
		m.name(&e)
		s.log1(f, &m, append([]uint32(nil), s.index.sumsOf(&e)...))
		off = e.end()
	}
}

// name makes a share entry say where the bytes of x are.
func (e *entry) name(x *extent) {
	e.off, e.len, e.seg, e.pos, e.pre, e.post = x.off, x.len, x.seg, x.pos, uint16(x.pre()), uint16(x.post())
}

// from returns the first extent of b with data that ends behind off.
func (x *index) from(b *body, off uint32) (extent, bool) {
	l := x.all(b)
	for i := x.search(l, off); i < len(l); i++ {
		if e := x.unpack(&l[i]); !e.zero() {
			return e, true
		}
	}
	return extent{}, false
}
