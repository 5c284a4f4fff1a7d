package segment

import (
	"context"
	"errors"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/internal/chunkd/ssdcache"
	"github.com/varvefs/varve/segment/internal/blobs"
	"github.com/varvefs/varve/status"
)

const tieredMemory = 2 << 20

// tiered is a hard disk with both levels of the read cache.
type tiered struct {
	*spindle
	ssd   *sim.Disk
	cache *ssdcache.Cache
	inUse context.Context
}

func newTiered(t *testing.T) *tiered {
	p := &tiered{spindle: cachedSpindle(t, newCache(tieredMemory)), ssd: sim.New(sim.Config{})}
	f, err := p.ssd.Create("cache", 32<<20)
	p.must(err)
	ctx, fail := context.WithCancelCause(t.Context())
	p.cache, p.inUse = new(ssdcache.Cache), ctx
	p.cache.Connect(ctx, fail, ssdcache.Config{File: f, Daily: 1 << 40})
	t.Cleanup(func() {
		p.cache.Disconnect()
		p.must(p.ssd.Close())
	})
	p.ahead.shared.useSSD(p.cache)
	return p
}

// get leaves the SSD the time to write.
func (p *tiered) get(id chunk.ID, off, n int) {
	p.t.Helper()
	for p.spindle.get(id, off, n); p.cache.Stats().Queued > 0; {
		runtime.Gosched()
	}
}

// warm puts the first chunk on the SSD, and returns what reads it.
func (p *tiered) warm() (read func()) {
	const size = 2 * tieredMemory
	p.streams(1, size)
	read = func() {
		p.dropCache()
		inTurns(1, size, p.get)
	}
	read()
	read()
	if n := p.ops(read); n.Reads != 0 || p.ssd.Stats().Reads == 0 {
		p.t.Fatalf("the third reading costs the hard disk %+v", n)
	}
	return read
}

func (p *tiered) samples(n, size int) (epoch func()) {
	rnd, ids := rand.New(rand.NewPCG(1, 1)), make([]chunk.ID, n)
	for i := range ids {
		ids[i] = chunk.ID(i + 1)
		p.put(ids[i], 0, size/2+rnd.IntN(size))
	}
	p.must(p.Sync(ids))
	return func() {
		for _, i := range rnd.Perm(n) {
			p.get(ids[i], 0, len(p.want[ids[i]]))
		}
	}
}

func TestThirdEpochComesFromTheSSD(t *testing.T) {
	const set = 4 * tieredMemory
	for name, prepare := range map[string]func(*tiered) (epoch func()){
		"streams": func(p *tiered) func() {
			p.streams(4, set/4)
			return func() {
				for id := range chunk.ID(4) {
					inTurns(1, set/4, func(_ chunk.ID, off, n int) { p.get(id+1, off, n) })
				}
			}
		},
		"samples": func(p *tiered) func() { return p.samples(set/50_000, 50_000) },
		"tiny":    func(p *tiered) func() { return p.samples(set/8000, 4000) },
	} {
		p := newTiered(t)
		epoch := prepare(p)
		epoch()
		epoch()
		hits := p.stat.ssdHits.Get()
		n := p.ops(epoch)
		if st := p.cache.Stats(); n.Reads != 0 || p.stat.ssdHits.Get() == hits || p.ssd.Stats().BytesRead < set/4 || st.Written > set/4*5 {
			t.Errorf("%s: the third epoch costs the hard disk %+v; the SSD has %+v, %+v", name, n, st, p.ssd.Stats())
		}
		if p.noStaleBlock(); p.ahead.shared.bytes != 0 || p.Load() != 0 {
			t.Errorf("%s: %d bytes stay in prefetches, the load is %v", name, p.ahead.shared.bytes, p.Load())
		}
	}
}

// TestHotBlocksReachTheSSD: what the memory has served twice needs no second read of the hard disk.
func TestHotBlocksReachTheSSD(t *testing.T) {
	p := newTiered(t)
	p.streams(2, spindleRun)
	read := func() { inTurns(1, spindleRun, p.get) }
	read()
	read()
	p.dropCache()
	if n := p.ops(read); n.Reads != 0 {
		t.Errorf("the hard disk does %+v", n)
	}
}

