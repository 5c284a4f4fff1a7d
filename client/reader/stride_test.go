package reader

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// pagesOf is what the kernel asks for when a program reads n bytes at off.
func pagesOf(off, n int64) (int64, int64) {
	from := off &^ (pageSize - 1)
	return from, (off+n+pageSize-1)&^(pageSize-1) - from
}

// Each record lies in what was read ahead for it, which is little more.
func TestStrideIsForeseen(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		size := 8192 + random.Int64N(recordMost-4*pageSize)
		distance, first := size*(6+random.Int64N(1000))+random.Int64N(2)*random.Int64N(size), random.Int64N(1<<40)
		var s stride
		var ahead []record
		for i := range int64(200) {
			off, n := pagesOf(first+i*distance, size)
			if i > strideFrom+1 {
				k := ahead[0]
				if ahead = ahead[1:]; k.from > off || k.from <= off-slicePages*pageSize || k.to < off+n || k.to-k.from > n+4*pageSize {
					t.Fatalf("records of %d bytes every %d: number %d is %d+%d, read ahead was %+v", size, distance, i, off, n, k)
				}
			}
			ahead = append(slices.DeleteFunc(ahead, func(k record) bool { return k.from <= off }), s.see(off, n, 16<<20)...)
		}
	}
}

func TestNoStrideInOtherReads(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var scattered, sequential stride
	for i := range int64(10_000) {
		if scattered.see(random.Int64N(1<<30), pageSize, 16<<20) != nil || sequential.see(i*pageSize, pageSize, 16<<20) != nil {
			t.Fatalf("read %d is taken for part of a stride", i)
		}
	}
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
	if hits := r.met.cacheHits.Get(); hits < records-2*lateFrom {
		t.Errorf("%d of %d reads were foreseen", hits, records)
	}
	eventually(t, "the file is unpinned", func() bool { return f.pins.Load() == 0 })
	if r.cache.slices == 0 || r.cache.slices > 2*strideMost {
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
