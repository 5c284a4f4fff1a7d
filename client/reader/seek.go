package reader

import (
	"context"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/servers"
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
// longer count, in ascending order and in pieces. p is only good during the call.
func (r *Reader) CutOff(ctx context.Context, f File, index, end uint32, each func(off uint32, p []byte) error) error {
	ranges, loc, err := r.ranges(ctx, f, index)
	if err != nil {
		return err
	}
	for _, g := range clip(ranges, loc.Valid, end) {
		for off := g.Off; off < g.Off+g.Len; off += blockSize {
			reply, err := r.readAny(ctx, loc, nil, off, min(blockSize, g.Off+g.Len-off))
			if err != nil {
				return err
			}
			err = each(off, reply.Data)
			reply.Free()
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
	for next := (retry{}); ; {
		if next.wait > 0 && !r.sleep(ctx, next.wait) {
			return nil, wire.ChunkLoc{}, caller.Error(ctx)
		}
		caller.Waits(ctx)
		loc, ok, err := f.Locate(ctx, index)
		if err != nil || !ok {
			return nil, loc, err
		}
		for _, at := range loc.Replicas {
			conn, e := r.cfg.Servers.Get(at).Dial(ctx, servers.Read)
			if e != nil {
				err = e
				continue
			}
			var reply wire.MapReply
			req := &wire.Map{Chunk: loc.Chunk, Min: loc.Min, Version: loc.Version, Token: loc.Token}
			if err = conn.Call(ctx, req, nil, &reply); err == nil {
				return reply.Ranges, loc, nil
			}
		}
		if ctx.Err() != nil {
			return nil, loc, caller.Error(ctx)
		}
		if r.lockedOut(&loc, err) {
			return nil, loc, err
		}
		next.after(err)
		f.Misplaced(loc)
		if r.now()-began > r.patience() || r.ctx.Err() != nil {
			return nil, loc, status.Errorf(status.IO, "inode %d chunk %v: %v", f.Ino(), loc.Chunk, err)
		}
	}
}

// clip takes away what of the ranges lies outside of off..end.
func clip(ranges []wire.Range, off, end uint32) []wire.Range {
	for i, g := range ranges {
		from, to := max(g.Off, off), min(g.Off+g.Len, end)
		ranges[i] = wire.Range{Off: from, Len: to - min(from, to)}
	}
	return slices.DeleteFunc(ranges, func(g wire.Range) bool { return g.Len == 0 })
}
