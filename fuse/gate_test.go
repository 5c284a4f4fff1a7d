package fuse

import (
	"runtime"
	"testing"
	"unsafe"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
)

// TestBeforeConnect: what came before there was a client is begun anew by the kernel, but for what an NFS
// server asks: it would tell its clients that their files are gone.
func TestBeforeConnect(t *testing.T) {
	for _, c := range []struct {
		opcode uint32
		name   string
		stale  bool
	}{{abi.OpLookup, ".", false}, {abi.OpLookup, "..", false}, {abi.OpGetAttr, "", false}, {abi.OpLookup, ".x", true}, {abi.OpMkdir, ".", true}} {
		f := &fileSystem{ctx: t.Context(), gate: gate{connected: make(chan struct{})}}
		words := make([]uint64, 32)
		in := unsafe.Slice((*byte)(unsafe.Pointer(&words[0])), abi.HeaderSize+len(c.name)+1)
		*abi.Header(in) = gofuse.InHeader{Opcode: c.opcode, Unique: 2, NodeId: 7}
		copy(in[abi.HeaderSize:], c.name)
		out := make([]byte, 256)
		type result struct {
			n    int
			done bool
		}
		entered := make(chan result)
		go func() {
			n, done := f.Admit(in, out)
			entered <- result{n, done}
		}()
		for f.calls.Idle() {
			runtime.Gosched()
		}
		f.gate.open(false, false)
		r := <-entered
		if r.done != c.stale {
			t.Errorf("%d %q: %+v", c.opcode, c.name, r)
		} else if code := (*gofuse.OutHeader)(unsafe.Pointer(&out[0])).Status; r.done && code != -int32(unix.ESTALE) {
			t.Errorf("%d %q: status %d", c.opcode, c.name, code)
		}
	}
}
