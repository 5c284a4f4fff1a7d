package fuse

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"testing"
	"unsafe"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/options"
)

// message is a request with its header.
func message(opcode uint32, fixed any, rest string) []byte {
	var b bytes.Buffer
	_ = binary.Write(&b, binary.NativeEndian, fixed)
	b.WriteString(rest)
	in := bytes.Clone(b.Bytes())
	h := abi.Header(in)
	h.Length, h.Opcode, h.Unique, h.NodeId = uint32(len(in)), opcode, 77, 5
	return in
}

// withoutClient is a file system in which nothing is open; whoever asks its client panics.
func withoutClient() *fileSystem {
	f := &fileSystem{
		RawFileSystem: gofuse.NewDefaultRawFileSystem(), ctx: context.Background(),
		log: slog.New(slog.NewTextHandler(io.Discard, nil)), notify: cache.NewInvalidator(),
	}
	f.dirs, f.inodes = f.notify.Dirs, f.notify.Inodes
	f.meters = newMeters(nil, f.open.len)
	return f
}

var long = string(bytes.Repeat([]byte("x"), 300)) + "\x00"

// hotMessages are requests that are refused before the client is asked.
var hotMessages = map[string][]byte{
	"lookup": message(abi.OpLookup, gofuse.InHeader{}, long),
	"mkdir":  message(abi.OpMkdir, gofuse.MkdirIn{}, long),
	"unlink": message(abi.OpUnlink, gofuse.InHeader{}, long),
	"rmdir":  message(abi.OpRmdir, gofuse.InHeader{}, long),
	"rename": message(abi.OpRename, struct {
		gofuse.InHeader
		D uint64
	}{}, "a\x00"+long),
	"create":  message(abi.OpCreate, gofuse.CreateIn{}, long),
	"read":    message(abi.OpRead, gofuse.ReadIn{Size: 100, Fh: 3}, ""),
	"write":   message(abi.OpWrite, gofuse.WriteIn{Size: 4, Fh: 3}, "data"),
	"xattr":   message(abi.OpGetXattr, gofuse.GetXAttrIn{Size: 8}, long),
	"length":  message(abi.OpGetXattr, gofuse.GetXAttrIn{}, "no.namespace\x00"),
	"flush":   message(abi.OpFlush, gofuse.FlushIn{Fh: 3}, ""),
	"release": message(abi.OpRelease, gofuse.ReleaseIn{Fh: 3}, ""),
}

// TestHotAnswersLikeGoFuse has the same requests answered both ways.
func TestHotAnswersLikeGoFuse(t *testing.T) {
	f := withoutClient()
	o := options.Default()
	server := gofuse.NewProtocolServer(f, protocol(&o, true, f.log))
	for name, in := range hotMessages {
		want, out := make([]byte, 8192), make([]byte, 8192)
		n, code := server.HandleRequest([][]byte{bytes.Clone(in)}, [][]byte{want})
		if code != gofuse.OK {
			t.Fatalf("%s: go-fuse says %v", name, code)
		}
		m, ok := f.AnswerHot(in, out)
		f.calls.Over(77)
		// An error is the header alone; go-fuse puts zeroes behind some.
		if !ok || m < abi.OutHeaderSize || !bytes.Equal(out[4:abi.OutHeaderSize], want[4:abi.OutHeaderSize]) {
			t.Errorf("%s: answer %x (%v), go-fuse %x", name, out[:m], ok, want[:n])
		}
		if got := binary.NativeEndian.Uint32(out); int(got) != m {
			t.Errorf("%s: an answer of %d bytes says it has %d", name, m, got)
		}
	}
	if !f.calls.Idle() {
		t.Error("an answered request is still known")
	}
}

// TestNotHot sees that go-fuse gets what is unusual, and the log what is a bug.
func TestNotHot(t *testing.T) {
	f, out := withoutClient(), make([]byte, 8192)
	extended := message(abi.OpLookup, gofuse.InHeader{}, "a\x00\x00\x00\x00\x00\x00\x00")
	abi.Header(extended).TotalExtlen = 1
	poll := message(abi.OpLookup, gofuse.InHeader{}, pollFile+"\x00")
	abi.Header(poll).NodeId = gofuse.FUSE_ROOT_ID
	pollOpen := message(abi.OpOpen, gofuse.OpenIn{}, "")
	abi.Header(pollOpen).NodeId = ^uint64(0)
	for name, in := range map[string][]byte{
		"short":       message(abi.OpGetAttr, gofuse.InHeader{}, ""),
		"extended":    extended,
		"poll file":   poll,
		"its node":    pollOpen,
		"other":       message(abi.OpForget, gofuse.ForgetIn{}, ""),
		"unknown":     message(9999, gofuse.InHeader{}, ""),
		"long answer": message(abi.OpRead, gofuse.ReadIn{Size: 1 << 20}, ""),
	} {
		if n, ok := f.AnswerHot(in, out); ok {
			t.Errorf("%s: answered with %x", name, out[:n])
		}
	}
	if !f.calls.Idle() {
		t.Error("a request that was not answered is still known")
	}
	n, ok := f.AnswerHot(message(abi.OpGetAttr, gofuse.GetAttrIn{}, ""), out) // there is no client
	f.calls.Over(77)
	if !ok || n != abi.OutHeaderSize || (*gofuse.OutHeader)(unsafe.Pointer(&out[0])).Status != -int32(unix.EIO) {
		t.Errorf("a panic is answered with %x, %v", out[:n], ok)
	}
}

func TestPanicEndsAWorkerWithAParent(t *testing.T) {
	f := withoutClient()
	f.replaceable = true
	defer func() {
		if recover() == nil {
			t.Error("the worker goes on, perhaps with a locked inode")
		}
	}()
	f.AnswerHot(message(abi.OpGetAttr, gofuse.GetAttrIn{}, ""), make([]byte, 4096))
}

// FuzzHot: whatever comes is answered with a whole answer, or left to go-fuse.
func FuzzHot(f *testing.F) {
	for _, in := range hotMessages {
		f.Add(in)
	}
	fs, out := withoutClient(), make([]byte, 8192)
	f.Fuzz(func(t *testing.T, in []byte) {
		if len(in) < abi.HeaderSize {
			return
		}
		in = append(make([]byte, 0, len(in)+8), in...) // aligned
		unique := abi.Header(in).Unique
		n, ok := fs.AnswerHot(in, out)
		fs.calls.Over(unique)
		if !ok {
			return
		}
		h := (*gofuse.OutHeader)(unsafe.Pointer(&out[0]))
		if n < abi.OutHeaderSize || n > len(out) || h.Length != uint32(n) || h.Unique != unique {
			t.Errorf("answer of %d bytes: %+v", n, h)
		}
	})
}
