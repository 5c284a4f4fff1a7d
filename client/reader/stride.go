package reader

import "github.com/varvefs/varve/chunk"

// A program that reads its share of interleaved records would wait for a disk in each call, and whole blocks would bring
// the records of other hosts. So once its stride is known, just the next records are read ahead, each as a slice of a block.

const (
	pageSize   = 4096
	recordMost = blockSize / 4 // larger reads are worth their wait
	strideFrom = 4             // strides in a row
	strideMost = 32            // records that are read ahead
	slicePages = 3             // in which a slice begins that has a record: its first one, and those before

	// sliceKey marks the index of a block that is a slice. The other bits are the number of its first page.
	sliceKey = 1 << 63
)

// stride watches for reads of one length at one distance. The kernel rounds them to pages, so the distance is a mean.
type stride struct {
	first     int64 // where the first read began
	last, end int64 // the latest one
	count     int64 // of strides between them
	asked     int64 // records behind the first that were read, or read ahead
}

// record is the bytes from..to of a file.
type record struct{ from, to int64 }

// see notes a read, and returns what is worth reading ahead, of most bytes in all.
func (s *stride) see(off, n, most int64) (ahead []record) {
	near := func(a, b int64) bool { return max(a-b, b-a) <= 2*pageSize }
	if n > recordMost || off-s.last < 3*n || !near(n, s.end-s.last) || s.count > 0 && !near(off, s.last+s.times(1)) {
		*s = stride{first: off, last: off, end: off + n}
		return nil
	}
	s.last, s.end, s.count = off, off+n, s.count+1
	s.asked = max(s.asked, s.count)
	depth := min(s.count/2, strideMost, most/n)
	if !s.known() || s.asked-s.count > depth/2 {
		return nil
	}
	for ; s.asked < s.count+depth; s.asked++ {
		steps := s.asked + 1 - s.count
		by, doubt := s.times(steps), pageSize*steps/s.count+1
		ahead = append(ahead, record{(s.last + by - doubt) &^ (pageSize - 1), (s.end + by + doubt + pageSize - 1) &^ (pageSize - 1)})
	}
	return ahead
}

func (s *stride) known() bool { return s.count >= strideFrom }

// times is the length of n strides.
func (s *stride) times(n int64) int64 {
	all := s.last - s.first
	return all/s.count*n + all%s.count*n/s.count
}

// readRecords makes slices for records, but where there is unwritten data or no room. f is locked.
func (rd *Read) readRecords(list []record) {
	u := &run{f: rd.f, stream: rd.stream}
	for _, k := range list {
		for from, end := k.from, min(k.to, rd.size); from < end; {
			to, off := min(end, from-from%blockSize+blockSize), uint32(from%chunk.Size)
			if !rd.f.Unsettled(uint32(from/chunk.Size), off, off+uint32(to-from)) {
				if b := rd.r.cache.makeAhead(rd.f, sliceKey|uint64(from/pageSize), to-from, nil); b != nil {
					u.blocks = append(u.blocks, b)
				}
			}
			from = to
		}
	}
	if len(u.blocks) > 0 {
		rd.r.met.ahead.Add(len(u.blocks))
		rd.runs = append(rd.runs, u)
	}
}

// slice returns one for one use that has n bytes of a chunk at off, or nil. f is locked.
func (r *Reader) slice(f File, index, off, n uint32) *block {
	page := (uint64(index)*chunk.Size + uint64(off)) / pageSize
	for back := range min(slicePages, uint64(off%blockSize/pageSize)+1) {
		if b, _ := r.cache.get(f, sliceKey|(page-back), 0); b != nil {
			if int64(b.within(off)+n) <= b.size {
				return b
			}
			r.cache.put(b)
		}
	}
	return nil
}

func (b *block) isSlice() bool { return b.index&sliceKey != 0 }

// within is where a block of data has the byte at off of its chunk.
func (b *block) within(off uint32) uint32 {
	_, start := b.start()
	return off - start
}
