package chunkd

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// stalledAfter is how long an operation of a disk may be under way before no copy is begun there.
const stalledAfter = 2 * time.Second

// stalled refuses copies to a disk that does not answer. The master finds another place, or comes again.
func (d *disk) stalled() error {
	if waited := d.store.Oldest(); waited > stalledAfter {
		return status.Errorf(status.Busy, "disk %s has not answered for %v", d.path, waited.Round(time.Second))
	}
	return nil
}

// importChunk copies a chunk from other servers to d: see replica.Disk.
func (s *Server) importChunk(ctx context.Context, d *disk, m *wire.Replicate) error {
	begin, id := time.Now(), m.Loc.Chunk
	if err := d.stalled(); err != nil {
		return fmt.Errorf("copy of chunk %v: %w", id, err)
	}
	imp, err := d.store.Begin(id, m.Version)
	if err != nil {
		return d.check(err)
	}
	defer imp.Abort()
	err = (&fetcher{s: s, to: d}).fetch(ctx, m, imp)
	if err == nil {
		err = imp.Commit()
	}
	if err != nil {
		return fmt.Errorf("copy of chunk %v: %w", id, d.check(err))
	}
	since(s.met.replicate, begin)
	s.log.Debug("copy made", "chunk", id, "version", m.Version, "took", time.Since(begin).Round(time.Millisecond))
	return nil
}

// importMany copies small chunks from other servers to d: see replica.Disk.
func (s *Server) importMany(ctx context.Context, d *disk, list []*wire.Replicate) []error {
	if err := d.stalled(); err != nil {
		return slices.Repeat([]error{err}, len(list))
	}
	begin, f, repair := time.Now(), &fetcher{s: s, to: d}, segment.Repair{Store: d.store}
	imports, errs := make([]*segment.Import, len(list)), make([]error, len(list))
	concurrently(len(list), copyWidth, func(i int) {
		if imports[i], errs[i] = repair.Begin(list[i].Loc.Chunk, list[i].Version); errs[i] != nil {
			return
		}
		if errs[i] = f.fetch(ctx, list[i], imports[i]); errs[i] != nil {
			imports[i].Abort()
		}
	})
	var whole []*segment.Import
	for i, imp := range imports {
		if errs[i] == nil {
			whole = append(whole, imp)
		}
	}
	results := repair.CommitAll(whole)
	for i, imp := range imports {
		if errs[i] == nil {
			errs[i], results = results[0], results[1:]
			imp.Abort() // if the commit has failed
		}
		if errs[i] = d.check(errs[i]); errs[i] == nil {
			since(s.met.replicate, begin)
		}
	}
	s.log.Debug("batch of copies ended", "chunks", len(list), "took", time.Since(begin).Round(time.Millisecond))
	return errs
}

// concurrently calls do for the numbers below n, in their order and so many at a time, and waits for all.
func concurrently(n, width int, do func(i int)) {
	var next atomic.Int64
	work := func() {
		for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
			do(i)
		}
	}
	var wg sync.WaitGroup
	for range min(n, width) - 1 {
		wg.Go(work)
	}
	work()
	wg.Wait()
}
