package reader

import (
	"context"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/internal/data/readplan"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Seek finds the next data, or the next hole, from off on in a file of so many bytes of which none
// is unwritten. status.NoDevice: only a hole follows.
func (r *Reader) Seek(ctx context.Context, f File, off, size int64, data bool) (int64, error) {
	for off < size {
		index, in := uint32(off/chunk.Size), uint32(off%chunk.Size)
		ranges, err := r.Filled(ctx, f, index)
		if err != nil {
			return 0, err
		}
		end := uint32(min(size-int64(index)*chunk.Size, chunk.Size))
		for _, g := range ranges {
			if g.Off+g.Len <= in || g.Off >= end {
				continue
			}
			if data {
				return int64(index)*chunk.Size + int64(max(in, g.Off)), nil
			}
			if g.Off > in {
				break
			}
			in = g.Off + g.Len
		}
		if !data && in < end {
			return int64(index)*chunk.Size + int64(in), nil
		}
		off = int64(index+1) * chunk.Size
	}
	if data {
		return 0, status.NoDevice
	}
	return size, nil
}

// Filled says where a chunk has bytes that count, in ascending order.
func (r *Reader) Filled(ctx context.Context, f File, index uint32) ([]wire.Range, error) {
	ranges, loc, err := r.ranges(ctx, f, index)
	return clip(ranges, 0, loc.Valid), err
}

// CutOff calls each with the bytes that the chunkservers have of a chunk before end and that no
// longer count, in ascending order and in pieces. p is only good during the call. What was cut off a stripe is
// left out: it cannot be told from what earlier truncations have cut.
func (r *Reader) CutOff(ctx context.Context, f File, index, end uint32, each func(off uint32, p []byte) error) error {
	ranges, loc, err := r.ranges(ctx, f, index)
	if err != nil {
		return err
	}
	ranges, loc.Valid = clip(ranges, loc.Valid, end), chunk.Size
	for _, g := range ranges {
		for off := g.Off; off < g.Off+g.Len; off += blockSize {
			p, _, err := r.readAt(ctx, f, loc, route{}, off, min(blockSize, g.Off+g.Len-off))
			if err != nil {
				return err
			}
			err = each(off, p.data)
			p.free()
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// ranges asks a replica where a chunk has bytes, whether or not they count.
func (r *Reader) ranges(ctx context.Context, f File, index uint32) ([]wire.Range, wire.ChunkLoc, error) {
	began := r.now()
	for next, again := (retry{}), false; ; again = true {
		if next.wait > 0 && !r.sleep(ctx, next.wait) {
			return nil, wire.ChunkLoc{}, caller.Error(ctx)
		}
		caller.Waits(ctx)
		loc, ok, err := f.Locate(ctx, index)
		if err != nil || !ok {
			return nil, loc, err
		}
		var m chunkMap
		if loc.Stripe == nil {
			m = r.mapOf(ctx, &loc)
		} else {
			m = r.mapOfCoded(ctx, &loc, again)
		}
		if err = m.err; err == nil {
			return m.ranges, loc, nil
		}
		if ctx.Err() != nil {
			return nil, loc, caller.Error(ctx)
		}
		if r.lockedOut(m.token, err) {
			return nil, loc, err
		}
		next.after(err)
		r.misplaced(f, loc, m.token, err)
		late := r.now()-began > r.patience() || readplan.Lost(&loc) && r.hopeless(&loc, again, began)
		if late || loc.Stripe != nil && widthOf(&loc) == 0 || r.ctx.Err() != nil {
			return nil, loc, status.Errorf(status.IO, "inode %d chunk %v: %v", f.Ino(), loc.Chunk, err)
		}
	}
}

// chunkMap is where a chunk has bytes, or why that is not known, with the token that was used.
type chunkMap struct {
	ranges []wire.Range
	token  []byte
	err    error
}

// mapOf asks one replica after the other.
func (r *Reader) mapOf(ctx context.Context, loc *wire.ChunkLoc) chunkMap {
	if len(loc.Replicas) == 0 {
		return chunkMap{err: status.Errorf(status.NoChunk, "no copy of chunk %v is known", loc.Chunk)}
	}
	m := chunkMap{token: loc.Token}
	for _, at := range loc.Replicas {
		v := r.cfg.Servers.Get(at)
		conn, err := v.Dial(ctx, v.Prompt())
		if err == nil {
			var reply wire.MapReply
			req := &wire.Map{Chunk: loc.Chunk, Min: loc.Min, Version: loc.Version, Token: loc.Token}
			if err = conn.Call(ctx, req, nil, &reply); err == nil {
				return chunkMap{ranges: reply.Ranges}
			}
			if status.CodeOf(err) == status.TooBig { // more runs than a reply holds: a hole may pass for data
				return chunkMap{ranges: []wire.Range{{Len: chunk.Size}}}
			}
		}
		m.err = err
	}
	return m
}

// mapOfCoded joins the maps of the overlay and of the data parts. A part that cannot be asked counts as full: at
// once if it is known to be lost or sick, and else if the location has been asked for again. Where more are missing
// than the stripe can do without, and may return, they are waited for.
func (r *Reader) mapOfCoded(ctx context.Context, loc *wire.ChunkLoc, again bool) chunkMap {
	g, err := readplan.Check(loc)
	if err != nil {
		return chunkMap{err: err}
	}
	var overlay chunkMap
	if !loc.Bare {
		if overlay = r.mapOf(ctx, loc); overlay.err != nil {
			return overlay
		}
	}
	ask, cancel := context.WithTimeout(ctx, busyPatience)
	defer cancel()
	maps, skipped := make([]chunkMap, g.K), make([]bool, g.K)
	r.eachDataPart(loc, func(i int, part *wire.ChunkLoc) {
		if skipped[i] = r.avoids(part.Replicas); skipped[i] {
			maps[i].err = status.Errorf(status.NoChunk, "part %v is lost, or its chunkserver does not answer", part.Chunk)
		} else {
			maps[i] = r.mapOf(ask, part)
		}
	})
	parts, missing := make([][]wire.Range, g.K), 0
	for i, m := range maps {
		if parts[i] = m.ranges; m.err == nil {
			continue
		}
		parts[i], missing = readplan.Unknown(), missing+1
		waits := missing > int(g.M) && !readplan.Lost(loc)
		if !again && !skipped[i] || waits || status.CodeOf(m.err) == status.LockedOut {
			return m
		}
	}
	return chunkMap{ranges: readplan.Filled(loc, overlay.ranges, parts), err: ctx.Err()}
}

// clip takes away what of the ranges lies outside of off..end.
func clip(ranges []wire.Range, off, end uint32) []wire.Range {
	for i, g := range ranges {
		from, to := max(g.Off, off), min(g.Off+g.Len, end)
		ranges[i] = wire.Range{Off: from, Len: to - min(from, to)}
	}
	return slices.DeleteFunc(ranges, func(g wire.Range) bool { return g.Len == 0 })
}
