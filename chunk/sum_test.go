package chunk

import (
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestSumOfBlock: a whole piece has the CRC32C of the standard library, wherever it lies in memory and whichever bit is set.
func TestSumOfBlock(t *testing.T) {
	check := func(b []byte) {
		t.Helper()
		if got, want := Sum(b), crc32.Checksum(b, castagnoli); got != want {
			t.Fatalf("%08x, want %08x", got, want)
		}
	}
	b := make([]byte, 2*Block)
	for bit := range 8 * Block {
		b[bit/8] = 1 << (bit % 8)
		check(b[:Block])
		b[bit/8] = 0
	}
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	for at := range Block + 1 {
		check(b[at:][:Block])
	}
}

// BenchmarkSum has pieces in the processor's cache, and in memory.
func BenchmarkSum(b *testing.B) {
	for where, size := range map[string]int{"cache": 256 << 10, "memory": 256 << 20} {
		data := make([]byte, size)
		for i := 0; i < size; i += Block {
			data[i] = 1
		}
		const step = 64 * Block
		sums := make([]uint32, 0, step/Block)
		for how, sum := range map[string]func([]byte){
			"AppendSums": func(p []byte) { AppendSums(sums, 0, p) },
			"crc32": func(p []byte) {
				for piece := range slices.Chunk(p, Block) {
					SumUpdate(0, piece)
				}
			},
		} {
			b.Run(where+"/"+how, func(b *testing.B) {
				b.SetBytes(step)
				for i := 0; b.Loop(); i = (i + step) & (size - 1) {
					sum(data[i:][:step])
				}
			})
		}
	}
}

// TestSumsOfRuns: pieces that are summed together have the sums of the standard library, and Verify names the wrong one.
func TestSumsOfRuns(t *testing.T) {
	all := make([]byte, 60*Block)
	_, _ = rand.NewChaCha8([32]byte{}).Read(all)
	for _, off := range []int{0, 1, Block - 1} {
		for end := Block; end <= len(all); end += Block / 2 {
			var want []uint32
			for at := 0; at < end; at += Block {
				want = append(want, crc32.Checksum(all[max(at, off):min(at+Block, end)], castagnoli))
			}
			b := all[off:end]
			if !slices.Equal(AppendSums(nil, uint32(off), b), want) || Verify(want, uint32(off), b) >= 0 {
				t.Fatalf("wrong sums of %d..%d", off, end)
			}
			for i := range slices.Backward(want) {
				if want[i]++; Verify(want, uint32(off), b) != i {
					t.Fatalf("piece %d of %d..%d is not found wrong", i, off, end)
				}
			}
		}
	}
}
