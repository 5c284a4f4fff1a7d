package segment

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/segment/internal/blobs"
)

// The log has all that the index says. A map or a list that is damaged on the disk is made again from the seals of the
// segments that it is about, while the store serves.

// durableFrames reads the headers of a segment's frames; none, if it is free. mu is held; it is given up.
func (s *Store) durableFrames(g *segment) ([]*foundFrame, error) {
	if !g.inLog() {
		return nil, nil
	}
	lsn, head, first, last, want := g.lsn, g.head, g.first, g.last, int(g.frames)
	for _, f := range g.flying() {
		if f.closed {
			want, last = want-1, min(last, f.seq-1)
		}
	}
	s.unlock()
	fd := look(g, s.segSize, s.diskID)
	s.mu.Lock()
	if !g.inLog() || g.lsn != lsn || fd.emptied > lsn {
		return nil, nil // the cleaner has found nothing alive in it
	}
	frames := fd.listed
	if fd.sealed == nil {
		frames = append(fd.frames, fd.late...)
	}
	frames = slices.DeleteFunc(frames, func(f *foundFrame) bool { return f.head != head || f.seq < first || f.seq > last })
	if len(frames) != want {
		return nil, fmt.Errorf("segment %d: %d of %d headers can be read: %w", g.n, len(frames), want, cmp.Or(fd.stop, errBlank))
	}
	return frames, nil
}

// rebuildList makes the list of a sealed segment's chunks again. mu is held; it is given up.
func (s *Store) rebuildList(g *segment) error {
	place := g.place()
	frames, err := s.durableFrames(g)
	if err != nil || g.place() != place {
		return err
	}
	set := make(map[chunk.ID]struct{})
	for _, f := range frames {
		err := decodeEntries(f.bytes, &f.header, func(e *entry, _ []uint32) error {
			set[e.chunk] = struct{}{}
			return nil
		})
		if err != nil {
			return err
		}
	}
	if len(set) == 0 {
		return fmt.Errorf("segment %d has no entries", g.n)
	}
	s.checkpoints.dirty.add(g.n)
	s.relist(g, blobs.Place{}, sortedIDs(set))
	return nil
}

// logged is an entry of the log, and the incarnation of its frame.
type logged struct {
	placed
	incarnation uint64
}

// segmentsOf finds the segments that have entries of a chunk. It asks first those whose lists are in memory, and those
// that the record names, and reads no further list when it has all. mu is held; it is given up.
func (s *Store) segmentsOf(r *record) ([]*segment, error) {
	lives := make(map[*segment]uint64) // with the LSN of their first frame
	var found []*segment
	for _, likely := range []bool{true, false} {
		for _, g := range s.segs {
			if _, seen := lives[g]; seen || !g.inLog() || likely && g.list[0] == listSaved && g.n != r.attest && g.n != r.state {
				continue
			}
			ids, err := s.chunksOf(g)
			if err != nil {
				return nil, err
			}
			if _, ok := slices.BinarySearch(ids, r.id); !ok {
				continue
			}
			lives[g], found = g.lsn, append(found, g)
			if len(found) >= int(r.refs) && !slices.ContainsFunc(found, func(g *segment) bool { return !g.inLog() || g.lsn != lives[g] }) {
				return found, nil
			}
		}
	}
	return found, nil
}

// entriesOf reads all entries that the log has of a chunk, in order. mu is held; it is given up.
func (s *Store) entriesOf(r *record) ([]logged, error) {
	segments, err := s.segmentsOf(r)
	if err != nil {
		return nil, err
	}
	var list []logged
	for _, g := range segments {
		frames, err := s.durableFrames(g)
		if err != nil {
			return nil, err
		}
		for _, f := range frames {
			err := decodeEntries(f.bytes, &f.header, func(e *entry, sums []uint32) error {
				if e.chunk == r.id {
					list = append(list, logged{placed{entry: *e, g: g, pos: f.off + e.pos, sums: slices.Clone(sums)}, f.incarnation})
				}
				return nil
			})
			if err != nil {
				return nil, err
			}
		}
	}
	// A frame whose write failed was written again, with the same LSNs, and counts there.
	slices.SortFunc(list, func(a, b logged) int {
		return cmp.Or(cmp.Compare(a.lsn, b.lsn), cmp.Compare(b.incarnation, a.incarnation))
	})
	return slices.CompactFunc(list, func(a, b logged) bool { return a.lsn == b.lsn }), nil
}

// rebuildMap replays the entries of one chunk. Its map does not change meanwhile, and the cleaner frees no segment that
// the map names: both would have to load it. mu is held; it is given up.
func (s *Store) rebuildMap(r *record) (*extentMap, error) {
	list, err := s.entriesOf(r)
	if err != nil {
		return nil, err
	}
	x, b := newIndex(func(uint32, int64) {}), new(body)
	sources := make(map[uint32][]*foundFrame) // of shared bytes
	for i := range list {
		p := &list[i].placed
		if !r.counts(&p.entry) {
			continue
		}
		if p.kind == kindShare && int(p.seg) < len(s.segs) {
			if _, ok := sources[p.seg]; !ok {
				if sources[p.seg], err = s.durableFrames(s.segs[p.seg]); err != nil {
					return nil, err
				}
			}
			p.sums, _ = sharedSums(sources[p.seg], &p.entry)
		}
		if p.kind == kindShare && len(p.sums) == 0 {
			x.put(b, *gap(p.off, p.len, 0), nil)
		} else {
			x.lay(b, &p.entry, p.g.n, p.pos, p.sums)
		}
	}
	m := x.export(b)
	if slices.ContainsFunc(m.extents, func(e extent) bool { return e.seg == noSegment }) || x.length(b) != r.length {
		return nil, errors.New("entries are missing")
	}
	return m, nil
}
