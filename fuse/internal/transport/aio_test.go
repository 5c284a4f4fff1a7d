package transport

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/fusetest"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/fuse/internal/timeout"
)

// TestAnswerIsNeverDropped: an answer that AIO has not delivered whole is sent by write(2).
func TestAnswerIsNeverDropped(t *testing.T) {
	device, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(device[0])
	defer unix.Close(device[1])
	r := &Conn{log: slog.New(slog.DiscardHandler), handler: new(flat)}
	r.frames.init(nil)
	for result, again := range map[int]bool{
		abi.OutHeaderSize: false, -int(unix.ENOENT): false, -int(unix.ENODEV): false,
		0: true, 8: true, -int(unix.EINVAL): true, -int(unix.EAGAIN): true, -int(unix.EINTR): true, -int(unix.ENOMEM): true,
	} {
		b := r.frames.take(&inbox{place: new(state.Request)}, 0)
		b.saved = nil
		b.fd, b.m = device[0], abi.Refuse(b.Out, 42, gofuse.EPERM)
		answer := bytes.Clone(b.Out[:b.m])
		r.submitted(b, result)
		got := make([]byte, smallFrame)
		n, _ := unix.Read(device[1], got) // -1 if nothing was sent
		if sent := bytes.Equal(got[:max(n, 0)], answer); sent != again {
			t.Errorf("after result %d the answer is sent again: %v, want %v", result, sent, again)
		}
	}
}

// TestRefusedAnswerEndsTheCall: the kernel takes no answer with an errno that does not exist, and keeps the request.
func TestRefusedAnswerEndsTheCall(t *testing.T) {
	f, dir := mountFlat(t)
	var calls []func()
	for _, name := range []string{"wrong1", "wrong2", "wrong3", "wrong4"} {
		calls = append(calls, func() {
			if err := fusetest.Stat(filepath.Join(dir, name)); err != unix.EIO {
				t.Errorf("stat of %s: %v, want EIO", name, err)
			}
		})
	}
	all, ended := f.pileUp(t, calls...), make(chan struct{})
	go func() {
		all.Wait()
		close(ended)
	}()
	fusetest.Eventually(t, "all calls return", func() bool { return timeout.Within(0, ended) })
}

// TestAIOIsProbed: it is not used unless FUSE has got an answer through it.
func TestAIOIsProbed(t *testing.T) {
	f, err := os.Open(os.DevNull) // not for writing
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if a, err := newAIO(int(f.Fd())); err == nil {
		a.close()
		t.Error("a context through which nothing can be written is used")
	}
}

// TestAIOReportsEveryRead: each read ends with its bytes or an error, also behind one that the kernel refuses, and
// while the completion ring wraps around.
func TestAIOReportsEveryRead(t *testing.T) {
	tree, _ := mountFlat(t)
	a, err := newAIO(tree.conn.fd)
	if err != nil && strings.HasPrefix(err.Error(), "io_setup") {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	defer a.close()
	zero, err := os.Open("/dev/zero")
	if err != nil {
		t.Fatal(err)
	}
	defer zero.Close()
	buf := engine.Alloc(4096)
	defer engine.Free(buf)
	for range a.ring.size {
		results := map[int]int{}
		done := func(b *Frame, result int) { results[int(b.unique)] = result }
		for i, fd := range []int{int(zero.Fd()), -1, int(zero.Fd())} {
			a.read(&Frame{unique: uint64(i), Disk: &client.DiskRead{FD: fd, Buf: buf}})
		}
		a.submit(done)
		for a.reap(done); len(results) < 3; a.reap(done) {
			a.await(-1)
		}
		if results[0] == -int(unix.EOPNOTSUPP) {
			t.Skip("/dev/zero of this kernel does not take RWF_NOWAIT")
		}
		if results[0] != len(buf) || results[1] != -int(unix.EBADF) || results[2] != len(buf) {
			t.Fatalf("results by read: %v", results)
		}
	}
}
