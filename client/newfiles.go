package client

import (
	"sync"

	"github.com/varvefs/varve/wire"
)

// The master places a file's first chunk when the file is made, before anything is known of its size. Small files are
// best kept together, streams apart; so the mount tells the master what it expects, by the files that it made last.

const (
	smallMean  = 256 << 10 // bytes that new files have on average when they count as small
	meanOver   = 16        // files
	unfinished = 4         // new files in a row of which none was closed with data: they may be streams
)

// newFiles follows the sizes of the files that the client makes.
type newFiles struct {
	changed chan struct{} // one element: the master is to be told

	mu     sync.Mutex
	mean   int64 // of their sizes at close; 0: none was closed
	opened int   // since the last one was
	told   bool  // the master expects small files
	toldAt int64
}

// made notes that a file is being made.
func (s *newFiles) made(now int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.opened++
	s.decide(now)
}

// closed notes the size of a new file when it is closed.
func (s *newFiles) closed(now int64, size uint64) {
	if size == 0 {
		return // programs make files and fill them later
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mean == 0 {
		s.mean = int64(size)
	}
	s.mean, s.opened = s.mean+(int64(min(size, 1<<30))-s.mean)/meanOver, 0
	s.decide(now)
}

// decide has the master told when the expectation has changed, or before it forgets. mu is held.
func (s *newFiles) decide(now int64) {
	small := s.small() && s.opened < unfinished
	if small == s.told && (!small || now-s.toldAt < int64(wire.SmallFilesFor/2)) {
		return
	}
	s.told, s.toldAt = small, now
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

func (s *newFiles) small() bool { return s.mean > 0 && s.mean < smallMean }

// wereSmall reports whether the last new files were.
func (s *newFiles) wereSmall() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.small()
}

// expectsSmall is what the master is to be told.
func (s *newFiles) expectsSmall() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.told
}

// tellSizes tells the master what the client expects of new files, until the client is closed.
func (c *Client) tellSizes() {
	for {
		select {
		case <-c.ctx.Done():
			return
		case <-c.newFiles.changed:
			_ = c.ses.Try(c.ctx, &wire.SmallFiles{Expected: c.newFiles.expectsSmall()}, &wire.Empty{}) // a hint
		}
	}
}
