package segment

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
)

// MapRange is Store.Map for the n bytes of a chunk from off on, to which the runs are cut. Its work is in proportion to
// the extents in that range. It sees every Write that has returned, and may wait for the disk.
//
// Errors: as of Store.Read.
func MapRange(s *Store, id chunk.ID, lowest, highest chunk.Version, off, n uint32) ([]Range, error) {
	if n == 0 || n > chunk.Size || off > chunk.Size-n {
		return nil, status.Errorf(status.Invalid, "chunk %v: map of %d bytes at %d", id, n, off)
	}
	s.mu.Lock()
	defer s.unlock()
	if st := s.gathered.within(id, off, n); st != nil {
		if err := s.logStream(st); err != nil {
			return nil, err
		}
	}
	rec, err := s.readable(id, lowest, highest)
	if err != nil {
		return nil, err
	}
	var list []Range
	l := s.index.all(rec.extents())
	for i := s.index.search(l, off); i < len(l) && l[i].off() < off+n; i++ {
		e := s.index.unpack(&l[i])
		if e.zero() {
			continue
		}
		from, to := max(off, e.off), min(off+n, e.end())
		if last := len(list) - 1; last >= 0 && list[last].Off+list[last].Len == from {
			list[last].Len += to - from
		} else {
			list = append(list, Range{from, to - from})
		}
	}
	return list, nil
}
