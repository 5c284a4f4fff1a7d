package fuse

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unsafe"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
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

// Admit is transport.Handler's.
func (f *fileSystem) Admit(in, out []byte) (n int, done bool) {
	if f.killsIDs {
		markKill(in)
	}
	if f.gate.free.Load() {
		return 0, false
	}
	h := abi.Header(in)
	switch h.Opcode {
	case abi.OpInit, abi.OpInterrupt, abi.OpForget, abi.OpForgets, abi.OpDestroy:
		return 0, false // it needs no client
	}
	if f.gate.passed() && f.client.LockedOut() != nil {
		return f.answerLockedOut(h, out)
	}
	if f.gate.passed() {
		// The kernel refuses changes of a read-only mount itself. So it is none any more: see Remount.
		if f.gate.readOnly.Load() && (changes(in) || h.Opcode == abi.OpIoctl && f.writable()) {
			if f.client.ReadWrite(); !f.client.ReadOnly() { // the rule of a credential stays
				f.log.Info("the mount was made writable")
			}
			f.gate.readOnly.Store(false)
			f.gate.free.Store(f.client.Rule() == nil)
		}
		f.mapCaller(in)
		return 0, false
	}
	if n, done = f.answerUmount(h, out); done {
		return n, true
	}
	if h.Pid == 1 && f.store.Mount.Root.Load() == 0 && named(h.Pid, "systemd") { // the boot would stand still with it
		return abi.Refuse(out, h.Unique, gofuse.Status(unix.EHOSTDOWN)), true
	}
	switch code := f.awaitClient(h); {
	case code != gofuse.OK:
		return abi.Refuse(out, h.Unique, code), true
	case f.calls.Over(h.Unique): // its program was killed, and the kernel has an answer
		return 0, true
	case byNumber(in):
		return 0, false
	}
	return abi.Refuse(out, h.Unique, gofuse.Status(unix.ESTALE)), true // makes the kernel begin the system call again
}

// answerUmount answers without a client what umount(8) wants to know.
func (f *fileSystem) answerUmount(h *gofuse.InHeader, out []byte) (n int, done bool) {
	switch {
	case h.Opcode == abi.OpGetAttr && f.needsNoMaster(h):
		a, err := f.cachedRoot()
		if err != nil {
			return abi.Refuse(out, h.Unique, abi.StatusOf(err)), true
		}
		var root gofuse.AttrOut
		abi.FillAttr(&root.Attr, &a, f.numbering)
		return abi.AnswerWith(out, h.Unique, &root), true
	case h.Opcode == abi.OpStatFS:
		return abi.AnswerWith(out, h.Unique, &gofuse.StatfsOut{}), true
	case h.Opcode == abi.OpSyncFS: // sync(2) of the whole host waits for it
		return abi.Refuse(out, h.Unique, gofuse.EIO), true
	}
	return 0, false
}

// answerLockedOut refuses all requests but those that close files, and those without which nobody could unmount.
func (f *fileSystem) answerLockedOut(h *gofuse.InHeader, out []byte) (n int, done bool) {
	if h.Opcode == abi.OpRelease || h.Opcode == abi.OpReleaseDir {
		return 0, false
	}
	if n, done = f.answerUmount(h, out); done && ofMount(h.Pid) {
		return n, true
	}
	return abi.Refuse(out, h.Unique, gofuse.EACCES), true
}

// byNumber says whether a request may come from an NFS server, which asks for inodes by number and
// would tell its clients that their files are gone.
func byNumber(in []byte) bool {
	switch abi.Header(in).Opcode {
	case abi.OpGetAttr:
		return true
	case abi.OpLookup:
		name := abi.FirstName(in[abi.HeaderSize:])
		return name == "." || name == ".."
	}
	return false
}

// awaitClient has a request wait for the client, until its program is killed or the mount ends.
func (f *fileSystem) awaitClient(h *gofuse.InHeader) gofuse.Status {
	f.calls.Hot(h.Unique)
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

// ofMount says whether a thread is one of mount(8), umount(8), fusermount3 or mountpoint(1).
func ofMount(thread uint32) bool { return named(thread, "mount") }

// named says whether the name of a thread contains a word.
func named(thread uint32, word string) bool {
	name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", thread))
	return err == nil && bytes.Contains(name, []byte(word))
}

// writable says whether the kernel lets programs change what is mounted. Tools, whose ioctl comes to a
// read-only mount, too, go by that as well.
func (f *fileSystem) writable() bool {
	m, ok := mountedOn(f.dir)
	return ok && m.minor == f.store.Mount.Connection && !slices.Contains(strings.Split(m.options, ","), "ro")
}

// changes says whether a request comes only to a mount that is writable.
func changes(in []byte) bool {
	switch abi.Header(in).Opcode {
	case abi.OpSetAttr, abi.OpSymlink, abi.OpMknod, abi.OpMkdir, abi.OpUnlink, abi.OpRmdir, abi.OpRename, abi.OpRename2, abi.OpLink, abi.OpWrite,
		abi.OpSetXattr, abi.OpRemoveXattr, abi.OpCreate, abi.OpFallocate, abi.OpCopyRange:
		return true
	case abi.OpOpen:
		return len(in) >= int(unsafe.Sizeof(gofuse.OpenIn{})) && (*gofuse.OpenIn)(unsafe.Pointer(&in[0])).Flags&(unix.O_ACCMODE|unix.O_TRUNC) != 0
	}
	return false
}
