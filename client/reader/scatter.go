package reader

import "github.com/varvefs/varve/chunk"

// A program that copies tensors or row groups out of a file reads long ranges in no order. The kernel's read-ahead is
// small, for the sake of mappings, so it asks for each range in many requests. A stream would take several round trips
// to notice each range, and then read past its end. So the mount expects a range to be as long as the last ones.

const (
	rangeSlack = blockSize / 2 // between the requests of one sequence, which may overtake each other
	probesMost = 2             // short sequences with which a range may begin: memcpy touches both ends first
	denseShare = 32            // a program that has read this fraction of a file in no order may well read the rest
	unreadMost = 8             // times what it has read
	notedMost  = 1 << 14       // blocks
)

// scatter watches for ranges of at least a block that come in smaller requests.
type scatter struct {
	seq, last record   // the current sequence, and the last long one
	probes    int      // short sequences between them
	got       int64    // bytes of the current range
	lengths   [2]int64 // of the ranges before it
	read      int64    // bytes of all ranges
	unordered bool     // one has begun before its predecessor

	noted  map[int64]bool // the blocks that were fetched, by offset. True: the program has not come to it
	unread int64          // bytes of those
	swept  int64          // all blocks before this offset were fetched
}

// see notes a read, and reports whether it begins a range behind a complete one.
func (s *scatter) see(off, n int64) (begins bool) {
	if off < max(s.seq.from-rangeSlack, s.seq.to-seqSlack) || off > s.seq.to+rangeSlack {
		if s.probes++; s.seq.to-s.seq.from >= blockSize && s.got >= blockSize {
			s.lengths, s.read = [2]int64{s.got, s.lengths[0]}, s.read+s.got
			if s.seq.from >= s.last.from && s.seq.from < s.last.to+blockSize { // ranges that adjoin are a stream
				s.lengths[0] = 0
			}
			s.unordered = s.unordered || s.seq.from < s.last.from
			s.last, s.probes, s.got, begins = s.seq, 0, 0, true
		}
		s.seq = record{off, off}
	}
	if n >= blockSize || s.probes > probesMost {
		s.lengths, s.got, s.probes = [2]int64{}, 0, 0
	}
	s.seq.to, s.got = max(s.seq.to, off+n), s.got+n
	if at := nearestBlock(off); at < nearestBlock(off+n) && s.noted[at] {
		s.noted[at], s.unread = false, s.unread-blockSize
	}
	return begins && s.length() > 0
}

// length is how long the current range is likely to be; 0: there is no pattern.
func (s *scatter) length() int64 { return min(s.lengths[0], s.lengths[1]) }

// expected reports whether the last read was foreseen. A range that outgrows that, or the window, is a stream.
func (s *scatter) expected(window int64) bool {
	return s.length() > 0 && s.length() <= window && s.got <= s.length()+blockSize
}

// plan returns the offsets of the blocks to fetch for a range that begins: up to window bytes of it. A program that
// reads most of the file also gets the rest of it in long runs, while less than spare bytes are unread.
func (s *scatter) plan(size, window, spare int64) []int64 {
	if s.noted == nil || s.read > size || len(s.noted) >= notedMost { // the kernel has dropped pages, or may have
		s.noted, s.read, s.unread, s.swept = map[int64]bool{}, 0, 0, 0
	}
	from, to := s.seq.from, s.seq.from+min(s.length(), window)
	var room int64
	if s.unordered && s.read >= size/denseShare {
		room = min(unreadMost*s.read, spare)
	}
	if s.unread+2*blockSize <= room { // the ends of the range would each take a request of their own
		from, to = from-from%blockSize, to+blockSize
	}
	blocks := s.note(nil, from, min(to, size))
	for ; s.swept < size && len(blocks) < runShort/blockSize && s.unread+2*runShort <= room; s.swept += runShort {
		blocks = s.note(blocks, s.swept, min(s.swept+runShort, size))
	}
	return blocks
}

// note appends the blocks that lie mostly in from..to, and were not fetched before.
func (s *scatter) note(blocks []int64, from, to int64) []int64 {
	for at := nearestBlock(from); at < nearestBlock(to); at += blockSize {
		if _, known := s.noted[at]; !known {
			s.noted[at], s.unread = true, s.unread+blockSize
			blocks = append(blocks, at)
		}
	}
	return blocks
}

// nearestBlock rounds an offset to the start of a block.
func nearestBlock(off int64) int64 { return (off + blockSize/2 - 1) / blockSize * blockSize }

// readRange fetches the range that a read begins, and reports whether the read needs no other read-ahead. f and the
// stream are locked.
func (rd *Read) readRange(off, window int64) bool {
	r, s := rd.r, &rd.stream.scatter
	if s.see(off, int64(rd.bytes)) {
		r.cache.retire(rd.f, max(nearestBlock(s.last.from), s.last.to-window)/blockSize, nearestBlock(s.last.to)/blockSize)
		for _, at := range s.plan(rd.size, window, r.cache.share()) {
			if b, made := r.block(rd.f, uint32(at/chunk.Size), uint32(at%chunk.Size), true, nil); made {
				r.met.ahead.Inc()
				rd.add(b, runShort)
			} else if b != nil {
				r.cache.put(b)
			}
		}
	}
	return s.expected(window)
}
