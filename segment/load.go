package segment

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/ssdcache"
	"github.com/varvefs/varve/segment/internal/blobs"
	"github.com/varvefs/varve/status"
)

// The index does no I/O. This file brings what it has left on the disk back: the map of a chunk, and the list of a
// segment's chunks.

// defaultIndexCache is the budget of a store that is given none, in bytes.
const defaultIndexCache = 256 << 20

// SetIndexCache changes Config.IndexCache.
func (s *Store) SetIndexCache(bytes int64) {
	s.mu.Lock()
	defer s.unlock()
	s.index.cache.budget = bytes
	s.trimCache()
}

// Cached tells whether a chunk can be changed without a read of its extent map.
func (s *Store) Cached(id chunk.ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.index.find(id)
	return r == nil || r.cached()
}

// byMap returns chunks in the order in which their maps lie on the disk.
func (x *index) byMap(ids []chunk.ID) []chunk.ID {
	place := func(id chunk.ID) (p blobs.Place) {
		if r := x.find(id); r != nil && !r.cached() {
			p = r.place
		}
		return p
	}
	return slices.SortedStableFunc(slices.Values(ids), func(a, b chunk.ID) int { return place(a).Compare(place(b)) })
}

// trimCache evicts maps until the cache is within its budget, as far as they are clean. mu is held; it is given up.
func (s *Store) trimCache() {
	for s.index.evict(0) {
		s.unlock()
		s.mu.Lock()
	}
}

// load sees to it that the map of a chunk, if there is such a chunk, is cached until mu is given up the next time.
// mu is held; it is given up to read. Errors: status.Corrupt, status.Busy.
func (s *Store) load(id chunk.ID) error { return s.loadThrough(s.ahead.shared.ssdMaps, id) }

// loadThrough is load with a cache on an SSD; with nil it reads the medium.
func (s *Store) loadThrough(ssd *ssdcache.View, id chunk.ID) error {
	for {
		r := s.index.find(id)
		switch {
		case r == nil:
			return nil
		case r.cached():
			r.flags |= recUsed
			return nil
		case s.loading[id]:
			s.wait()
		default:
			s.loading[id] = true
			err := s.fetch(ssd, r)
			delete(s.loading, id)
			s.changed.Broadcast()
			if err != nil {
				return err
			}
		}
	}
}

// fetch reads the map of a record. If that is damaged it makes another from the log. It does nothing if the record has
// changed meanwhile: then the map may have been moved, and its file be gone. mu is held; it is given up.
func (s *Store) fetch(ssd *ssdcache.View, r *record) error {
	id, place, files, segments := r.id, r.place, s.index.files, uint32(len(s.segs))
	changed := func() bool { return s.index.find(id) != r || r.cached() || r.place != place }
	s.unlock()
	s.stat.mapReads.Inc()
	var m *extentMap
	b, err := files.ReadThrough(ssd, place, uint64(id))
	if err == nil {
		m, err = decodeMap(b, segments, s.segSize)
	}
	s.mu.Lock()
	damaged := err != nil && !noDescriptors(err) && !changed()
	if damaged {
		s.indexDamaged(fmt.Errorf("map of chunk %v: %w", id, err))
		m, err = s.rebuildMap(r)
	}
	switch {
	case changed():
		return nil
	case noDescriptors(err):
		return status.Errorf(status.Busy, "chunk %v: %v; raise the chunkserver's limit of open files", id, err)
	case err != nil:
		err = fmt.Errorf("its map is damaged, and so is the log: %w", err)
		s.announceDamage(r, err)
		return status.Errorf(status.Corrupt, "chunk %v: %v", id, err)
	}
	if s.index.install(r, m); damaged {
		s.index.modifyMap(r)
		s.index.inexact = true // the log forgets zeros that hide nothing
	}
	return nil
}

func noDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// indexDamaged counts and tells of a damage of the index on the disk. mu is held.
func (s *Store) indexDamaged(err error) {
	s.stat.indexErrors.Inc()
	s.scrub.at.found++
	s.log.Error("the index is damaged; that part is made again", "disk", fmt.Sprintf("%016x", s.diskID), "error", err)
}

// pin is load, and keeps the map cached until index.unpin, which follows unless there is an error.
func (s *Store) pin(id chunk.ID) error {
	err := s.load(id)
	if err == nil {
		s.index.cache.pins[id]++
	}
	return err
}

// pinToReplace is pin for a chunk whose content is about to be dropped. That must work even if its map is lost.
func (s *Store) pinToReplace(id chunk.ID) error {
	err := s.pin(id)
	if errors.Is(err, status.Corrupt) {
		s.index.cache.pins[id]++
		return nil
	}
	return err
}

// dropMap empties the map of a chunk that was pinned to be replaced.
func (x *index) dropMap(r *record) {
	if !r.cached() {
		x.modify(r)
		r.flags &^= recUncached
		x.inexact = true
	}
	x.clear(x.modifyMap(r))
}

// listKey is the key of the blob that lists the chunks of a segment.
func listKey(seg uint32) uint64 { return uint64(seg) }

// readList reads the list of a segment's chunks.
func readList(files *blobs.Files, p blobs.Place, seg uint32) ([]chunk.ID, error) {
	b, err := files.Read(p, listKey(seg))
	if err != nil {
		return nil, err
	}
	d := decoder{b: b}
	ids := d.ids()
	return ids, d.end()
}

// chunksOf returns the chunks that a segment has entries of, in order. The slice must not be changed. mu is held; it
// is given up to read.
func (s *Store) chunksOf(g *segment) ([]chunk.ID, error) {
	for g.list[0] == listSaved {
		place, files := g.place(), s.index.files
		s.unlock()
		ids, err := readList(files, place, g.n)
		s.mu.Lock()
		switch {
		case g.place() != place:
		case err == nil || noDescriptors(err):
			return ids, err
		default:
			s.indexDamaged(fmt.Errorf("list of the chunks of segment %d: %w", g.n, err))
			if err := s.rebuildList(g); err != nil {
				return nil, err
			}
		}
	}
	if set := g.opened(); set != nil {
		return sortedIDs(set), nil
	}
	return g.chunks(), nil
}
