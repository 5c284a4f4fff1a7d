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

func TestRangesInOrderAreAStream(t *testing.T) {
	var s scatter
	var file Stream
	for place := range int64(20) {
		for _, fault := range []int64{0, 7, 1, 2, 3, 4, 5, 6} {
			if file.pick(place<<21+fault*faultBytes, faultBytes) == &file && place > resumedAfter {
				t.Fatalf("a read of range %d is parted from its stream", place)
			}
			if s.see(place<<21+fault*faultBytes, faultBytes) || s.expected(runLong) {
				t.Fatalf("range %d holds the stream's read-ahead back", place)
			}
		}
	}
}

func TestScatterBoundsItsWaste(t *testing.T) {
	const size, spare = 4 << 30, 64 << 20
	var s scatter
	var read, fetched int64
	for _, place := range rand.New(rand.NewPCG(1, 2)).Perm(size / runShort) {
		for off := int64(0); off < blockSize; off += faultBytes {
			if read += faultBytes; s.see(int64(place)*runShort+off, faultBytes) {
				fetched += int64(len(s.plan(size, runLong, spare))) * blockSize
			}
		}
		if fetched > read+spare || fetched > read && read < size/denseShare {
			t.Fatalf("%d MiB were fetched for %d", fetched>>20, read>>20)
		}
	}
	if fetched <= read {
		t.Error("nothing was fetched but the ranges")
	}
	for i := range int64(probesMost + 2) {
		s.see(i<<28, faultBytes)
	}
	if s.expected(runLong) {
		t.Error("small records do not end the pattern")
	}
}
