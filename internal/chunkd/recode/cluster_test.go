package recode

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// image is the bytes of a chunk, by the numbers of its blocks. A block that is absent has zeros.
type image map[uint32][]byte

func (m image) write(off uint32, p []byte) {
	for len(p) > 0 {
		b := slices.Clone(m[off/chunk.Block])
		if b == nil {
			b = make([]byte, chunk.Block)
		}
		n := copy(b[off%chunk.Block:], p)
		if m[off/chunk.Block] = b; bytes.Equal(b, zeroBlock[:]) {
			delete(m, off/chunk.Block)
		}
		off, p = off+uint32(n), p[n:]
	}
}

// read fills p, whole blocks.
func (m image) read(off uint32, p []byte) []byte {
	for at := 0; at < len(p); at += chunk.Block {
		if b := m[(off+uint32(at))/chunk.Block]; b != nil {
			copy(p[at:], b)
		} else {
			clear(p[at:][:chunk.Block])
		}
	}
	return p
}

// erase makes zeros of the bytes off..end.
func (m image) erase(off, end uint32) {
	for _, i := range m.blocks() {
		if from, to := max(off, i*chunk.Block), min(end, (i+1)*chunk.Block); from < to {
			m.write(from, zeroBlock[:to-from])
		}
	}
}

func (m image) blocks() []uint32 { return slices.Sorted(maps.Keys(m)) }

func (m image) length() uint32 {
	if len(m) == 0 {
		return 0
	}
	last := slices.Max(m.blocks())
	return last*chunk.Block + uint32(len(bytes.TrimRight(m[last], "\x00")))
}

func (m image) ranges() (list []wire.Range) {
	for _, i := range m.blocks() {
		list = append(list, wire.Range{Off: i * chunk.Block, Len: chunk.Block})
	}
	return joined(list)
}

// joined sorts ranges, and joins those that touch.
func joined(list []wire.Range) (all []wire.Range) {
	slices.SortFunc(list, func(a, b wire.Range) int { return int(a.Off) - int(b.Off) })
	for _, g := range list {
		if n := len(all) - 1; n >= 0 && all[n].Off+all[n].Len >= g.Off {
			all[n].Len = max(all[n].Len, g.Off+g.Len-all[n].Off)
		} else {
			all = append(all, g)
		}
	}
	return all
}

// coded returns the parts of m as the FORMAT.md of package stripe describes them.
func (m image) coded(g stripe.Geometry) []image {
	parts, table, shards := make([]image, g.Parts()), g.NewSums(0, g.PartSize()), make([][]byte, g.Parts())
	for i := range parts {
		parts[i], shards[i] = image{}, make([]byte, chunk.Block)
	}
	places := map[uint32]bool{}
	for i, b := range m {
		part, at := g.Locate(i * chunk.Block)
		parts[part][at/chunk.Block], places[at] = b, true
		table.Set(i*chunk.Block, chunk.Sum(b))
	}
	for at := range places {
		for i := range g.K {
			parts[i].read(at, shards[i])
		}
		g.Encode(shards)
		for i := int(g.K); i < len(parts); i++ {
			parts[i].write(at, shards[i])
		}
	}
	for _, parity := range parts[g.K:] {
		parity.write(g.PartSize(), table.Bytes)
	}
	return parts
}

// place names a replica.
type place struct {
	server chunk.Server
	id     chunk.ID
}

type stored struct {
	bytes  image
	filled []wire.Range // nil: the blocks that are not zeros
}

// call is a request to the cluster.
type call struct {
	what string // map, read, open, write or commit
	place
	wire.Range
}

// Faults of reads that are not errors.
var (
	errGarble = fmt.Errorf("a byte changes on the way")
	errShort  = fmt.Errorf("the last block is left out")
)

// cluster is a Cluster in memory. It checks the rules for targets and buffers.
type cluster struct {
	t      testing.TB
	chunks map[place]stored
	fault  func(call) error // may be nil
	last   chunk.ID

	calls      []call
	open       int
	held, peak int64
}

const testEpoch = 7

func newCluster(t testing.TB) *cluster { return &cluster{t: t, chunks: map[place]stored{}} }

// newPart returns a new number on so many servers, which have nothing else.
func (c *cluster) newPart(replicas int) wire.Part {
	c.last++
	p := wire.Part{Chunk: c.last, Disks: []uint64{uint64(c.last)}, Strict: c.last%2 == 0}
	for i := range replicas {
		p.Replicas = append(p.Replicas, wire.Replica{Server: chunk.Server(c.last)*10 + chunk.Server(i)})
	}
	return p
}

