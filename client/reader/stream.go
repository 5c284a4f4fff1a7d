package reader

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	seqSlack   = 4 * blockSize  // how far a read may be from where the last ended and still be sequential
	lateSlack  = 32 * blockSize // how far behind that a request of the kernel may be that others have overtaken...
	lateFrom   = 8              // ...after so many reads in sequence
	aheadFirst = 2 * blockSize  // first window
	startsFrom = 32 << 10       // a first read of so much at offset 0 is taken for the start of a stream

	// headBytes is what the kernel asks for when a program reads only the first MiB of a file. The window does not grow
	// before that.
	headBytes = 2 * blockSize
	// hddGain is by how many bytes the window grows on hard disks for each byte that the program had to wait for. On
	// SSDs it is one.
	hddGain = 40
	// linkTime is how long the network may need for a window: where the network is the limit, more disks do not help, and
	// other reads would wait behind the read-ahead.
	linkTime = 500 * time.Millisecond
)

// Stream watches what one program reads of a file for sequential reads, and decides how far to read ahead: the window grows
// while the program has to wait. The kernel's own requests come several at a time and out of order. Its zero value is ready
// for use.
type Stream struct {
	hdd      atomic.Bool  // the chunk that was surveyed last has a replica on a hard disk
	ahead    atomic.Bool  // this sequence has begun to read ahead
	width    atomic.Int64 // data parts of the chunk that was located last; 0: it has copies
	transfer atomic.Int64 // nanoseconds that a block takes on its connection, smoothed
	waited   atomic.Int64 // bytes of this sequence that were not there when the program asked for them
	awaited  atomic.Int64 // bytes for which reads wait now; changed under cache.mu
	unread   int          // blocks that wait for the program, and reads that wait for blocks; guarded by cache.mu
	sums     sumsTables

	mu    sync.Mutex
	first int64 // where the sequence began
	next  int64 // end of what was read
	run   int   // reads in sequence
	got   int64 // bytes that they have read
	upto  int64 // end of what was asked for ahead
	late  int64 // bytes that were read far behind next since it moved
	over  bool

	stride    stride
	*patterns // nil before the first read

	// Of what is read ahead; r is nil while there is nothing to release.
	r      *Reader
	f      File
	survey *survey // of the last chunk that the window has reached
}

// patterns is the part of a Stream that would keep that type from being comparable.
type patterns struct {
	scatter scatter
	tracks  []track // the latest first
}

// see notes a read and tells whether it goes through blocks, and the range
// that is worth reading ahead (empty: from == to). mu is held.
func (s *Stream) see(off, n, size, most int64) (blocks bool, from, to int64) {
	if n >= size || s.over {
		return false, 0, 0 // the whole file in one go
	}
	switch {
	case s.next == 0 && off == 0:
		s.run = 0
		if n >= startsFrom {
			s.run = 1
		}
	case off >= s.next-seqSlack && off <= s.next+seqSlack && n >= 4096 && (off == s.next || n >= startsFrom):
		s.run++
	case s.run >= lateFrom && n >= startsFrom && off < s.next && off >= s.next-lateSlack && s.late < lateSlack:
		s.late, s.got = s.late+n, s.got+n
		return true, 0, 0
	default:
		s.restart(off)
	}
	end := off + n
	if end > s.next || s.run == 0 {
		s.next, s.late = end, 0
	}
	if s.got += n; s.run == 0 || s.run < 3 && n < startsFrom || s.strided() {
		return false, 0, 0
	}
	if s.first > 0 && n >= blockSize/8 && s.got <= blockSize { // the kernel may have split one random read
		return false, 0, 0
	}
	if s.run < 2 {
		return true, 0, 0
	}
	window := min(s.window(), most)
	if s.hdd.Load() && most < runShort { // many streams: what is read ahead would be evicted by what the kernel waits for
		window = max(min(window, most-s.awaited.Load()), 0)
	}
	from, to = max(end, s.upto), end+window
	if s.hdd.Load() && window >= runShort {
		// The kernel reads ahead, too. The blocks that it waits for are part of the stream's memory.
		window = max(min(window, most-s.awaited.Load()), runShort)
		to = end + window
		to -= to % s.runFor(window)
	} else if s.width.Load() > 0 && window >= 2*spanBlocks*blockSize {
		to -= to % (spanBlocks * blockSize) // a block alone makes short requests to the parts
	} else if s.width.Load() > 0 && s.hdd.Load() && most >= runLong {
		to += -to & (spanBlocks*blockSize - 1) // and each of those may cost a seek
	}
	if to = min(to, size); to <= from {
		return true, 0, 0
	}
	s.upto = to
	s.ahead.Store(to > blockSize)
	return true, from, to
}

// strided reports whether the program skips most bytes, as when each host reads its share of a file: the gaps are
// those of others. mu is held.
func (s *Stream) strided() bool { return s.run >= lateFrom && 3*s.got < s.next-s.first }

// runFor is the length of the stream's runs on hard disks.
func (s *Stream) runFor(window int64) int64 {
	if width := s.width.Load(); width > 0 {
		return codedRun(window, width)
	}
	return runFor(window)
}

// window is how far the stream wants to read ahead. mu is held.
func (s *Stream) window() int64 {
	waited := max(s.waited.Load()-headBytes, 0)
	if !s.hdd.Load() {
		return aheadFirst + waited
	}
	// A program that never waits gets long runs, too: they save the disk's time.
	least := min(max(s.next-s.first-headBytes, aheadFirst), 2*runShort*max(s.width.Load(), 1))
	linkMost := int64(linkTime) / max(s.transfer.Load(), 1) * blockSize
	return max(least, min(hddGain*waited, linkMost))
}

// transferred notes how long a block took on its connection.
func (s *Stream) transferred(d time.Duration) {
	old := s.transfer.Load()
	s.transfer.Store(old + (int64(d)-old)/16)
}

// restart begins another sequence at off. mu is held.
func (s *Stream) restart(off int64) {
	if s.r != nil {
		s.r.disks.cancel(s)
		s.r.cache.release(s.f, s)
		s.r, s.f, s.survey = nil, nil, nil
	}
	s.first, s.run, s.upto, s.got = off, 0, 0, 0
	s.waited.Store(0)
	s.ahead.Store(false)
}

// Close ends reading ahead: the program has done with the file.
func (s *Stream) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.restart(0)
	if s.patterns != nil {
		s.keepTracks(0)
	}
	s.over = true
}
