package chunk

import (
	"hash/crc32"
	"math/rand/v2"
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
		for how, sum := range map[string]func([]byte) uint32{"Sum": Sum, "crc32": func(p []byte) uint32 { return SumUpdate(0, p) }} {
			b.Run(where+"/"+how, func(b *testing.B) {
				b.SetBytes(Block)
				for i := 0; b.Loop(); i = (i + Block) & (size - 1) {
					sum(data[i:][:Block])
				}
			})
		}
	}
}
