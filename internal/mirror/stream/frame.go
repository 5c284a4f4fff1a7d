// Package stream writes a delta to a file or a pipe, and reads it again; see FORMAT.md. 'varve send', 'receive' and
// 'inspect stream' call it. A writer or reader belongs to one goroutine, and holds one frame.
package stream

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/delta/zip"
)

const (
	magic   = "\x89VARVE\r\n" // a transfer as text changes it
	version = 1

	headSize   = 20
	fullFrame  = 512 << 10 // a frame ends with the item that brings it to this size
	maxFrame   = 2 << 20
	maxPadding = 16 << 20
)

// Why a stream is refused.
var (
	ErrCut      = errors.New("the stream is cut short")
	ErrDamaged  = errors.New("the stream is damaged")
	ErrTrailing = errors.New("something follows the end of the stream; give one stream at a time")
)

var le = binary.LittleEndian

// chain ties each frame to all before it.
type chain struct {
	frames uint64
	sum    [sha256.Size]byte
}

func (c *chain) add(frame []byte) {
	h := sha256.New()
	h.Write(c.sum[:])
	h.Write(frame)
	h.Sum(c.sum[:0])
	c.frames++
}

// appendFrame appends the next frame, and before the first one the beginning of the stream.
func (c *chain) appendFrame(b, items []byte) []byte {
	if c.frames == 0 {
		b = le.AppendUint32(append(b, magic...), version)
	}
	start, stored := len(b), zip.Compress(items)
	if stored == nil {
		stored = items
	}
	b = le.AppendUint32(le.AppendUint32(le.AppendUint64(b, c.frames), uint32(len(stored))), uint32(len(items)))
	b = append(le.AppendUint32(b, chunk.Sum(b[start:])), stored...)
	c.add(b[start:])
	return append(b, c.sum[:]...)
}

// frameReader passes on nothing of a frame before it has checked all of it.
type frameReader struct {
	chain
	in            io.Reader
	start, off    int64 // of the last frame; of the next byte
	stored, plain []byte
}

func (r *frameReader) fill(b []byte) error {
	n, err := io.ReadFull(r.in, b)
	if r.off += int64(n); err == io.EOF || err == io.ErrUnexpectedEOF {
		return fmt.Errorf("%w after %d bytes: its sender has failed, or a part is missing", ErrCut, r.off)
	}
	return err
}

func (r *frameReader) damaged(format string, args ...any) error {
	return fmt.Errorf("%w at byte %d: %s", ErrDamaged, r.start, fmt.Sprintf(format, args...))
}

func (r *frameReader) begin() error {
	var b [len(magic) + 4]byte
	err := r.fill(b[:])
	switch n := min(int(r.off), len(magic)); {
	case string(b[:n]) != magic[:n]:
		return errors.New("this is not the beginning of a stream of 'varve send'; give its parts in their order, and " +
			"undo any compression or encryption")
	case err == nil && le.Uint32(b[n:]) != version:
		return fmt.Errorf("the stream is of format %d, and this program reads %d; use a later Varve", le.Uint32(b[n:]), version)
	}
	return err
}

const disorder = "parts are missing, in the wrong order or of another stream"

// next returns the items of a frame, which are good until the next call.
func (r *frameReader) next() ([]byte, error) {
	var head [headSize]byte
	r.start = r.off
	if err := r.fill(head[:]); err != nil {
		return nil, err
	}
	number, stored, plain := le.Uint64(head[:]), int(le.Uint32(head[8:])), int(le.Uint32(head[12:]))
	switch {
	case chunk.Sum(head[:16]) != le.Uint32(head[16:]):
		return nil, r.damaged("frame %d has a wrong head: bytes have changed, or %s", r.frames, disorder)
	case number != r.frames:
		return nil, r.damaged("frame %d stands in place of %d: %s", number, r.frames, disorder)
	case stored == 0 || stored > plain || plain > maxFrame:
		return nil, r.damaged("frame %d claims %d bytes for %d", number, stored, plain)
	}
	r.stored = append(append(r.stored[:0], head[:]...), make([]byte, stored+sha256.Size)...)
	if err := r.fill(r.stored[headSize:]); err != nil {
		return nil, err
	}
	frame := r.stored[:headSize+stored]
	if r.add(frame); r.sum != [sha256.Size]byte(r.stored[len(frame):]) {
		return nil, r.damaged("frame %d does not match its SHA-256: bytes have changed, or %s", number, disorder)
	}
	if stored == plain {
		return frame[headSize:], nil
	}
	r.plain = append(r.plain[:0], make([]byte, plain)...)
	if zip.Expand(frame[headSize:], r.plain) != nil {
		return nil, r.damaged("frame %d cannot be decompressed", number)
	}
	return r.plain, nil
}

// end allows only the zeros that fill the last block of a tape.
func (r *frameReader) end() error {
	rest, err := io.ReadAll(io.LimitReader(r.in, maxPadding+1))
	if len(rest) > maxPadding || len(bytes.TrimLeft(rest, "\x00")) > 0 {
		return ErrTrailing
	}
	return err
}
