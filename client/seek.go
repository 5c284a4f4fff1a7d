package client

import (
	"context"
	"errors"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// foundData is an answer to SeekData. It holds until the file is changed, although the chunkservers may know better
// meanwhile: a part that is away counts as full, and a conversion moves the borders of holes.
type foundData struct {
	off, mtime int64
}

// Seek finds the next data or hole from off on (SeekData, SeekHole), as
// lseek(2). status.NoDevice: off is at or behind the end, or only a hole follows.
func (f *File) Seek(ctx context.Context, off int64, whence int) (int64, error) {
	if whence != SeekData && whence != SeekHole {
		return 0, status.Invalid
	}
	n := f.n
	if err := f.enter(ctx, inode.R); err != nil {
		return 0, err
	}
	defer func() {
		n.leave(inode.R)
		n.mu.Unlock()
	}()
	size, mtime := int64(n.attr.Size), n.attr.Mtime
	if off < 0 || off >= size {
		return 0, status.NoDevice
	}
	if err := n.flush(ctx); err != nil {
		return 0, err
	}
	n.mu.Unlock()
	defer n.mu.Lock()
	if whence == SeekData {
		at, err := nextData(ctx, n, off, size)
		if err == nil {
			f.found.Store(&foundData{at, mtime})
		}
		return at, err
	}
	at, err := f.c.reader.Seek(ctx, readFile{n}, off, size, false)
	if found := f.found.Load(); err == nil && at == off && found != nil && *found == (foundData{off, mtime}) {
		at = min(off-off%chunk.Block+chunk.Block, size) // a program that copies run by run must get on
	}
	return at, err
}

// nextData is Seek for SeekData in a file of a size. It passes over the chunks that do not exist.
func nextData(ctx context.Context, n *node, off, size int64) (int64, error) {
	found := int64(-1)
	err := n.eachChunk(ctx, off, size, func(index uint32) (bool, error) {
		begin := int64(index) * chunk.Size
		at, err := n.c.reader.Seek(ctx, readFile{n}, max(off, begin), min(size, begin+chunk.Size), true)
		if errors.Is(err, status.NoDevice) {
			return true, nil
		}
		found = at
		return false, err
	})
	if err == nil && found < 0 {
		return 0, status.NoDevice
	}
	return max(found, 0), err
}

// DataRanges says what Seek would find in one chunk of a file in a snapshot, and whether that chunk is erasure-coded.
func DataRanges(ctx context.Context, f *File, index uint32) (ranges []wire.Range, coded bool, err error) {
	if err := f.enter(ctx, inode.R); err != nil {
		return nil, false, err
	}
	f.n.mu.Unlock()
	defer func() {
		f.n.mu.Lock()
		defer f.n.mu.Unlock()
		f.n.leave(inode.R)
	}()
	if ranges, err = f.c.reader.Filled(ctx, readFile{f.n}, index); err != nil {
		return nil, false, err
	}
	loc, _, err := readFile{f.n}.Locate(ctx, index)
	return ranges, loc.Stripe != nil, err
}
