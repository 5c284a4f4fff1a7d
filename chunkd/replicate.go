package chunkd

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/replica"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// copyTimeout bounds one read from another server while a copy is made.
const copyTimeout = 10 * time.Second

// stalledAfter is how long an operation of a disk may be under way before no copy is begun there.
const stalledAfter = 2 * time.Second

// importChunk copies a chunk from other servers to d: see replica.Disk.
func (s *Server) importChunk(ctx context.Context, d *disk, m *wire.Replicate) error {
	begin, id := time.Now(), m.Loc.Chunk
	if waited := d.store.Oldest(); waited > stalledAfter { // the master finds another place, or comes again
		return status.Errorf(status.Busy, "copy of chunk %v: disk %s has not answered for %v", id, d.path, waited.Round(time.Second))
	}
	imp, err := d.store.Begin(id, m.Version)
	if err != nil {
		return d.check(err)
	}
	defer imp.Abort()
	n, err := s.fetch(ctx, &m.Loc, imp)
	if err == nil {
		err = imp.Commit()
	}
	if err != nil {
		return fmt.Errorf("copy of chunk %v: %w", id, d.check(err))
	}
	since(s.met.replicate, begin)
	s.log.Info("copy made", "chunk", id, "version", m.Version, "bytes", n, "took", time.Since(begin).Round(time.Millisecond))
	return nil
}

// source is a server that has the chunk to be copied.
type source struct {
	s     *Server
	loc   *wire.ChunkLoc
	token []byte
}

// fetch reads all data of a chunk into imp and returns how many bytes that were.
func (s *Server) fetch(ctx context.Context, loc *wire.ChunkLoc, imp *segment.Import) (int64, error) {
	if len(loc.Replicas) == 0 {
		return 0, status.Errorf(status.NoChunk, "no server to copy from")
	}
	src := &source{s: s, loc: loc, token: s.tokens.own(loc.Chunk, loc.Min, loc.Version, s.fence.Epoch())}
	ranges, err := src.mapped(ctx)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	blocks := make(chan wire.Range)
	var wg sync.WaitGroup
	for range copyDepth {
		wg.Add(1)
		go func() {
			defer wg.Done()
			buf := engine.Alloc(copyBlock)
			defer engine.Free(buf)
			for b := range blocks {
				if err := src.block(ctx, b, buf, imp); err != nil {
					cancel(err)
				}
			}
		}()
	}
	total := int64(0)
	for b := range replica.Blocks(ranges, copyBlock) {
		if ctx.Err() != nil {
			break
		}
		blocks <- b
		total += int64(b.Len)
	}
	close(blocks)
	wg.Wait()
	return total, context.Cause(ctx)
}

// each asks the servers that have the chunk one after the other until ask
// succeeds; first is where to begin.
func (c *source) each(ctx context.Context, first int, ask func(context.Context, wire.Replica) error) error {
	return replica.TrySources(c.loc, c.s.shelf.server, first, func(r wire.Replica) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		one, cancel := context.WithTimeout(ctx, copyTimeout)
		defer cancel()
		err := ask(one, r)
		if err == nil || ctx.Err() != nil {
			return err
		}
		c.s.doubt(r, err)
		c.s.log.Warn("copying from a server failed",
			"chunk", c.loc.Chunk, "server", r.Server, "addr", r.Addr, "err", err)
		return fmt.Errorf("from %s: %w", r.Addr, err)
	})
}

// mapped asks which bytes of the chunk hold data.
func (c *source) mapped(ctx context.Context) ([]wire.Range, error) {
	var reply wire.MapReply
	err := c.each(ctx, 0, func(ctx context.Context, r wire.Replica) error {
		conn, err := c.s.peers.conn(ctx, r)
		if err != nil {
			return err
		}
		req := wire.Map{Chunk: c.loc.Chunk, Min: c.loc.Min, Version: c.loc.Version, Token: c.token}
		if err := conn.Call(ctx, &req, nil, &reply); err != nil {
			return err
		}
		return replica.CheckRanges(reply.Ranges)
	})
	return reply.Ranges, err
}

// block copies one range. The checksums come from the server that stores the
// bytes and are checked when imp takes them.
func (c *source) block(ctx context.Context, g wire.Range, buf []byte, imp *segment.Import) error {
	return c.each(ctx, int(g.Off/copyBlock), func(ctx context.Context, r wire.Replica) error {
		conn, err := c.s.peers.conn(ctx, r)
		if err != nil {
			return err
		}
		var reply wire.ReadReply
		req := wire.Read{Chunk: c.loc.Chunk, Min: c.loc.Min, Version: c.loc.Version, Off: g.Off, Len: g.Len, Token: c.token}
		n, err := conn.CallData(ctx, &req, buf[:g.Len], &reply)
		if err != nil {
			return err
		}
		if err := replica.CheckBlock(g, n, reply.Sums); err != nil {
			return err
		}
		c.s.met.copyBytes.Add(n)
		return imp.Write(g.Off, buf[:n], reply.Sums)
	})
}
