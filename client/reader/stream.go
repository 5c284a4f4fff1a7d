package reader

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/client/internal/readahead"
)

// Stream is the state of reading ahead for one open file, or for one of several sequences that are read through it. Its
// zero value is ready for use.
type Stream struct {
	hdd      atomic.Bool  // the chunk that was surveyed last has a replica on a hard disk
	ahead    atomic.Bool  // this sequence has begun to read ahead
	width    atomic.Int64 // data parts of the chunk that was located last; 0: it has copies
	transfer atomic.Int64 // nanoseconds that a block takes on its connection, smoothed
	waited   atomic.Int64 // bytes of this sequence that were not there when the program asked for them
	awaited  atomic.Int64 // bytes for which reads wait now; changed under cache.mu
	unread   int          // blocks that wait for the program, and reads that wait for blocks; guarded by cache.mu
	sums     sumsTables

	mu       sync.Mutex                  // that of the open file's Stream also guards those of its sequences
	detector *readahead.Detector[Stream] // made by the open file's first read; a pointer keeps Stream comparable
	over     bool

	// Of what is read ahead; r is nil while there is nothing to release.
	r      *Reader
	f      File
	survey *survey // of the last chunk that the window has reached
}

// transferred notes how long a block took on its connection.
func (s *Stream) transferred(d time.Duration) {
	old := s.transfer.Load()
	s.transfer.Store(old + (int64(d)-old)/16)
}

// release gives up what was read ahead for a sequence that has ended. The open file's mu is held.
func (s *Stream) release() {
	if s.r != nil {
		s.r.disks.cancel(s)
		s.r.cache.release(s.f, s)
		s.r, s.f, s.survey = nil, nil, nil
	}
	s.waited.Store(0)
	s.ahead.Store(false)
}

// Close ends reading ahead: the program has done with the file.
func (s *Stream) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.release(); s.detector != nil {
		s.detector.Forget(0, (*Stream).release)
	}
	s.over = true
}
