package reader

import (
	"math/rand/v2"
	"testing"
)

const faultBytes = 256 << 10

func TestScatteredReadsFetchWhatTheyUse(t *testing.T) {
	for name, c := range map[string]struct {
		places         []int // in units of 2 MiB
		faults         []int // at each place, in units of faultBytes
		sent, foreseen int   // percent of what was read: at most, at least
	}{
		"records": {[]int{20, 3, 28, 9, 15, 24, 6}, []int{0}, 100, 0},
		"split":   {[]int{20, 3, 28, 9, 15, 24, 6}, []int{0, 1, 2}, 100, 0},
		"a share": {[]int{1, 3, 5, 7, 9, 11, 13, 15, 17, 19, 21, 23, 25, 27, 29, 31}, []int{0, 1, 2, 3}, 140, 90},
		"tensors": {rand.New(rand.NewPCG(1, 2)).Perm(32), []int{0, 7, 1, 2, 3, 4, 5, 6}, 105, 95},
	} {
		r, f, at := hardDisks(t)
		s, p, reads := new(Stream), make([]byte, faultBytes), len(c.places)*len(c.faults)
		for _, place := range c.places {
			for _, fault := range c.faults {
				off := place<<21 + fault*faultBytes
				r.readIn(t, f, s, p, off)
				same(t, p, at[0].data[off:][:faultBytes])
			}
		}
		s.Close()
		eventually(t, "the file is unpinned", func() bool { return f.pins.Load() == 0 })
		// The servers' counts would include the hedged requests of a slow machine.
		hits := int(r.met.cacheHits.Get())
		sent := int(r.cache.size()) + (reads-hits)*faultBytes
		if 100*sent > c.sent*reads*faultBytes || 100*hits < c.foreseen*reads {
			t.Errorf("%s: %d KiB were fetched for %d; %d of %d reads were foreseen", name, sent>>10, reads*faultBytes>>10, hits, reads)
		}
	}
}

func TestInterleavedStreams(t *testing.T) {
	const streams, reads = 4, 40
	r, f, at := hardDisks(t)
	s, p := new(Stream), make([]byte, faultBytes)
	for i := range streams * reads {
		off := i%streams<<24 + i/streams*faultBytes
		r.readIn(t, f, s, p, off)
		same(t, p, at[0].data[off:][:faultBytes])
	}
	s.Close()
	eventually(t, "the file is unpinned", func() bool { return f.pins.Load() == 0 })
	if hits := r.met.cacheHits.Get(); hits < streams*(reads-8) || r.met.ahead.Get() == 0 {
		t.Errorf("%d of %d reads were foreseen", hits, streams*reads)
	}
}

// pagesOf is what the kernel asks for when a program reads n bytes at off.
func pagesOf(off, n int64) (int64, int64) {
	from := off &^ (pageSize - 1)
	return from, (off+n+pageSize-1)&^(pageSize-1) - from
}

func TestStridedReads(t *testing.T) {
	const size, distance, records = 47008, 8 * 47008, 100
	r, f, at := hardDisks(t)
	s := new(Stream)
	read := func(i int64) {
		off, n := pagesOf(i*distance, size)
		p := make([]byte, n)
		r.readIn(t, f, s, p, int(off))
		same(t, p, at[0].data[off:][:n])
	}
	for i := range int64(records) {
		read(i)
	}
	if hits := r.met.cacheHits.Get(); hits < records-16 {
		t.Errorf("%d of %d reads were foreseen", hits, records)
	}
	eventually(t, "the file is unpinned", func() bool { return f.pins.Load() == 0 })
	if r.cache.slices == 0 || r.cache.slices > 64 {
		t.Errorf("%d slices are kept", r.cache.slices)
	}

	const changed = records*distance + size - 1
	r.Drop(f, changed, changed+1)
	at[0].flip(changed) // both servers have these bytes
	read(records)
	if r.Forget(f); r.cache.slices != 0 {
		t.Errorf("%d slices outlive the capability", r.cache.slices)
	}
}

// A read of a cached block allocates only its list of wants, and the answer of File.Unwritten.
func TestDecisionsAllocateNothing(t *testing.T) {
	c, s, off := newRecorder(64*mib), new(Stream), int64(0)
	c.every(new(Stream), 0, mib, mib, 64)
	if n := testing.AllocsPerRun(100, func() {
		c.r.Plan(c.f, s, unusedBytes[:faultBytes], off)
		off += faultBytes
	}); n > 2 {
		t.Errorf("%v allocations for each read", n)
	}
}
