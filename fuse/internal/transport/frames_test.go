package transport

import (
	"encoding/binary"
	"testing"

	"github.com/varvefs/varve/fuse/internal/abi"
)

// TestFrames: a request keeps no more memory than it and its answer need.
func TestFrames(t *testing.T) {
	var f frames
	f.init(nil)
	for _, c := range []struct {
		what    string
		opcode  uint32
		length  int
		asked   uint32 // bytes of answer, where READ has them
		in, out int    // at least, and at most twice
	}{
		{what: "SETLKW", opcode: abi.OpSetLkw, length: 88, in: smallFrame, out: smallFrame},
		{what: "small WRITE", opcode: abi.OpWrite, length: 4200, in: smallFrame, out: smallFrame},
		{what: "large WRITE", opcode: abi.OpWrite, length: smallFrame + 1, in: abi.MaxRequest, out: smallFrame},
		{what: "small READ", opcode: abi.OpRead, length: 80, asked: 4096, in: smallFrame, out: smallFrame},
		{what: "large READ", opcode: abi.OpRead, length: 80, asked: 128 << 10, in: smallFrame, out: 128<<10 + 16},
		{what: "the largest READ", opcode: abi.OpRead, length: 80, asked: abi.MaxRequest, in: smallFrame, out: abi.MaxRequest + 16},
		{what: "READDIRPLUS", opcode: abi.OpReadDirPlus, length: 80, asked: 32 << 10, in: smallFrame, out: 32<<10 + 16},
	} {
		b := f.next()
		binary.LittleEndian.PutUint32(b.in[4:], c.opcode)
		binary.LittleEndian.PutUint32(b.in[56:], c.asked)
		b.in[79] = 7
		got := f.fit(b, c.length)
		if len(got.in) < c.in || len(got.in) > 2*c.in || len(got.Out) < c.out || cap(got.Out) > 2*c.out || got.in[79] != 7 {
			t.Errorf("%s: room for %d and %d bytes", c.what, len(got.in), cap(got.Out))
		}
		f.put(got)
	}
	if n := f.gate.Held(); n != 0 {
		t.Errorf("%d bytes are held by nobody", n)
	}
}
