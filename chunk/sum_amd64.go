package chunk

import (
	"math/bits"

	"golang.org/x/sys/cpu"
)

// Package hash/crc32 computes CRC32C with the instruction of that name, eight bytes at a time. Carry-less multiplication
// takes 64 at a time: it folds a Block into 64 bytes that leave the same remainder, and the instruction does those.

var folds = cpu.X86.HasAVX512F && cpu.X86.HasAVX512VPCLMULQDQ && cpu.X86.HasSSE42

// foldBy has the factors that move the two halves of 16 bytes on by 256 bytes, and by 64.
var foldBy = [4]uint64{factor(8*256 + 32), factor(8*256 - 32), factor(8*64 + 32), factor(8*64 - 32)}

// factor is x^n modulo the Castagnoli polynomial, with its bits in the order of the data.
func factor(n int) uint64 {
	const polynomial = 0x1edc6f41
	r := uint32(1)
	for range n {
		r = r<<1 ^ r>>31*polynomial
	}
	return uint64(bits.Reverse32(r)) << 1
}

//go:noescape
func foldBlock(b *[Block]byte, by *[4]uint64) uint32

// sumBlock is Sum of a whole piece.
func sumBlock(b *[Block]byte) uint32 {
	if folds {
		return foldBlock(b, &foldBy)
	}
	return SumUpdate(0, b[:])
}

// sumThree keeps the instruction busy, which takes three cycles and can begin in each. Package hash/crc32 cuts one
// buffer in three for that, has to join the sums, and fetches nothing ahead.
//
//go:noescape
func sumThree(p *[3 * Block]byte) (a, b, c uint32)

// sumBlocks is Sum of three whole pieces.
func sumBlocks(p *[3 * Block]byte) (a, b, c uint32) {
	if !folds && cpu.X86.HasSSE42 {
		return sumThree(p)
	}
	return sumEach(p)
}
