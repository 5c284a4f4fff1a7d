package fuse

import (
	"testing"
	"unsafe"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
)

// admitted returns a request as the handlers get it on a kernel before Linux 5.11.
func admitted[In any](opcode, uid uint32, request In) In {
	f, in := &fileSystem{killsIDs: true}, unsafe.Slice((*byte)(unsafe.Pointer(&request)), unsafe.Sizeof(request))
	abi.Header(in).Opcode, abi.Header(in).Uid = opcode, uid
	f.gate.free.Store(true)
	f.Admit(in, nil)
	return request
}

func TestOldKernelsLoseSetIDs(t *testing.T) {
	for uid, loses := range map[uint32]bool{0: false, 1000: true} {
		write := func(flags uint32) bool {
			return admitted(abi.OpWrite, uid, gofuse.WriteIn{WriteFlags: flags}).WriteFlags&gofuse.WRITE_KILL_SUIDGID != 0
		}
		set := func(valid uint32) bool {
			var in gofuse.SetAttrIn
			in.Valid = valid
			return admitted(abi.OpSetAttr, uid, in).Valid&gofuse.FATTR_KILL_SUIDGID != 0
		}
		open := func(flags uint32) bool {
			return admitted(abi.OpOpen, uid, gofuse.OpenIn{Flags: flags}).Mode&gofuse.OPEN_KILL_SUIDGID != 0
		}
		if w, s, o := write(0), set(gofuse.FATTR_SIZE), open(unix.O_TRUNC); w != loses || s != loses || o != loses {
			t.Errorf("user %d: write %v, truncate %v, O_TRUNC %v", uid, w, s, o)
		}
		if w, s, o := write(gofuse.WRITE_CACHE), set(gofuse.FATTR_MODE), open(unix.O_RDWR); w || s || o {
			t.Errorf("user %d: mapped pages %v, chmod %v, open %v", uid, w, s, o)
		}
	}
}
