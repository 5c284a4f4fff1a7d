package transport

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/state"
)

// TestFrames: a request arrives whole, and keeps no more memory than it and its answer need.
func TestFrames(t *testing.T) {
	var f frames
	var x inbox
	f.init(nil)
	for _, c := range []struct {
		what      string
		opcode    uint32
		length    int
		asked     uint32 // bytes of answer, where READ has them
		data, out int    // out: at least, and at most twice
	}{
		{what: "SETLKW", opcode: abi.OpSetLkw, length: 88, out: smallFrame},
		{what: "small WRITE", opcode: abi.OpWrite, length: 4200, out: smallFrame},
		{what: "large WRITE", opcode: abi.OpWrite, length: smallFrame + 1, data: smallFrame + 1 - writeHeader, out: smallFrame},
		{what: "the largest WRITE", opcode: abi.OpWrite, length: writeHeader + abi.MaxRequest, data: abi.MaxRequest, out: smallFrame},
		{what: "large SETXATTR", opcode: abi.OpSetXattr, length: 65000, out: smallFrame},
		{what: "small READ", opcode: abi.OpRead, length: 80, asked: 4096, out: smallFrame},
		{what: "large READ", opcode: abi.OpRead, length: 80, asked: 128 << 10, out: 128<<10 + 16},
		{what: "the largest READ", opcode: abi.OpRead, length: 80, asked: abi.MaxRequest, out: abi.MaxRequest + 16},
		{what: "READDIRPLUS", opcode: abi.OpReadDirPlus, length: 80, asked: 32 << 10, out: 32<<10 + 16},
	} {
		sent := make([]byte, c.length)
		_, _ = rand.NewChaCha8([32]byte{byte(c.length)}).Read(sent)
		binary.LittleEndian.PutUint32(sent[4:], c.opcode)
		binary.LittleEndian.PutUint32(sent[56:], c.asked)
		x.place = new(state.Request)
		copy(x.rest(), sent[copy(x.place.Bytes[:], sent):])
		b := f.take(&x, c.length)
		if len(b.Data) != c.data || len(b.Out) < c.out || cap(b.Out) > 2*c.out || (x.block == nil) != (c.data > 0) {
			t.Errorf("%s: %d bytes of data, room for an answer of %d", c.what, len(b.Data), cap(b.Out))
		}
		whole := slices.Concat(b.Request(), b.Data)
		if b.join(); !bytes.Equal(whole, sent) || !bytes.Equal(b.Request(), sent) {
			t.Errorf("%s has changed", c.what)
		}
		f.put(b)
	}
	if n := f.gate.Held(); n != 0 {
		t.Errorf("%d bytes are held by nobody", n)
	}
}
