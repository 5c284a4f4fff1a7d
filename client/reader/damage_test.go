package reader

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/wire"
)

// view reads n bytes as a large READ does. It ends long before a reader would give up a chunkserver.
func (r *Reader) view(f File, off int64, n int) ([]byte, error) {
	ctx, cancel := context.WithTimeout(bg, latency.Bound(15*time.Second))
	defer cancel()
	p := make([]byte, n)
	f.Lock()
	rd := r.Plan(f, new(Stream), p, off)
	f.Unlock()
	v, err := rd.View(ctx)
	if !v.Empty() {
		p = slices.Concat(v.Parts...)
		v.Release()
	}
	return p, err
}

// TestUnitsOfALostStripe: a read does not wait for the lost parts of its block of the cache, nor for long if it reaches
// into them.
func TestUnitsOfALostStripe(t *testing.T) {
	c := newCodedFile(t, fourTwo, 2*blockSize)
	c.lose(1, 2, 5)
	c.check(t, blockSize, unit) // while their chunkservers may come back
	c.loc.Gone = true
	p, err := c.r.view(c.testFile, 0, unit)
	if same(t, p, c.data[:unit]); err != nil {
		t.Error(err)
	}
	if _, err := c.r.view(c.testFile, 0, 2*unit); status.CodeOf(err) != status.IO {
		t.Errorf("a read that reaches into a lost part: %v", err)
	}
	eventually(t, "no block is left", func() bool { return c.r.cache.size() == 0 })
}

// TestLostChunk: reads and maps fail without a pause, but not on a location from the cache, nor while a disk is away.
func TestLostChunk(t *testing.T) {
	data := random(blockSize)
	r, f := newTestReader(t, func(cfg *Config) { cfg.NoShort, cfg.Timeout = true, 0 }, startServer(t, data))
	whole, gone := f.loc, f.loc
	gone.Replicas, gone.Gone = nil, true
	lost := gone
	lost.Lost = true
	for name, try := range map[string]func() error{
		"read": func() error {
			p, err := r.fetch(bg, f, route{}, 0, 0, 1)
			p.free()
			return err
		},
		"map": func() error {
			_, err := r.Filled(bg, f, 0)
			return err
		},
	} {
		for _, c := range []struct {
			answers []wire.ChunkLoc
			want    status.Code
		}{
			{[]wire.ChunkLoc{lost, lost}, status.IO},
			{[]wire.ChunkLoc{gone, gone, lost}, status.IO},
			{[]wire.ChunkLoc{lost, whole}, status.OK},
			{[]wire.ChunkLoc{gone, gone, gone, whole}, status.OK},
		} {
			asked := 0
			f.next = func() wire.ChunkLoc {
				asked++
				return c.answers[min(asked, len(c.answers))-1]
			}
			if err := try(); status.CodeOf(err) != c.want || asked != len(c.answers) {
				t.Errorf("%s: %v after %d locations, want %v after %d", name, err, asked, c.want, len(c.answers))
			}
		}
	}
}

// TestCopiesWithBadBlocks: only a block that all copies lack is lost.
func TestCopiesWithBadBlocks(t *testing.T) {
	t.Parallel()
	const lost = blockSize + 9*chunk.Block
	data := random(2 * blockSize)
	a, b, stale := startServer(t, data), startServer(t, data), startServer(t, data)
	a.spoil(0, 2*chunk.Block, lost)
	b.spoil(chunk.Block, blockSize/2, lost)
	stale.refuses.Store(uint32(status.StaleVersion))
	r, f := newTestReader(t, func(cfg *Config) { cfg.NoShort = true }, a, b, stale)
	same(t, r.read(t, f, 0, lost), data[:lost])
	same(t, r.read(t, f, lost+chunk.Block, blockSize/2), data[lost+chunk.Block:][:blockSize/2])
	if _, err := r.view(f, lost, 1); status.CodeOf(err) != status.IO {
		t.Errorf("the lost block: %v", err)
	}
}

func TestOverlaysWithBadBlocks(t *testing.T) {
	c := newCodedFile(t, fourTwo, blockSize)
	c.overwrite(wire.Range{Off: 10, Len: 3 * unit})
	other := startServer(t, c.overlay.data)
	other.fill(c.overlay.filled...)
	c.overlay.spoil(chunk.Block)
	other.spoil(unit)
	c.loc.Replicas = append(c.loc.Replicas, wire.Replica{Server: 99, Addr: other.srv.Addr().String()})
	c.check(t, 0, blockSize)
}

func TestMismatchIsReported(t *testing.T) {
	c := newCodedFile(t, fourTwo, blockSize)
	reports := 0
	c.r.cfg.Mismatch = func(File, uint32) { reports++ }
	c.parts[4].flip(0)
	c.lose(0)
	c.check(t, 0, 100)
	if c.check(t, 0, 100); reports != 1 {
		t.Errorf("%d reports", reports)
	}
}
