package send

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/wire"
)

const (
	itemCost   = 256 + delta.MaxCursor // of memory, beside the record
	chunkCost  = 4 << 10               // for its locations
	batchCost  = 1 << 20
	countAfter = time.Second // a shorter job needs no second listing
)

// item is a record on its way.
type item struct {
	delta.Record
	cursor []byte // with skip, the position behind it
	skip   uint32

	// Of a delta.Chunk.
	located <-chan struct{} // closed when place is set, or the sender has failed
	place   atomic.Pointer[place]
	whole   atomic.Bool  // the old chunk is unreadable
	first   *fetch       // nil: it has a twin
	twin    delta.Origin // where an earlier file of the delta has the same chunk
}

// place is what the master has said of a chunk in both snapshots.
type place struct {
	now, old wire.SignedLoc
	away     bool
	time     time.Time
}

func (it *item) cost() int64 {
	if it.Op == delta.Chunk {
		return itemCost + chunkCost
	}
	return int64(itemCost + it.Bytes())
}

func (it *item) offset() uint64 { return uint64(it.Index) * chunk.Size }

// within returns how many of the first n bytes of the file are in the chunk.
func (it *item) within(n uint64) uint32 { return uint32(min(n-min(n, it.offset()), chunk.Size)) }

// eachRecord calls do for the records from Resume on, and paged after each page.
func (s *sender) eachRecord(do func(*item), paged func()) error {
	for cursor, skip := s.Resume.Cursor, s.Resume.Skip; ; {
		m, page := s.listing, &wire.DeltaPage{}
		m.Cursor = cursor
		if err := client.Do(s.ctx, s.Dir.Client, &m, page); err != nil {
			return fmt.Errorf("listing the changes: %w", err)
		}
		for rest, counted := page.Records, uint32(0); len(rest) > 0 && s.ctx.Err() == nil; {
			it := &item{cursor: cursor}
			var err error
			if rest, err = codec.DecodePrefix(rest, &it.Record); err != nil {
				return malformed("a damaged record")
			} else if err := it.Check(); err != nil {
				return err
			}
			passed := skip > 0 && it.Op != delta.Bind // a page has each Bind once, also for its later records
			if it.Op.Counts() {
				counted, skip = counted+1, skip-min(skip, 1)
			}
			if it.skip = counted + skip; !passed {
				do(it)
			}
		}
		paged()
		if cursor = page.Cursor; len(cursor) == 0 && skip > 0 {
			return malformed("fewer records than before")
		} else if len(cursor) == 0 || s.ctx.Err() != nil {
			return s.ctx.Err()
		}
	}
}

// list is the first stage.
func (s *sender) list(next chan<- *item) {
	defer close(next)
	var batch, chunks []*item
	var cost int64
	flush := func() {
		s.watch.moved()
		if s.listed.acquire(s.ctx, cost) {
			s.locateAhead(chunks)
			for _, it := range batch {
				put(s.ctx, next, it)
			}
		}
		batch, chunks, cost = nil, nil, 0
	}
	err := s.eachRecord(func(it *item) {
		if batch, cost = append(batch, it), cost+it.cost(); it.Op == delta.Chunk {
			chunks = append(chunks, it)
			s.Progress.listed.Add(uint64(it.within(it.Size)))
		}
		if cost >= batchCost || len(chunks) == wire.MaxLocated/2 {
			flush()
		}
	}, flush)
	if err != nil {
		s.fail(err)
	}
}

// count lists the delta a second time, for the bytes that are left.
func (s *sender) count() {
	if !s.sleep(countAfter) {
		return
	}
	_ = s.eachRecord(func(it *item) { // list meets the same errors
		if it.Op == delta.Chunk {
			s.Progress.counted.Add(uint64(it.within(it.Size)))
		}
	}, func() {})
}

func (s *sender) locateAhead(chunks []*item) {
	if len(chunks) == 0 {
		return
	}
	located := make(chan struct{})
	for _, it := range chunks {
		it.located = located
	}
	s.wg.Go(func() {
		defer close(located)
		if err := s.locate(chunks...); err != nil {
			s.fail(err)
		}
	})
}

// locate sets the places of some chunks.
func (s *sender) locate(chunks ...*item) error {
	m, reply := &wire.LocateChunks{}, &wire.Located{}
	for _, it := range chunks {
		m.Chunks = append(m.Chunks, wire.FileChunk{Ino: s.file(it.ID), Index: it.Index})
		if it.within(it.Common) > 0 {
			m.Chunks = append(m.Chunks, wire.FileChunk{Ino: s.file(it.ID).In(s.listing.From), Index: it.Index})
		}
	}
	if err := client.Do(s.ctx, s.Dir.Client, m, reply); err != nil {
		return fmt.Errorf("locating chunks: %w", err)
	}
	locs, now := reply.Locs, time.Now()
	if len(locs) != len(m.Chunks) {
		return malformed("a wrong number of locations")
	}
	for _, it := range chunks {
		p := &place{now: locs[0], away: reply.Away, time: now}
		if locs = locs[1:]; it.within(it.Common) > 0 {
			p.old, locs = locs[0], locs[1:]
		}
		it.place.Store(p)
	}
	return nil
}

// pathOf asks for the name of a file.
func (s *sender) pathOf(id delta.ID) (string, error) {
	m := &wire.LocateChunks{Chunks: []wire.FileChunk{{Ino: s.file(id), Index: wire.NoChunk}}, Named: true}
	reply := &wire.Located{}
	if err := client.Do(s.ctx, s.Dir.Client, m, reply); err != nil {
		return "", fmt.Errorf("naming an unreadable file: %w", err)
	}
	return reply.Path, nil
}
