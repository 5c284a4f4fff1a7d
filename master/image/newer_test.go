package image

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"strings"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
)

// TestNewer adds a section to an image, or raises its format version, with the right checksums.
func TestNewer(t *testing.T) {
	for _, format := range []uint32{version, version + 1} {
		var b bytes.Buffer
		head := binary.LittleEndian.AppendUint32([]byte(magic), format)
		e := &encoder{w: bufio.NewWriter(&b), sum: chunk.Sum(head)}
		d := newDecoder(bytes.NewReader(encoded(t, small(t), Meta{Index: 1})))
		err := errors.Join(e.write(head), d.header())
		for range 2 { // meta and state
			section, payload, readErr := d.block()
			err = errors.Join(err, readErr, e.block(section, payload))
		}
		if err = errors.Join(err, e.block("future", nil), e.w.Flush()); err != nil {
			t.Fatal(err)
		}
		if _, _, err = Read(&b); !errors.Is(err, codec.ErrNewer) || strings.Contains(err.Error(), "damaged") {
			t.Errorf("format %d: %v", format, err)
		}
	}
}
