package delta

import (
	"fmt"

	"github.com/varvefs/varve/codec"
)

// Encoding says how the bytes of an extent are stored. The numbers are on the wire and on disk: append only.
type Encoding uint8

// The encodings.
const (
	Hole Encoding = iota
	Plain
	Zstd
)

// MaxExtent bounds the length of an extent that is no hole.
const MaxExtent = 1 << 20

// Extent is a range within one chunk of a file. Package zip packs and unpacks it.
type Extent struct {
	ID       ID
	Off      uint64 // in the file
	Len      uint32
	Encoding Encoding
	Sum      uint32 // CRC32C of the plain bytes
	Bytes    []byte
}

// Fields encodes or decodes the extent.
func (e *Extent) Fields(c *codec.Codec) {
	c.U32((*uint32)(&e.ID))
	c.U64(&e.Off)
	c.U32(&e.Len)
	c.U8((*uint8)(&e.Encoding))
	c.U32(&e.Sum)
	c.Bytes(&e.Bytes, MaxExtent)
}

func (e *Extent) String() string {
	if e.Encoding == Hole {
		return fmt.Sprintf("hole %d at %d length %d", e.ID, e.Off, e.Len)
	}
	return fmt.Sprintf("data %d at %d length %d sum %08x", e.ID, e.Off, e.Len, e.Sum)
}
