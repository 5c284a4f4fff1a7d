// Package notify writes notifications to /dev/fuse, and tells a slow one from one with which the kernel is asleep.
// Package cache decides which are sent. It has no locks.
package notify

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
)

// Notifications are replies that nobody asked for: a header with unique 0 and
// the notification's number where replies carry their error. See fuse_dev_do_write
// and struct fuse_out_header in the kernel.
const (
	notifyInode = 2 // FUSE_NOTIFY_INVAL_INODE
	notifyEntry = 3 // FUSE_NOTIFY_INVAL_ENTRY
	notifyStore = 4 // FUSE_NOTIFY_STORE
	notifyPrune = 9 // FUSE_NOTIFY_PRUNE

	// ExpireOnly ends an entry's TTL and leaves the rest alone: without it the
	// kernel drops the whole tree below, evicts inodes with their pages, takes
	// the working directory from under processes and detaches mounts below.
	ExpireOnly = 1
)

// WholeFile as the length of a data notification means "to the end".
const WholeFile = 0

// Channel is the descriptor on which notifications go to the kernel. Its
// methods may be called by several goroutines at once.
type Channel struct {
	file *os.File
	conn syscall.RawConn
}

// NewChannel duplicates a descriptor of /dev/fuse.
func NewChannel(fd int) (*Channel, error) {
	dup, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("duplicate /dev/fuse: %w", err)
	}
	file := os.NewFile(uintptr(dup), "/dev/fuse")
	conn, err := file.SyscallConn()
	if err != nil {
		_ = file.Close()
		return nil, fmt.Errorf("duplicate /dev/fuse: %w", err)
	}
	return &Channel{file: file, conn: conn}, nil
}

func (c *Channel) Close() { _ = c.file.Close() }

// Tell writes one notification. It may block while the kernel holds what the notification
// is about. ENOENT: the kernel does not know the inode or the name.
func (c *Channel) Tell(b []byte) error {
	var err error
	// Control holds a reference, so that close cannot free the descriptor's
	// number while a blocked notification still uses it.
	ctlErr := c.conn.Control(func(fd uintptr) {
		for {
			if _, err = unix.Write(int(fd), b); err != unix.EINTR {
				return
			}
		}
	})
	if ctlErr != nil {
		return ctlErr
	}
	return err
}

// appendHeader appends a fuse_out_header for a notification whose body has n bytes.
func appendHeader(b []byte, code int32, n int) []byte {
	b = binary.NativeEndian.AppendUint32(b, uint32(abi.OutHeaderSize+n))
	b = binary.NativeEndian.AppendUint32(b, uint32(code))
	return binary.NativeEndian.AppendUint64(b, 0)
}

// EncodeInode makes a notification that a node's attributes and, unless off is
// negative, its cached pages in off..off+length-1 are no longer valid.
func EncodeInode(node uint64, off, length int64) []byte {
	const body = 24
	b := appendHeader(make([]byte, 0, abi.OutHeaderSize+body), notifyInode, body)
	b = binary.NativeEndian.AppendUint64(b, node)
	b = binary.NativeEndian.AppendUint64(b, uint64(off))
	return binary.NativeEndian.AppendUint64(b, uint64(length))
}

// EncodeEntry makes a notification that a name in a directory must be looked up again.
func EncodeEntry(parent uint64, name string, flags uint32) []byte {
	body := 16 + len(name) + 1
	b := appendHeader(make([]byte, 0, abi.OutHeaderSize+body), notifyEntry, body)
	b = binary.NativeEndian.AppendUint64(b, parent)
	b = binary.NativeEndian.AppendUint32(b, uint32(len(name)))
	b = binary.NativeEndian.AppendUint32(b, flags)
	b = append(b, name...)
	return append(b, 0)
}

// EncodePrune makes a notification that drops those dentries of a node that are not in use. Linux refuses it before 6.18.
func EncodePrune(node uint64) []byte {
	const body = 24
	b := appendHeader(make([]byte, 0, abi.OutHeaderSize+body), notifyPrune, body)
	b = binary.NativeEndian.AppendUint32(b, 1) // nodes
	return binary.NativeEndian.AppendUint64(append(b, make([]byte, 12)...), node)
}

// WithSize calls send with a notification that a file has at least size bytes, which must not be 0. Only a store into
// the page cache raises the size, and even the file's true last byte could overwrite what a program has put there. So
// that byte lies in memory which nobody can read: the kernel raises the size, stores nothing, and says EFAULT.
func WithSize(node, size uint64, send func([]byte)) error {
	const body = 24
	page := os.Getpagesize()
	memory, err := unix.Mmap(-1, 0, 2*page, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return err
	}
	if err = unix.Mprotect(memory[page:], unix.PROT_NONE); err == nil {
		message := memory[page-abi.OutHeaderSize-body : page+1]
		b := appendHeader(message[:0], notifyStore, body+1)
		b = binary.NativeEndian.AppendUint64(b, node)
		b = binary.NativeEndian.AppendUint64(b, size-1)
		binary.NativeEndian.PutUint32(message[len(b):], 1)
		send(message)
	}
	return errors.Join(err, unix.Munmap(memory))
}
