package fuse

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unsafe"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
)

// gate is what requests pass before they are answered, in a mount that is not as usual: one that has no
// client yet, or whose client refuses changes since it was mounted read-only, or has a credential.
type gate struct {
	free      atomic.Bool   // there is nothing to look at
	readOnly  atomic.Bool   // the client refused changes when it came, and the kernel has sent none since
	connected chan struct{} // closed when there is a client
}

// open lets through who waits for the client.
func (g *gate) open(readOnly, confined bool) {
	g.readOnly.Store(readOnly)
	g.free.Store(!readOnly && !confined)
	close(g.connected)
}

// passed says whether there is a client.
func (g *gate) passed() bool {
	select {
	case <-g.connected:
		return true
	default:
		return false
	}
}

// enter is called with each request while the gate is not free. Done: it has written the answer to out, of n bytes.
func (f *fileSystem) enter(in, out []byte) (n int, done bool) {
	h := header(in)
	switch h.Opcode {
	case opcodeInit, opcodeInterrupt, opcodeForget, opcodeForgets, opcodeDestroy:
		return 0, false // it needs no client
	}
	if f.gate.passed() && f.client.LockedOut() != nil {
		return answerLockedOut(h, out)
	}
	if f.gate.passed() {
		// The kernel refuses changes of a read-only mount itself. So it is none any more: see Remount.
		if f.gate.readOnly.Load() && (changes(in) || h.Opcode == opcodeIoctl && f.writable()) {
			if f.client.ReadWrite(); !f.client.ReadOnly() { // the rule of a credential stays
				f.log.Info("the mount was made writable")
			}
			f.gate.readOnly.Store(false)
			f.gate.free.Store(f.client.Rule() == nil)
		}
		f.mapCaller(in)
		return 0, false
	}
	if n, done = answerUmount(h, out); done {
		return n, true
	}
	switch code := f.awaitClient(h); {
	case code != gofuse.OK:
		return refuse(out, h.Unique, code), true
	case f.waits.over(h.Unique): // its program was killed, and the kernel has an answer
		return 0, true
	case byNumber(in):
		return 0, false
	}
	return refuse(out, h.Unique, gofuse.Status(unix.ESTALE)), true // makes the kernel begin the system call again
}

// answerUmount answers without a client what umount(8) wants to know.
func answerUmount(h *gofuse.InHeader, out []byte) (n int, done bool) {
	switch {
	case h.Opcode == opcodeGetAttr && ofMount(h.Pid):
		var root gofuse.AttrOut
		fillAttr(&root.Attr, &bareRoot)
		return answerWith(out, h.Unique, &root), true
	case h.Opcode == opcodeStatFS:
		return answerWith(out, h.Unique, &gofuse.StatfsOut{}), true
	}
	return 0, false
}

// answerLockedOut refuses all requests but those that close files, and those without which nobody could unmount.
func answerLockedOut(h *gofuse.InHeader, out []byte) (n int, done bool) {
	if h.Opcode == opcodeRelease || h.Opcode == opcodeReleaseDir {
		return 0, false
	}
	if n, done = answerUmount(h, out); done && ofMount(h.Pid) {
		return n, true
	}
	return refuse(out, h.Unique, gofuse.EACCES), true
}

// byNumber says whether a request may come from an NFS server, which asks for inodes by number and
// would tell its clients that their files are gone.
func byNumber(in []byte) bool {
	switch header(in).Opcode {
	case opcodeGetAttr:
		return true
	case opcodeLookup:
		name := firstName(in[headerSize:])
		return name == "." || name == ".."
	}
	return false
}

// answerWith writes an answer with a body, and returns its length.
func answerWith[Out any](b []byte, unique uint64, body *Out) int {
	n := refuse(b, unique, gofuse.OK)
	*(*Out)(unsafe.Pointer(&b[n])) = *body
	n += int(unsafe.Sizeof(*body))
	(*gofuse.OutHeader)(unsafe.Pointer(&b[0])).Length = uint32(n)
	return n
}

// awaitClient has a request wait for the client, until its program is killed or the mount ends.
func (f *fileSystem) awaitClient(h *gofuse.InHeader) gofuse.Status {
	f.waits.hot(h.Unique)
	r := f.request(nil, h)
	r.Waits()
	select {
	case <-f.gate.connected:
		return gofuse.OK
	case <-r.Done():
		return gofuse.EINTR
	}
}

// awayPatience is how long the masters may take to answer what umount(8) wants to know before it unmounts: what the root
// is, and the size of the file system. Then it goes without them; nobody could unmount otherwise while they are away.
const awayPatience = 2 * time.Second

// bareRoot is the root as umount(8) sees it then. Nobody but the superuser may do anything there.
var bareRoot = inode.Attr{Ino: gofuse.FUSE_ROOT_ID, Kind: inode.Dir, Nlink: 2}

// ofMount says whether a thread is one of mount(8), umount(8), fusermount3 or mountpoint(1).
func ofMount(thread uint32) bool {
	name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", thread))
	return err == nil && bytes.Contains(name, []byte("mount"))
}

// getRoot is getAttr for these.
func (f *fileSystem) getRoot(ctx context.Context, ino inode.Ino) (client.Node, error) {
	ctx, stop := context.WithTimeout(ctx, awayPatience)
	defer stop()
	n, err := f.client.GetAttr(ctx, ino)
	if err != nil && ctx.Err() == context.DeadlineExceeded {
		return client.Node{Attr: bareRoot}, nil
	}
	return n, err
}

// writable says whether the kernel lets programs change what is mounted. Tools, whose ioctl comes to a
// read-only mount, too, go by that as well.
func (f *fileSystem) writable() bool {
	m, ok := mountedOn(f.dir)
	return ok && !slices.Contains(strings.Split(m.options, ","), "ro")
}

// changes says whether a request comes only to a mount that is writable.
func changes(in []byte) bool {
	switch header(in).Opcode {
	case opcodeSetAttr, opcodeSymlink, opcodeMknod, opcodeMkdir, opcodeUnlink, opcodeRmdir, opcodeRename, opcodeRename2, opcodeLink, opcodeWrite,
		opcodeSetXattr, opcodeRemoveXattr, opcodeCreate, opcodeFallocate, opcodeCopyRange:
		return true
	case opcodeOpen:
		return len(in) >= int(unsafe.Sizeof(gofuse.OpenIn{})) && (*gofuse.OpenIn)(unsafe.Pointer(&in[0])).Flags&(unix.O_ACCMODE|unix.O_TRUNC) != 0
	}
	return false
}