func (c *cluster) put(p wire.Part, s stored) {
	for _, r := range p.Replicas {
		c.chunks[place{r.Server, p.Chunk}] = s
	}
}

func (c *cluster) ask(k call) error {
	c.calls = append(c.calls, k)
	if c.fault == nil {
		return nil
	}
	return c.fault(k)
}

func (c *cluster) find(at place) (stored, error) {
	if s, ok := c.chunks[at]; ok {
		return s, nil
	}
	return stored{}, status.NoChunk
}

func (c *cluster) Map(from wire.Replica, m *wire.Map) ([]wire.Range, error) {
	at := place{from.Server, m.Chunk}
	if err := c.ask(call{what: "map", place: at}); err != nil {
		return nil, err
	}
	s, err := c.find(at)
	if s.filled == nil {
		return s.bytes.ranges(), err
	}
	return s.filled, err
}

func (c *cluster) Read(from wire.Replica, m *wire.Read, p []byte) (int, []uint32, error) {
	if !m.Background || m.Len == 0 || m.Len > wire.MaxData || int(m.Len) != len(p) || m.Off+m.Len > chunk.Size {
		c.t.Fatalf("read %+v into %d bytes", m, len(p))
	}
	at := place{from.Server, m.Chunk}
	fault := c.ask(call{"read", at, wire.Range{Off: m.Off, Len: m.Len}})
	s, err := c.find(at)
	sums := chunk.AppendSums(nil, m.Off, s.bytes.read(m.Off, p))
	switch fault {
	case nil:
	case errShort:
		return len(p) - chunk.Block, sums, err
	case errGarble:
		p[len(p)/2]++
	default:
		p[0]++
		return 0, nil, fault
	}
	return len(p), sums, err
}

func (c *cluster) Open(to wire.Replica, part *wire.Part) (Target, error) {
	at := place{to.Server, part.Chunk}
	if err := c.ask(call{what: "open", place: at}); err != nil {
		return nil, err
	}
	c.open++
	return &target{c: c, at: at, part: part}, nil
}

func (c *cluster) Each(n int, do func(int)) {
	for i := range n {
		do(i)
	}
}

// Alloc marks each block, so that one which is used without being filled shows.
func (c *cluster) Alloc(n int) []byte {
	c.held += int64(n)
	c.peak = max(c.peak, c.held)
	p := buffer.Get(n)
	for i := chunk.Block - 1; i < n; i += chunk.Block {
		p[i] = 0xa5
	}
	return p
}

func (c *cluster) Free(p []byte) {
	c.held -= int64(len(p))
	buffer.Put(p)
}

// count returns the number of calls of a kind, and their bytes.
func (c *cluster) count(what string) (calls int, size uint64) {
	for _, k := range c.calls {
		if k.what == what {
			calls, size = calls+1, size+uint64(k.Len)
		}
	}
	return calls, size
}

type target struct {
	c     *cluster
	at    place
	part  *wire.Part
	bytes image // nil before the first write
	end   uint32
}

func (t *target) Write(m *wire.Write, data []byte) error {
	first := t.bytes == nil
	switch {
	case m.Chunk != t.at.id || m.Min != wire.PartVersion || m.Version != wire.PartVersion || m.Epoch != testEpoch,
		m.Create != first,
		first && (!slices.Equal(m.Disks, t.part.Disks) || m.Strict != t.part.Strict),
		m.What != wire.WriteData && (m.What != wire.WriteTrim || !first),
		m.Off < t.end || int(m.Len) != len(data) || m.Len > wire.MaxData,
		chunk.Verify(m.Sums, m.Off, data) >= 0:
		t.c.t.Fatalf("write %+v of %d bytes after %d", m, len(data), t.end)
	}
	if err := t.c.ask(call{"write", t.at, wire.Range{Off: m.Off, Len: m.Len}}); err != nil {
		return err
	}
	if t.end = m.Off + m.Len; first {
		t.bytes = image{}
	}
	before := len(t.bytes)
	if t.bytes.write(m.Off, data); len(t.bytes)-before != len(m.Sums) {
		t.c.t.Fatalf("a block of zeros is among %d bytes at %d", m.Len, m.Off)
	}
	return nil
}

func (t *target) Commit() error {
	if t.bytes == nil {
		t.c.t.Fatalf("chunk %v is committed without a write", t.at.id)
	}
	err := t.c.ask(call{what: "commit", place: t.at})
	if err == nil {
		t.c.chunks[t.at] = stored{bytes: t.bytes}
	}
	return err
}

func (t *target) Close() { t.c.open-- }
