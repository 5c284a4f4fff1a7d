package chunkd

import (
	"errors"
	"sync"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	// unreadableFor is how long a disk must have refused reads of a copy until a block counts as lost.
	unreadableFor = 5 * time.Minute
	// unreadableGap is the time without such an error after which that begins anew. A master tries every minute.
	unreadableGap = 3 * time.Minute
)

// unreadable knows since when one disk has refused the reads that are to heal its copies.
type unreadable struct {
	mu     sync.Mutex
	errors map[chunk.ID]struct{ first, last time.Time }
}

// answer returns the error with which a read that has failed with err is refused: see wire.Read.Strict. One of several
// blocks is asked for again in halves.
func (u *unreadable) answer(now time.Time, m *wire.Read, err error) error {
	if !m.Strict || chunk.Pieces(m.Off, m.Len) > 1 || !errors.Is(err, segment.ErrUnreadable) {
		return err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.errors == nil {
		u.errors = map[chunk.ID]struct{ first, last time.Time }{}
	}
	e := u.errors[m.Chunk]
	if now.Sub(e.last) > unreadableGap {
		e.first = now
	}
	e.last = now
	if u.errors[m.Chunk] = e; now.Sub(e.first) >= unreadableFor {
		return err
	}
	return status.Errorf(status.Again, "%v; that may pass", err)
}
