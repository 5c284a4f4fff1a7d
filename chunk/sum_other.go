//go:build !amd64

package chunk

// sumBlock is Sum of a whole piece.
func sumBlock(b *[Block]byte) uint32 { return SumUpdate(0, b[:]) }
