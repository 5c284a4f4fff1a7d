package verify

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/wire"
)

const (
	// grain is the size by which holes are compared: stores and conversions move their borders within it.
	grain     = 64 << 10
	readSize  = 2 * grain
	longRun   = 2 << 20
	skipEvery = 64 // chunks; then the masters are asked for the next one that exists
	// maxTimeouts ends a comparison for which no chunkserver answers.
	maxTimeouts = 64
)

var buffers = sync.Pool{New: func() any { return new(pair[[readSize]byte]) }}

// sampled reports whether a chunk is read.
func (c *comparison) sampled(e *entry, index uint64) bool {
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], c.Seed)
	binary.LittleEndian.PutUint64(seed[8:], uint64(e.attrs[source].Ino)<<32|index)
	return rand.New(rand.NewChaCha8(seed)).Float64() < c.Sample
}

// file compares two of equal size, up to the first difference.
func (c *comparison) file(e *entry) error {
	var differs atomic.Bool
	chunks := (e.attrs[source].Size + chunk.Size - 1) / chunk.Size
	for i := uint64(0); i < chunks && c.Sample > 0 && !differs.Load() && c.ctx.Err() == nil; i++ {
		if i%skipEvery == skipEvery-1 {
			next, err := both(c, func(ctx context.Context, site int) (*wire.NextChunkReply, error) {
				var reply wire.NextChunkReply
				return &reply, client.Do(ctx, c.sites[site].Client, &wire.NextChunk{Ino: e.attrs[site].Ino, From: uint32(i)}, &reply)
			})
			if err != nil {
				return err
			}
			i = max(i, uint64(min(next[source].Index, next[target].Index)))
		}
		if index := uint32(i); i < chunks && c.sampled(e, i) {
			c.start(e.path, func() error {
				what, err := c.chunk(e, index)
				if err != nil {
					what, err = c.unreadable(err)
				}
				if what != "" && !differs.Swap(true) {
					c.differs(e.path, what)
				}
				return err
			})
		}
	}
	return nil
}

// unreadable makes a difference of an error, unless it is that of a whole site or snapshot.
func (c *comparison) unreadable(cause error) (what string, err error) {
	if c.timeouts.Load() > maxTimeouts {
		return "", fmt.Errorf("%d reads got no answer, the last %w; see 'varve status' there", maxTimeouts, cause)
	}
	if _, err := c.roots(); err != nil {
		return "", err
	}
	return "cannot be read " + cause.Error(), nil
}

// chunkMap is where a chunk has data.
type chunkMap struct {
	data  [chunk.Size / grain]bool
	coded bool // then holes may pass for zeros, and zeros for holes
}

// chunk says how a chunk differs, or "".
func (c *comparison) chunk(e *entry, index uint32) (what string, err error) {
	begin := int64(index) * chunk.Size
	size := min(chunk.Size, int64(e.attrs[source].Size)-begin)
	if size > longRun {
		c.streams <- struct{}{}
		defer func() { <-c.streams }()
	}
	files, err := both(c, func(ctx context.Context, site int) (*client.File, error) {
		return c.sites[site].Client.OpenFile(ctx, e.attrs[site].Ino, uint32(os.O_RDONLY))
	})
	for _, f := range files {
		if f != nil {
			defer f.Close()
		}
	}
	if err != nil {
		return "", err
	}
	maps, err := both(c, func(ctx context.Context, site int) (*chunkMap, error) { return mapOf(ctx, files[site], index, size) })
	if err != nil {
		return "", err
	}
	for off := int64(0); off < size; {
		if !maps[source].data[off/grain] && !maps[target].data[off/grain] {
			off += grain
			continue
		}
		if what, err := c.bytes(files, begin+off, min(readSize, size-off)); what != "" || err != nil {
			return what, err
		}
		off += readSize
	}
	return holes(maps, begin), nil
}

func mapOf(ctx context.Context, f *client.File, index uint32, size int64) (*chunkMap, error) {
	ranges, coded, err := client.DataRanges(ctx, f, index)
	m := &chunkMap{coded: coded}
	for _, r := range ranges {
		for off := int64(r.Off); off < min(int64(r.Off)+int64(r.Len), size); off += grain - off%grain {
			m.data[off/grain] = true
		}
	}
	return m, err
}

func holes(maps pair[*chunkMap], begin int64) string {
	if maps[source].coded || maps[target].coded {
		return ""
	}
	for site, m := range maps {
		for i, data := range &m.data {
			if !data && maps[1-site].data[i] {
				return fmt.Sprintf("has a hole at byte %d only at the %s", begin+int64(i)*grain, siteNames[site])
			}
		}
	}
	return ""
}

func (c *comparison) bytes(files pair[*client.File], off, size int64) (what string, err error) {
	c.pace(size)
	buffer := buffers.Get().(*pair[[readSize]byte])
	read, err := both(c, func(ctx context.Context, site int) ([]byte, error) {
		p := buffer[site][:size]
		n, err := files[site].ReadAt(ctx, p, off)
		if err == nil && n < len(p) {
			err = io.ErrUnexpectedEOF
		}
		return p, err
	})
	if err != nil {
		return "", err
	}
	defer buffers.Put(buffer)
	if c.count(0, uint64(size)); bytes.Equal(read[source], read[target]) {
		return "", c.ctx.Err()
	}
	i := int64(0)
	for read[source][i] == read[target][i] {
		i++
	}
	return fmt.Sprintf("byte %d differs", off+i), nil
}
