package abi

import (
	"context"
	"errors"
	"math"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/statino"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// BlockSize is st_blksize: what stdio and many copy programs take for one
// read or write, so that it also decides how often they come to us.
const BlockSize = 64 << 10

// StatusOf is what the kernel is told about an error.
func StatusOf(err error) gofuse.Status {
	switch {
	case err == nil:
		return gofuse.OK
	case errors.Is(err, context.Canceled):
		return gofuse.EINTR
	}
	return gofuse.Status(status.Errno(err))
}

// StatusOfInode is StatusOf for a request about an inode. When the inode is
// gone, the kernel's name for it is out of date: ESTALE makes the kernel look
// the name up again, where ENOENT would be the program's answer.
func StatusOfInode(err error) gofuse.Status {
	if errors.Is(err, status.NotFound) {
		return gofuse.Status(unix.ESTALE)
	}
	return StatusOf(err)
}

// FillAttr writes a as stat(2) will show it.
func FillAttr(out *gofuse.Attr, a *inode.Attr, numbering statino.Numbering) {
	out.Ino = numbering.Of(a)
	out.Size = a.Size
	out.Blocks = a.Blocks
	out.Atime, out.Atimensec = splitTime(a.Atime)
	out.Mtime, out.Mtimensec = splitTime(a.Mtime)
	out.Ctime, out.Ctimensec = splitTime(a.Ctime)
	out.Mode = a.Kind.ModeType() | a.Mode&0o7777
	out.Nlink = a.Nlink
	out.Uid, out.Gid = a.Uid, a.Gid
	out.Rdev = a.Rdev
	out.Blksize = BlockSize
}

// FillStatx does the same for statx(2), with the time of birth.
func FillStatx(out *gofuse.Statx, a *inode.Attr, numbering statino.Numbering) {
	out.Mask = unix.STATX_BASIC_STATS | unix.STATX_BTIME
	out.AttributesMask = unix.STATX_ATTR_IMMUTABLE | unix.STATX_ATTR_APPEND
	if a.Extra&inode.Immutable != 0 {
		out.Attributes |= unix.STATX_ATTR_IMMUTABLE
	}
	if a.Extra&inode.AppendOnly != 0 {
		out.Attributes |= unix.STATX_ATTR_APPEND
	}
	out.Blksize = BlockSize
	out.Nlink = a.Nlink
	out.Uid, out.Gid = a.Uid, a.Gid
	out.Mode = uint16(a.Kind.ModeType() | a.Mode&0o7777)
	out.Ino = numbering.Of(a)
	out.Size = a.Size
	out.Blocks = a.Blocks
	for _, t := range []struct {
		to   *gofuse.SxTime
		from int64
	}{{&out.Atime, a.Atime}, {&out.Btime, a.Btime}, {&out.Ctime, a.Ctime}, {&out.Mtime, a.Mtime}} {
		t.to.Sec, t.to.Nsec = splitTime(t.from)
	}
	out.RdevMajor, out.RdevMinor = decodeDev(a.Rdev)
}

// FillStatfs writes r as statfs(2) will show it. If narrow, all counts fit into 32 bits: blocks are as large as that takes.
func FillStatfs(out *gofuse.StatfsOut, r *wire.StatDirReply, narrow bool) {
	const (
		largestBlock = 1 << 30
		// A master before 0.7.0 does not say how many more its memory holds.
		spareInodes = 1 << 32
	)
	block, most := uint64(4096), uint64(math.MaxUint64)
	if narrow {
		most = math.MaxInt32
	}
	for r.Total/block > most && block < largestBlock {
		block *= 2
	}
	used := min(r.Inodes, most)
	spare := min(r.FreeInodes, spareInodes, most-used)
	*out = gofuse.StatfsOut{
		Blocks:  min(r.Total/block, most),
		Bfree:   min(r.Free/block, most),
		Bavail:  min(r.Avail/block, most),
		Files:   used + spare,
		Ffree:   spare,
		Bsize:   uint32(block),
		Frsize:  uint32(block),
		NameLen: inode.NameMax,
	}
}

// decodeDev takes the kernel's 32-bit device number apart (new_decode_dev).
func decodeDev(dev uint32) (major, minor uint32) {
	return dev & 0xfff00 >> 8, dev&0xff | dev>>12&0xfff00
}

// splitTime cuts nanoseconds since 1970 into seconds and nanoseconds; before 1970
// the seconds are negative and the nanoseconds are not.
func splitTime(ns int64) (sec uint64, nsec uint32) {
	s, n := ns/1e9, ns%1e9
	if n < 0 {
		s, n = s-1, n+1e9
	}
	return uint64(s), uint32(n)
}

// JoinTime is the reverse of split; what does not fit is the nearest that does.
func JoinTime(sec uint64, nsec uint32) int64 {
	const most = int64(1<<63-1) / 1e9
	s := int64(sec)
	switch {
	case s >= most:
		return most * 1e9
	case s <= -most:
		return -most * 1e9
	}
	return s*1e9 + int64(nsec)
}

// Generation is the same for all inodes: their numbers are never used again.
const Generation = 1
