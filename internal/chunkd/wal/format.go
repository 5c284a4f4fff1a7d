package wal

import (
	"encoding/binary"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
)

const (
	magic         = 0x57565256 // "VRVW"
	formatVersion = 1
	headerSize    = 64
)

var le = binary.LittleEndian

// header begins a record. FORMAT.md describes its bytes.
type header struct {
	id     uint64 // of the log
	number uint64
	tag    uint64
	before uint64 // tag of the record before
	length uint32 // bytes of the payload
	sum    uint32 // of the payload
}

// padded is the size of a record with n bytes of payload.
func padded(n int) int64 { return int64(headerSize+n+engine.Align-1) &^ (engine.Align - 1) }

// put completes a record whose payload is in place.
func (h *header) put(b []byte) {
	clear(b[:headerSize])
	clear(b[headerSize+h.length:])
	h.sum = chunk.Sum(b[headerSize:][:h.length])
	le.PutUint32(b[0:], magic)
	le.PutUint32(b[8:], formatVersion)
	le.PutUint32(b[12:], h.length)
	le.PutUint64(b[16:], h.id)
	le.PutUint64(b[24:], h.number)
	le.PutUint64(b[32:], h.tag)
	le.PutUint64(b[40:], h.before)
	le.PutUint32(b[48:], h.sum)
	le.PutUint32(b[4:], chunk.Sum(b[8:headerSize]))
}

// decodeHeader reads the header at the start of b, and reports whether there is one.
func decodeHeader(b []byte) (header, bool) {
	if len(b) < headerSize || le.Uint32(b) != magic || le.Uint32(b[4:]) != chunk.Sum(b[8:headerSize]) ||
		le.Uint32(b[8:]) != formatVersion || le.Uint32(b[12:]) > MaxSize {
		return header{}, false
	}
	return header{
		length: le.Uint32(b[12:]), id: le.Uint64(b[16:]), number: le.Uint64(b[24:]), tag: le.Uint64(b[32:]),
		before: le.Uint64(b[40:]), sum: le.Uint32(b[48:]),
	}, true
}
