// Package self lets a mount make system calls on its own files. That is the only way to read the size which the kernel
// keeps, and to make it take a smaller one. Package cache calls it.
package self

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/isize"
)

// Mount is a mount as the kernel names it.
type Mount struct {
	Dir        string
	Connection uint32 // the minor number of its device
}

// Opened is a File, or a model of one.
type Opened interface {
	Cached() (isize.Attr, error)
	GetAttr() error
	SetAttr() error
	Close()
}

// File is a descriptor with O_PATH.
type File int

var errCovered = errors.New("the mount is no longer at its mount point")

const handleType = 0x81 // FILEID_INO64_GEN

// OpensHandles reports whether this process may use open_by_handle_at(2), without which Open fails. That takes
// CAP_DAC_READ_SEARCH, and a filter of system calls can forbid it.
var OpensHandles = sync.OnceValue(func() bool {
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC) // its file system has no handles
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	_, err = unix.OpenByHandleAt(fd, unix.NewFileHandle(handleType, make([]byte, 12)), unix.O_PATH|unix.O_CLOEXEC)
	return err == unix.ESTALE
})

// DirNode is the node of a hidden directory, in which Open finds the others by name. No program can lock it.
const DirNode = math.MaxUint64 - 1

// dirName is its name in the root. No file has that.
var dirName = ".varve-" + rand.Text()

// Open finds a node by its file handle, or else by name, which the mount must answer for this thread alone. Unless the
// kernel has DirNode cached, it may wait for the root's lock.
func (m Mount) Open(node uint64, byName bool) (File, error) {
	top, err := unix.Open(m.Dir, unix.O_PATH|unix.O_CLOEXEC, 0) // that asks no other file system that is there, nor autofs
	if err == nil && !m.has(top) {
		File(top).Close()
		return 0, errCovered
	}
	if err != nil || node == gofuse.FUSE_ROOT_ID {
		return File(top), err
	}
	defer File(top).Close()
	if byName {
		name := dirName
		if node != DirNode {
			name = fmt.Sprint(dirName, "/", node)
		}
		fd, err := unix.Openat(top, name, unix.O_PATH|unix.O_CLOEXEC, 0)
		return File(fd), err
	}
	root, err := unix.Openat(top, ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	defer File(root).Close()
	var handle []byte
	for _, word := range []uint32{uint32(node >> 32), uint32(node), abi.Generation} {
		handle = binary.NativeEndian.AppendUint32(handle, word)
	}
	fd, err := unix.OpenByHandleAt(root, unix.NewFileHandle(handleType, handle), unix.O_PATH|unix.O_CLOEXEC)
	return File(fd), err
}

// has reports whether a descriptor is of this mount. No file system has to ask its server for that.
func (m Mount) has(fd int) bool {
	var st unix.Statx_t
	err := unix.Statx(fd, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, 0, &st)
	return err == nil && st.Dev_major == 0 && st.Dev_minor == m.Connection
}

// Stat is statx(2). how is AT_STATX_DONT_SYNC or AT_STATX_FORCE_SYNC.
func (f File) Stat(how int) (st unix.Statx_t, err error) {
	err = unix.Statx(int(f), "", unix.AT_EMPTY_PATH|how, unix.STATX_BASIC_STATS, &st)
	return st, err
}

// Cached returns what the kernel has. It makes no request, and takes no lock.
func (f File) Cached() (isize.Attr, error) {
	st, err := f.Stat(unix.AT_STATX_DONT_SYNC)
	return isize.Attr{Size: int64(st.Size), Access: isize.Access{Mode: uint32(st.Mode) & 0o7777, UID: st.Uid, GID: st.Gid}}, err
}

// GetAttr makes the kernel send a GETATTR.
func (f File) GetAttr() error {
	_, err := f.Stat(unix.AT_STATX_FORCE_SYNC)
	return err
}

// SetAttr makes the kernel send a SETATTR. It names the access time, which does no harm if a successor carries it out.
//
// Only the owner may do that, but anybody may call chown(2) without an owner. Before that the kernel removes the file's
// capabilities, so the mount must tell this thread that there are none.
func (f File) SetAttr() error {
	times := []unix.Timespec{{Nsec: unix.UTIME_NOW}, {Nsec: unix.UTIME_OMIT}}
	err := unix.UtimesNanoAt(unix.AT_FDCWD, fmt.Sprintf("/proc/self/fd/%d", f), times, 0)
	if err == unix.EPERM || err == unix.ENOENT { // the latter: there is no /proc
		err = unix.Fchownat(int(f), "", -1, -1, unix.AT_EMPTY_PATH)
	}
	return err
}

// Close closes it.
func (f File) Close() { _ = unix.Close(int(f)) }
