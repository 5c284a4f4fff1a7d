package wire

import "github.com/varvefs/varve/codec"

// Call is what programs ask a mount for.
type Call uint8

// The calls. The numbers are on the wire: append only. The first sixteen are the columns of 'mfscli -SMO', in its order.
const (
	CallStatFS Call = iota
	CallGetAttr
	CallSetAttr
	CallLookup
	CallMkdir
	CallRmdir
	CallSymlink
	CallReadlink
	CallMknod
	CallUnlink
	CallRename
	CallLink
	CallReadDir
	CallOpen
	CallRead
	CallWrite
	CallCreate
	CallTruncate // which is a setattr, too
	CallFsync
	CallFlush // a descriptor was closed
	CallLock
	CallGetXattr
	CallSetXattr
	CallListXattr
	CallRemoveXattr
	CallAllocate
	CallCopy  // copy_file_range
	CallSeek  // for data or a hole
	CallKinds // count
)

// CallNames are what OperationList calls them.
var CallNames = [CallKinds]string{
	"statfs", "getattr", "setattr", "lookup", "mkdir", "rmdir", "symlink", "readlink", "mknod", "unlink", "rename", "link", "readdir", "open", "read", "write",
	"create", "truncate", "fsync", "flush", "lock", "getxattr", "setxattr", "listxattr", "removexattr", "allocate", "copy", "seek",
}

// Activity tells the master what programs did through a mount since it was told last, some seconds ago. A mount
// on which nothing happens says so once. Reply: ActivityReply. Masters of older versions answer Unsupported.
type Activity struct {
	Nanos uint64 // since then
	Did   Usage
	This  []uint64 // by Call, in the hour by the clock that has begun
	Last  []uint64 // and in the one before it
	// The busiest, while ActivityReply.Watch asks for them.
	Watched uint64  // nanoseconds for which they were counted; 0: they were not
	Users   []Usage // by user
	Files   []Usage // by inode
	// Flushed counts the bytes that chunkservers have accepted of files whose W was being revoked. Release5.
	Flushed uint64
}

// Usage is what somebody did, or what was done with a file.
type Usage struct {
	ID      uint64
	Ops     uint64
	Read    uint64 // bytes
	Written uint64
}

// MaxBusy bounds Activity.Users and Files.
const MaxBusy = 50

func (*Activity) Kind() Kind { return KindActivity }
func (m *Activity) Fields(c *codec.Codec) {
	c.U64(&m.Nanos)
	m.Did.fields(c)
	for _, list := range []*[]uint64{&m.This, &m.Last} {
		codec.List(c, list, 256, 8, func(c *codec.Codec, n *uint64) { c.U64(n) })
	}
	c.U64(&m.Watched)
	for _, list := range []*[]Usage{&m.Users, &m.Files} {
		codec.List(c, list, MaxBusy, 32, func(c *codec.Codec, u *Usage) { u.fields(c) })
	}
	if has(c, Release5) {
		c.U64(&m.Flushed)
	}
}

func (u *Usage) fields(c *codec.Codec) {
	c.U64(&u.ID)
	c.U64(&u.Ops)
	c.U64(&u.Read)
	c.U64(&u.Written)
}

// ActivityReply says for how long the mount is to note who is busy; 0: nobody wants to know.
type ActivityReply struct{ WatchMillis uint32 }

func (*ActivityReply) Kind() Kind              { return KindActivityReply }
func (m *ActivityReply) Fields(c *codec.Codec) { c.U32(&m.WatchMillis) }

// Weight orders users and files by how busy they are: 64 KiB count as much as a call.
func (u *Usage) Weight() uint64 { return u.Ops + (u.Read+u.Written)>>16 }
