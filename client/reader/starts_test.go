package reader

import (
	"testing"

	"github.com/varvefs/varve/chunk"
)

// Adjacent ranges are read, the later ones first. The file does not fit into the cache, so no block stays there.
func TestRangesAreFetchedOnce(t *testing.T) {
	const length = 8 * blockSize
	r, f, at := hardDisks(t)
	r.Limit(Limits{Cache: 48 << 20, Ahead: 8 << 20, AheadHDD: 32 << 20})
	read := func(from, to int) (ahead uint64) {
		s, p, before := new(Stream), make([]byte, blockSize), r.met.ahead.Get()
		defer s.Close()
		for off := from; off < to; off += len(p) {
			r.readIn(t, f, s, p, off)
			same(t, p, at[0].data[off:][:len(p)])
		}
		return r.met.ahead.Get() - before
	}
	for from := chunk.Size - length; from >= 0; from -= length {
		read(from, from+length)
	}
	if n := r.met.requests.Get() - r.met.hedges.Get(); n > 64+8 { // each range may ask which disks have the chunk
		t.Errorf("%d requests for 64 blocks", n)
	}
	if ahead := read(0, chunk.Size); ahead < 64-4 {
		t.Errorf("a stream through all ranges has read only %d of 64 blocks ahead", ahead)
	}
}

func TestStartsAge(t *testing.T) {
	var known starts
	known.note(1, 50, 0)
	known.note(1, 80, 0)
	known.note(2, 20, startsLast/2)
	if end := known.note(1, 10, startsLast/2); end != 50 {
		t.Errorf("the range ends at %d, want 50", end)
	}
	known.note(1, 80, startsLast/2) // this stream goes on
	if end := known.note(1, 10, startsLast); end != 80 {
		t.Errorf("later the range ends at %d, want 80", end)
	}
}
