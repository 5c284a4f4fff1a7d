package reader

import "testing"

func TestReadAheadSequence(t *testing.T) {
	var r Stream
	const size, most = 64 << 20, 16 << 20
	var upto int64
	for off := int64(0); off < 32<<20; off += 128 << 10 {
		blocks, from, to := r.see(off, 128<<10, size, most)
		if off > 0 && !blocks {
			t.Fatalf("a stream at %d is not noticed", off)
		}
		if to > from {
			if from < upto {
				t.Fatalf("%d..%d is asked for twice", from, upto)
			}
			upto = to
		}
	}
	if upto < 32<<20 || upto > 32<<20+most {
		t.Fatalf("read ahead up to %d", upto)
	}
	var rnd Stream
	for _, off := range []int64{50 << 20, 3 << 20, 20 << 20, 40 << 20, 10 << 20} {
		if blocks, from, to := rnd.see(off, 4096, size, most); blocks || to > from {
			t.Fatalf("a random read at %d is taken for a stream", off)
		}
	}
}

func TestStripesOnHardDisksAreReadInSpans(t *testing.T) {
	var s Stream
	s.hdd.Store(true)
	s.width.Store(4)
	for off := int64(0); off < 32<<20; off += blockSize {
		if _, _, to := s.see(off, blockSize, 64<<20, 24<<20); to%(spanBlocks*blockSize) != 0 || to > off+25<<20 {
			t.Fatalf("a read at %d reads ahead up to %d", off, to)
		}
	}
	if s.upto <= 32<<20 {
		t.Errorf("read ahead up to %d", s.upto)
	}
}

func TestStridedReaderFetchesOnlyItsShare(t *testing.T) {
	for _, n := range []int64{47008, 1 << 20} {
		for _, hosts := range []int64{1, 2, 4, 5} {
			var s Stream
			for i := range int64(100) {
				blocks, from, to := s.see((i*hosts+hosts-1)*n, n, 1<<40, 16<<20)
				if i > lateFrom && (blocks != (hosts <= 2) || to > from && !blocks) {
					t.Fatalf("read %d of %d bytes by one of %d hosts: whole blocks: %v, ahead: %d", i, n, hosts, blocks, to-from)
				}
			}
		}
	}
}
