// Package zip compresses extents and frames with zstd, where that pays. Chunkservers, receivers and streams call it, from
// any goroutine. It owns pools of encoders, decoders and buffers.
package zip

import (
	"runtime"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/status"
)

const (
	window   = 1 << 20
	maxPlain = 4 << 20
	sample   = 8 << 10 // bytes from the middle of a long input that are compressed first, as a test
	shortest = 256
	maxCores = 16
)

var encoder = sync.OnceValue(func() *zstd.Encoder {
	return must(zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(window),
		zstd.WithEncoderCRC(false), zstd.WithEncoderConcurrency(min(runtime.GOMAXPROCS(0), maxCores))))
})

var decoder = sync.OnceValue(func() *zstd.Decoder {
	return must(zstd.NewReader(nil, zstd.WithDecodeAllCapLimit(true), zstd.WithDecoderMaxMemory(maxPlain),
		zstd.WithDecoderConcurrency(min(runtime.GOMAXPROCS(0), maxCores))))
})

func must[T any](v T, err error) T {
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return v
}

// Compress returns plain compressed, or nil if that saves less than an eighth.
func Compress(plain []byte) []byte {
	n := len(plain)
	if n < shortest || n >= 8*sample && Compress(plain[n/2:][:sample]) == nil {
		return nil
	}
	if packed := encoder().EncodeAll(plain, make([]byte, 0, n/2)); len(packed) <= n-n/8 {
		return packed
	}
	return nil
}

// Expand decompresses packed, which must fill plain exactly. It allocates no more memory for input that claims to be
// longer.
func Expand(packed, plain []byte) error {
	got, err := decoder().DecodeAll(packed, plain[:0:len(plain)])
	if err != nil || len(got) != len(plain) {
		return status.Errorf(status.BadMessage, "compressed data is damaged")
	}
	copy(plain, got)
	return nil
}

// Pack returns an extent with the bytes plain, compressed if that pays, and without ID and Off. The extent may alias
// plain.
func Pack(plain []byte) delta.Extent {
	e := delta.Extent{Len: uint32(len(plain)), Encoding: delta.Zstd, Sum: chunk.Sum(plain), Bytes: Compress(plain)}
	if e.Bytes == nil {
		e.Encoding, e.Bytes = delta.Plain, plain
	}
	return e
}

// Unpack returns the bytes of an extent that is no hole, and has passed delta.Checked. It uses buf if that is long enough.
func Unpack(e *delta.Extent, buf []byte) ([]byte, error) {
	plain := e.Bytes
	if e.Encoding == delta.Zstd {
		plain = slices.Grow(buf[:0], int(e.Len))[:e.Len]
		if err := Expand(e.Bytes, plain); err != nil {
			return nil, err
		}
	}
	if len(plain) != int(e.Len) || chunk.Sum(plain) != e.Sum {
		return nil, status.Errorf(status.BadMessage, "the extent (%v) does not match its checksum", e)
	}
	return plain, nil
}

// pooled is the capacity by which Recycle recognizes a pooled Buffer. No other slice has it by chance, since the
// allocator rounds to pages.
const pooled = delta.MaxExtent + 4<<10 + 1

var buffers = sync.Pool{New: func() any { return new([pooled]byte) }}

// Buffer returns n bytes of any content, for the Bytes of extents.
func Buffer(n int) []byte {
	if n < delta.MaxExtent || n > pooled {
		return make([]byte, n)
	}
	return buffers.Get().(*[pooled]byte)[:n]
}

// Recycle returns b to the pool if it is a pooled Buffer. b must not be used afterwards. Calling Recycle is optional.
func Recycle(b []byte) {
	if cap(b) == pooled {
		buffers.Put((*[pooled]byte)(b[:pooled]))
	}
}
