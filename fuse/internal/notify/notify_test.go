package notify

import (
	"bytes"
	"encoding/hex"
	"testing"
	"time"
	"unsafe"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/fusetest"
)

// The expected bytes are laid out by hand from struct fuse_out_header,
// fuse_notify_inval_inode_out and fuse_notify_inval_entry_out, little-endian.
func TestEncodeNotifications(t *testing.T) {
	f := func(got []byte, want string) {
		t.Helper()
		w, err := hex.DecodeString(want)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got, w) {
			t.Errorf("\ngot  %x\nwant %x", got, w)
		}
	}
	f(EncodeInode(0x1122, -1, 0), "28000000"+"02000000"+"0000000000000000"+
		"2211000000000000"+"ffffffffffffffff"+"0000000000000000")
	f(EncodeInode(5, 4096, 8192), "28000000"+"02000000"+"0000000000000000"+
		"0500000000000000"+"0010000000000000"+"0020000000000000")
	f(EncodeEntry(1, "ab", ExpireOnly), "23000000"+"03000000"+"0000000000000000"+
		"0100000000000000"+"02000000"+"01000000"+"616200")

	if n := unsafe.Sizeof(gofuse.NotifyInvalInodeOut{}); n != 24 {
		t.Errorf("an inode notification has %d bytes", n)
	}
	if n := unsafe.Sizeof(gofuse.NotifyInvalEntryOut{}); n != 16 {
		t.Errorf("an entry notification has %d bytes before its name", n)
	}
}

// A thread that sleeps with a message is found, and the count tells one sleep from the next.
func TestNap(t *testing.T) {
	message, other := []byte("x"), []byte("y")
	var p [2]int
	if err := unix.Pipe2(p[:], unix.O_CLOEXEC); err != nil {
		t.Fatal(err)
	}
	size, err := unix.FcntlInt(uintptr(p[0]), unix.F_GETPIPE_SZ, 0)
	if err != nil {
		t.Fatal(err)
	}
	full := make([]byte, size)
	_, _ = unix.Write(p[1], full)
	done := make(chan struct{})
	go func() {
		_, _ = unix.Write(p[1], message) // sleeps
		close(done)
	}()
	var first nap
	fusetest.Eventually(t, "it sleeps", func() bool {
		first = napOf(&message[0], 0)
		return first != nap{}
	})
	if again := napOf(&message[0], first.thread); again != first || first.count == 0 {
		t.Errorf("%+v becomes %+v", first, again)
	}
	c := new(Sender)
	c.message.Store(&message[0])
	if c.Await(done, time.Millisecond) {
		t.Error("the write is done")
	}
	if napOf(&other[0], first.thread) != (nap{}) || napOf(nil, first.thread) != (nap{}) {
		t.Error("somebody sleeps with another message")
	}
	_, _ = unix.Read(p[0], full)
	if !c.Await(done, time.Millisecond) {
		t.Error("the write is not done")
	}
	_ = unix.Close(p[0])
	_ = unix.Close(p[1])
}
