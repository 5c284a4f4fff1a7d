package reader

import (
	"bytes"
	"slices"
	"testing"

	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/link"
)

// TestView: reads across blocks and behind the valid bytes are right, and a view outlives the capability. Of a file that is larger
// than the cache nothing stays behind the stream.
func TestView(t *testing.T) {
	data := random(12 * blockSize)
	r, f := newTestReader(t, func(cfg *Config) { cfg.NoShort = true }, startServer(t, data))
	r.Limit(Limits{Cache: 11 * blockSize, Ahead: 2 * blockSize})
	f.loc.Valid = 10*blockSize + 5
	want := slices.Concat(data[:f.loc.Valid], make([]byte, len(data)-int(f.loc.Valid)))
	for _, forget := range []bool{false, true} {
		s := new(Stream)
		for off := 0; off < len(data); off += 3 * blockSize / 4 {
			f.Lock()
			rd := r.Plan(f, s, make([]byte, 3*blockSize/4), int64(off))
			f.Unlock()
			v, err := rd.View(bg)
			if err != nil || v.Empty() {
				t.Fatalf("no view at %d: %v", off, err)
			}
			if forget && off == 3*blockSize {
				r.Forget(f)
			}
			same(t, slices.Concat(v.Parts...), want[off:][:3*blockSize/4])
			v.Release()
		}
		eventually(t, "the cache is empty", func() bool { return forget || r.cache.size() == 0 })
	}
}

// TestCodedView: a view of a coded chunk is the answers of its parts, and right also where the valid bytes end.
func TestCodedView(t *testing.T) {
	const step = 3*blockSize/4 + 100
	for _, g := range []stripe.Geometry{fourTwo, {K: 3, M: 2}} {
		c := newCodedFile(t, g, 12*blockSize)
		c.r.Limit(Limits{Cache: 11 * blockSize, Ahead: 8 * blockSize})
		c.loc.Valid = 10*blockSize + 5
		clear(c.data[c.loc.Valid:])
		s, most := new(Stream), 0
		for off := 0; off < len(c.data); off += step {
			p := bytes.Repeat([]byte{0xee}, min(step, len(c.data)-off))
			c.Lock()
			rd := c.r.Plan(c.testFile, s, p, int64(off))
			c.Unlock()
			v, err := rd.View(bg)
			if err != nil {
				t.Fatal(err)
			}
			if most = max(most, len(v.Parts)); !v.Empty() {
				p = slices.Concat(v.Parts...)
			}
			same(t, p, c.data[off:][:min(step, len(c.data)-off)])
			v.Release()
		}
		if most < step/unit && !c.hedged() {
			t.Errorf("%v: no view has more than %d parts", g, most)
		}
		c.r.Forget(c.testFile)
		eventually(t, "the cache is empty", func() bool { return c.r.cache.size() == 0 })
	}
}

// TestSharedRepliesCount: blocks that share replies count against the limit until the last of them goes.
func TestSharedRepliesCount(t *testing.T) {
	c, f, reply := newCache(blockSize), new(testFile), &link.Reply{Data: make([]byte, 1)}
	c.resize(2*blockSize, 0)
	shared := &sharedReplies{replies: []*link.Reply{reply}, blocks: 2}
	for index := range uint64(2) {
		b, _ := c.get(f, index, blockSize)
		b.piece.shared = shared
		c.put(b)
	}
	if c.drop(f, 0, 1); c.size() != 2*blockSize || reply.Data == nil {
		t.Errorf("%d bytes count while one block is left", c.size())
	}
	if _, made := c.get(f, 2, blockSize); !made || c.size() != blockSize || reply.Data != nil {
		t.Errorf("%d bytes count when both have made room for another", c.size())
	}
}
