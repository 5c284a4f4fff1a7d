//go:build !amd64

package chunk

// sumBlock is Sum of a whole piece.
func sumBlock(b *[Block]byte) uint32 { return SumUpdate(0, b[:]) }

// sumBlocks is Sum of three whole pieces.
func sumBlocks(p *[3 * Block]byte) (a, b, c uint32) { return sumEach(p) }
