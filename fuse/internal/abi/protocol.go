// Package abi has the numbers and layouts of linux/fuse.h that go-fuse does not export, and translates attributes and
// errors for the kernel. It has no state.
package abi

import (
	"bytes"
	"unsafe"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// Numbers of requests (enum fuse_opcode) of which more must be known here than
// go-fuse exports.
const (
	OpLookup      = 1
	OpForget      = 2
	OpGetAttr     = 3
	OpSetAttr     = 4
	OpReadlink    = 5
	OpSymlink     = 6
	OpMknod       = 8
	OpMkdir       = 9
	OpUnlink      = 10
	OpRmdir       = 11
	OpRename      = 12
	OpLink        = 13
	OpOpen        = 14
	OpRead        = 15
	OpWrite       = 16
	OpStatFS      = 17
	OpRelease     = 18
	OpFsync       = 20
	OpSetXattr    = 21
	OpGetXattr    = 22
	OpListXattr   = 23
	OpRemoveXattr = 24
	OpFlush       = 25
	OpInit        = 26
	OpOpenDir     = 27
	OpReadDir     = 28
	OpReleaseDir  = 29
	OpFsyncDir    = 30
	OpGetLk       = 31
	OpSetLk       = 32
	OpSetLkw      = 33
	OpAccess      = 34
	OpCreate      = 35
	OpInterrupt   = 36
	OpDestroy     = 38
	OpIoctl       = 39
	OpPoll        = 40
	OpForgets     = 42
	OpFallocate   = 43
	OpReadDirPlus = 44
	OpRename2     = 45
	OpLseek       = 46
	OpCopyRange   = 47
	OpSyncFS      = 50
	OpTmpfile     = 51
	OpStatx       = 52
)

// CapSyncFS is FUSE_HAS_SYNCFS of protocol 7.47: the kernel sends SYNCFS to a server that has CAP_SYS_ADMIN.
const CapSyncFS = 1 << 44

// HeaderSize is the length of what every request begins with.
const HeaderSize = int(unsafe.Sizeof(gofuse.InHeader{}))

// Header is the beginning of a request of at least HeaderSize bytes.
func Header(in []byte) *gofuse.InHeader { return (*gofuse.InHeader)(unsafe.Pointer(&in[0])) }

// As returns a copy of the fixed part of a message. What the message lacks of it is zero.
func As[T any](message []byte) (fixed T) {
	copy(unsafe.Slice((*byte)(unsafe.Pointer(&fixed)), unsafe.Sizeof(fixed)), message)
	return fixed
}

// Refuse makes an answer that is only an error, and returns its length.
func Refuse(b []byte, unique uint64, code gofuse.Status) int {
	const size = int(unsafe.Sizeof(gofuse.OutHeader{}))
	*(*gofuse.OutHeader)(unsafe.Pointer(&b[0])) = gofuse.OutHeader{Length: uint32(size), Status: -int32(code), Unique: unique}
	return size
}

// OutHeaderSize is the length of what every answer and notification begins with.
const OutHeaderSize = 16

// Seal writes the header of an answer that has n bytes behind it, and returns the length of all.
func Seal(out []byte, unique uint64, n int, code gofuse.Status) int {
	if code != gofuse.OK {
		n = 0
	}
	n += OutHeaderSize
	*(*gofuse.OutHeader)(unsafe.Pointer(&out[0])) = gofuse.OutHeader{Length: uint32(n), Status: -int32(code), Unique: unique}
	return n
}

// FirstName is a name that ends with a zero byte.
func FirstName(b []byte) string {
	if i := bytes.IndexByte(b, 0); i >= 0 {
		b = b[:i]
	}
	return string(b)
}

// AnswerWith writes an answer with a body, and returns its length.
func AnswerWith[Out any](b []byte, unique uint64, body *Out) int {
	n := Refuse(b, unique, gofuse.OK)
	*(*Out)(unsafe.Pointer(&b[n])) = *body
	n += int(unsafe.Sizeof(*body))
	(*gofuse.OutHeader)(unsafe.Pointer(&b[0])).Length = uint32(n)
	return n
}

// MaxRequest is the most data in one READ or WRITE, bytes. The kernel's limit
// (fs.fuse.max_pages_limit) is usually the same.
const MaxRequest = 1 << 20

// FSType is the file system's type in /proc/mounts.
const FSType = "fuse.varve"

// Shards is the number of parts of a table of requests in work. Each has its own lock, so that requests on different
// processors seldom share one.
const Shards = 64

// ShardOf returns the shard of a request. The kernel numbers requests in steps of two.
func ShardOf(unique uint64) int { return int(unique / 2 % Shards) }
