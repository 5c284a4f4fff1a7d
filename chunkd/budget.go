package chunkd

import (
	"context"
	"sync"
)

// budget shares memory among orders, in the order of their coming. Unlike a buffer.Gate it holds them up for as long as
// it takes, so nothing that an order waits for, on any chunkserver, may need it.
type budget struct {
	limit func() int64
	turn  chan struct{} // of one element: the first in line has put it there
	freed chan struct{} // of one element: the first in line is to look again

	mu   sync.Mutex
	held int64
}

func newBudget(limit func() int64) *budget {
	return &budget{limit: limit, turn: make(chan struct{}, 1), freed: make(chan struct{}, 1)}
}

// acquire takes n bytes when there is room for them, or when nothing else is held.
func (b *budget) acquire(ctx context.Context, n int64) error {
	select {
	case b.turn <- struct{}{}:
		defer func() { <-b.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	for !b.try(n) {
		select {
		case <-b.freed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (b *budget) try(n int64) bool {
	limit := b.limit()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.held > 0 && b.held+n > limit {
		return false
	}
	b.held += n
	return true
}

func (b *budget) release(n int64) {
	b.mu.Lock()
	b.held -= n
	b.mu.Unlock()
	select {
	case b.freed <- struct{}{}:
	default:
	}
}

func (b *budget) inUse() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.held
}