func TestScansLeaveTheSSDAlone(t *testing.T) {
	const chunks, size = 10, tieredMemory
	p, buf := newTiered(t), make([]byte, spindlePart)
	p.streams(chunks, size)
	for id := range chunk.ID(chunks) {
		inTurns(1, size, func(_ chunk.ID, off, n int) { p.get(id+1, off, n) })
	}
	for range 2 {
		inTurns(chunks, size, func(id chunk.ID, off, _ int) {
			_, err := Repair{p.Store}.Read(id, 1, 1, uint32(off), buf, nil)
			p.must(errors.Join(err, p.ReadMedium(id, 1, uint32(off), buf)))
		})
		for _, g := range p.segs {
			if g.state == segSealed {
				p.scrub.scrubSegment(g.n, func(int) bool { return true })
			}
		}
	}
	if used := p.cache.Stats().Used; used > chunks*size/100 {
		t.Errorf("a backup, and two repairs and scrubs, of %d bytes put %d on the SSD", chunks*size, used)
	}
}

func TestSSDHidesNoDamage(t *testing.T) {
	damaged := func() *tiered {
		p := newTiered(t)
		read := p.warm()
		list, _, err := p.Places(1, 1, 1, 0, blockSize, 1, nil, nil)
		p.must(err)
		p.disk.Flip(list[0].File.Name(), list[0].At+10, 1)
		read()
		return p
	}
	p := damaged()
	if p.scrub.scrubSegment(0, func(int) bool { return true }); p.stat.scrubErrors.Get() != 1 {
		t.Error("the scrubber has not read the hard disk")
	}
	if err := damaged().ReadMedium(1, 1, 0, make([]byte, spindlePart)); !errors.Is(err, status.Corrupt) {
		t.Errorf("the medium reads with %v", err)
	}
}

func TestFlippedBitOnTheSSD(t *testing.T) {
	p := newTiered(t)
	read := p.warm()
	p.ssd.Flip("cache", 100_000, 1)
	if n := p.ops(read); n.Reads != 1 || p.cache.Stats().Damaged != 1 || p.stat.corrupt.Get() != 0 || len(p.Events()) != 0 {
		t.Errorf("the hard disk does %+v, the SSD has %+v, and there are %d events", n, p.cache.Stats(), len(p.Events()))
	}
	read()
	if n := p.ops(read); n.Reads != 0 || context.Cause(p.inUse) != nil {
		t.Errorf("the block is not replaced: %+v, %v", n, context.Cause(p.inUse))
	}
}

// TestWrongBlockOnTheSSD: a bit has flipped in memory, before the SSD's checksum was made.
func TestWrongBlockOnTheSSD(t *testing.T) {
	p := newTiered(t)
	p.streams(1, spindleRun)
	c := &p.ahead.shared
	for range 2 {
		for _, g := range p.segs {
			c.ssd.Offer(object(c.key(g)), 0, make([]byte, g.end))
		}
	}
	for range 3 {
		p.dropCache()
		p.get(1, 2*spindlePart, blockSize)
	}
	if p.stat.again.Get() != 1 || len(p.Events()) != 0 {
		t.Errorf("%d repeated reads, %d events", p.stat.again.Get(), len(p.Events()))
	}
}

func TestReadsOutliveTheSSD(t *testing.T) {
	for _, effect := range []sim.Effect{sim.Fail, sim.Stall} {
		p := newTiered(t)
		read := p.warm()
		rule := p.ssd.Inject(sim.Fault{Effect: effect})
		n := p.ops(read)
		if rule.Hits() != 1 || n.Reads > 16 || len(p.Events()) != 0 || p.Load() != 0 {
			t.Errorf("%v: the SSD is asked %d times, the hard disk does %+v, the load is %v", effect, rule.Hits(), n, p.Load())
		}
		rule.Lift()
	}
}

func TestMapsComeFromTheSSD(t *testing.T) {
	const small, large = 2000, 2
	p := newTiered(t)
	var ids []chunk.ID
	for id := chunk.ID(1); id <= large+small; id++ {
		if ids = append(ids, id); id > large {
			for i := range 8 {
				p.put(id, 2*i*blockSize, 1)
			}
			continue
		}
		for i := range 2000 {
			p.put(id, 2*i*blockSize, 1)
		}
	}
	p.must(errors.Join(p.Sync(ids), p.checkpoints.take(false)))
	p.SetIndexCache(1)
	epoch := func() {
		for _, id := range ids {
			_, err := p.Map(id)
			p.must(err)
		}
	}
	first := p.ops(epoch)
	epoch()
	if n := p.ops(epoch); first.Reads < 5 || n.Reads != 0 {
		t.Errorf("the maps cost the hard disk %+v at first, and %+v in the third epoch", first, n)
	}
	place := p.index.find(1).place
	p.disk.Poke(blobs.Name(place.File), int64(place.Off), []byte("???"))
	epoch()
	if n := p.stat.indexErrors.Get(); n != 0 {
		t.Errorf("%d maps were read from the hard disk", n)
	}
	if p.scrub.scrubSegment(0, func(int) bool { return true }); p.stat.indexErrors.Get() != 1 {
		t.Error("the scrubber has not read the map from the hard disk")
	}
}
