package send

import (
	"cmp"
	"context"
	"sync/atomic"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/wire"
)

const (
	listedMemory = 24 << 20
	firstMemory  = 32 << 20
	restMemory   = 80 << 20
	leastAhead   = 8 << 20

	fetchCost = 8 << 10   // of memory, beside the reply
	firstCost = 256 << 10 // of the first reply for a long chunk
	runSize   = 8 << 20   // of one chunk in a row: what a hard disk reads with one seek
	maxWidth  = restMemory / runSize
)

// budget is memory that one goroutine takes and another gives back.
type budget struct {
	limit func() int64
	held  atomic.Int64
	freed chan struct{}
}

// setBudgets lets no more be under way than has lately arrived in a moment. So the requests keep to Limit, and a slow
// link has no long queue.
func (s *sender) setBudgets() {
	least := min(cmp.Or(s.Limit, leastAhead), leastAhead)
	s.listed.limit = func() int64 { return listedMemory }
	s.first.limit = func() int64 { return int64(min(least+s.recent.sum(), firstMemory)) }
	s.rest.limit = func() int64 { return int64(min(least/2+s.recent.sum(), restMemory)) }
	for _, b := range []*budget{&s.listed, &s.first, &s.rest} {
		b.freed = make(chan struct{}, 1)
	}
}

// acquire takes n bytes when there is room, or when nothing is held; false: ctx is over.
func (b *budget) acquire(ctx context.Context, n int64) bool {
	for held := b.held.Load(); held > 0 && held+n > b.limit() && ctx.Err() == nil; held = b.held.Load() {
		select {
		case <-b.freed:
		case <-ctx.Done():
		}
	}
	b.held.Add(n)
	return ctx.Err() == nil
}

func (b *budget) release(n int64) {
	b.held.Add(-n)
	select {
	case b.freed <- struct{}{}:
	default:
	}
}

// start is the second stage.
func (s *sender) start(listed <-chan *item, next chan<- *item) {
	defer close(next)
	seen := twins{}
	for it := range listed {
		if it.Op == delta.Chunk {
			r := wire.ChangeRange{Range: wire.Range{Len: it.within(it.Size)}}
			if r.Cost = r.Len + 2*wire.ExtentCost; r.Cost > wire.MaxChanges {
				r.Cost = firstCost
			}
			<-it.located
			if twin, found := seen.find(it); found && s.Shares {
				it.twin = twin
			} else if it.first = s.launch(it, r, &s.first); it.first == nil {
				return
			}
		}
		put(s.ctx, next, it)
	}
}

// launch makes a request when there is memory for it; nil: the sender ends.
func (s *sender) launch(it *item, r wire.ChangeRange, b *budget) *fetch {
	f := &fetch{item: it, asked: r, budget: b, done: make(chan struct{})}
	if !b.acquire(s.ctx, f.cost()) {
		return nil
	}
	s.wg.Go(func() {
		defer close(f.done)
		s.fetch(f)
	})
	return f
}

// step is a record or a request to deliver. With neither, the records so far have had all their extents.
type step struct {
	item  *item
	fetch *fetch
}

// spread is the third stage. It takes several chunks of a file together, which keeps several disks busy. No checkpoint
// can lie among them, so they are as many as take a moment.
func (s *sender) spread(started <-chan *item, next chan<- step) {
	defer close(next)
	var group []*item
	for it := range started {
		if len(group) > 0 && (it.first == nil || it.ID != group[0].ID) {
			s.spreadGroup(group, next)
			group = nil
		}
		if put(s.ctx, next, step{item: it}); it.first == nil {
			continue
		}
		put(s.ctx, next, step{fetch: it.first})
		group = append(group, it)
		if len(started) == 0 || len(group) == maxWidth || uint64(len(group)) > s.recent.sum()/(chunk.Size/2) {
			s.spreadGroup(group, next)
			group = nil
		}
	}
}

// spreadGroup asks for a run of each chunk in turn.
func (s *sender) spreadGroup(group []*item, next chan<- step) {
	const perRun = runSize / delta.MaxExtent
	for from, more := 0, true; more; from += perRun {
		more = false
		for _, it := range group {
			<-it.first.done
			for i := from; i < min(from+perRun, len(it.first.rest)); i++ {
				f := s.launch(it, it.first.rest[i], &s.rest)
				if more = true; f == nil {
					return
				}
				put(s.ctx, next, step{fetch: f})
			}
		}
	}
	put(s.ctx, next, step{})
}
