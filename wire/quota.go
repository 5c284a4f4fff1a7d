package wire

import (
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// A mount accepts bytes and names before the master knows of them. Where a quota counts them (inode.HasQuota) the master lends
// the mount a part of what is left, and takes it for used until the mount asks again.

// Borrow asks for more, or with Look only for BorrowReply.Dir. It replaces what the mount has borrowed for the same owners below the
// same directory with a quota. Reply: BorrowReply, or an error:
// QuotaExceeded; Busy while what mounts have borrowed, this one with it, stands in the way: ask again.
type Borrow struct {
	Look bool
	Ino  inode.Ino   // a directory, for what is made there; or a file
	Uid  uint32      // who owns it
	Gid  uint32      // and its group
	Held inode.Usage // what was accepted here for them, and the master may not know
	Need inode.Usage // more, for which a program waits

	// Of a write to a file that may have holes, whose need only the master knows: it is added to Need. End 0: there is none.
	Off  uint64
	End  uint64
	Size uint64 // of the file, here
}

func (*Borrow) Kind() Kind { return KindBorrow }
func (m *Borrow) Fields(c *codec.Codec) {
	c.Bool(&m.Look)
	codec.Uint(c, &m.Ino)
	c.U32(&m.Uid)
	c.U32(&m.Gid)
	usage(c, &m.Held)
	usage(c, &m.Need)
	c.U64(&m.Off)
	c.U64(&m.End)
	c.U64(&m.Size)
}

// BorrowReply says how much the mount may accept until it asks again.
type BorrowReply struct {
	Dir  inode.Ino   // the nearest directory with a quota, from the one asked about upwards; 0: none
	Need inode.Usage // what was needed, with that of the write
	Room inode.Usage // beyond Held and Need; NoLimit: as much as it likes
}

// NoLimit is the BorrowReply.Room of what is not limited.
const NoLimit = 1 << 62

func (*BorrowReply) Kind() Kind { return KindBorrowReply }
func (m *BorrowReply) Fields(c *codec.Codec) {
	codec.Uint(c, &m.Dir)
	usage(c, &m.Need)
	usage(c, &m.Room)
}

func usage(c *codec.Codec, u *inode.Usage) {
	for i := range u {
		c.U64(&u[i])
	}
}

// StatDir asks for the space and inodes that a directory may take, by the quotas that count what is in it. Reply: StatDirReply.
type StatDir struct{ Ino inode.Ino }

func (*StatDir) Kind() Kind              { return KindStatDir }
func (m *StatDir) Fields(c *codec.Codec) { codec.Uint(c, &m.Ino) }

// UnknownRoom is the size and the free space in a StatDirReply while chunkservers are lacking. With zero, a program that
// removes files until it sees room would remove all. An error would also fail those that only want the type of the file
// system.
const UnknownRoom = 1 << 50

// StatDirReply is StatFSReply for a directory.
type StatDirReply struct {
	Total      uint64 // bytes
	Free       uint64 // of what the quotas allow
	Avail      uint64 // the same, as far as there is space
	Inodes     uint64 // in use
	FreeInodes uint64 // NoLimit: nobody can tell
}

func (*StatDirReply) Kind() Kind { return KindStatDirReply }
func (m *StatDirReply) Fields(c *codec.Codec) {
	c.U64(&m.Total)
	c.U64(&m.Free)
	c.U64(&m.Avail)
	c.U64(&m.Inodes)
	c.U64(&m.FreeInodes)
}

// Questions about quotas. What they count is called by inode.UsageNames.
const (
	AskGetQuota   = "getquota"   // QuotaArgs; QuotaInfo, of limits nowhere set, too
	AskSetQuota   = "setquota"   // QuotaArgs; QuotaInfo, after the change
	AskListQuotas = "listquotas" // QuotaListArgs; QuotaList
	AskUsage      = "usage"      // UsageArgs; UsageList
)

// What a quota is for: QuotaArgs.Of and QuotaInfo.Of.
const (
	QuotaOfDir   = "dir"
	QuotaOfUser  = "user"
	QuotaOfGroup = "group"
)

// QuotaArgs names a quota and says what to change of it.
type QuotaArgs struct {
	Ino   uint64             `json:"ino,omitempty"` // of a directory
	Of    string             `json:"of"`
	ID    uint32             `json:"id,omitempty"`    // of a user or group
	Soft  map[string]*uint64 `json:"soft,omitempty"`  // new soft limits; null: none any more
	Hard  map[string]*uint64 `json:"hard,omitempty"`  // new hard limits
	Grace *uint32            `json:"grace,omitempty"` // seconds for which soft limits may be passed; 0: as many as usual
	User  *Asker             `json:"user,omitempty"`  // who asks; a mount puts it in
}

// QuotaInfo is one quota.
type QuotaInfo struct {
	Of     string            `json:"of"`
	ID     uint64            `json:"id"`             // of the user or group, or the inode of the directory
	Path   string            `json:"path,omitempty"` // of the directory
	Name   string            `json:"name,omitempty"` // of the user or group, if the master's host knows it
	Used   map[string]uint64 `json:"used"`
	Soft   map[string]uint64 `json:"soft"`
	Hard   map[string]uint64 `json:"hard"`
	Grace  uint32            `json:"grace_seconds"` // 0: DefaultGrace
	Passed map[string]int64  `json:"passed"`        // since when soft limits are passed, nanoseconds since 1970
}

// DefaultGrace is how many seconds a soft limit may be passed if nothing else was set.
const DefaultGrace = 7 * 24 * 3600

// QuotaListArgs asks for the quotas behind the first From.
type QuotaListArgs struct {
	From int `json:"from"`

	// Only those that concern this user and these groups; nil: all.
	User   *uint32  `json:"user,omitempty"`
	Groups []uint32 `json:"groups,omitempty"`
	Root   uint64   `json:"root,omitempty"` // as in Asker; a mount puts it in
}

// QuotaList is a part of all quotas. More come when it is asked for those from Next on, unless that is 0.
type QuotaList struct {
	Quotas []QuotaInfo `json:"quotas"`
	Next   int         `json:"next,omitempty"`
}

// UsageArgs asks what users or groups own, from the one with the number From on.
type UsageArgs struct {
	Of   string `json:"of"` // QuotaOfUser or QuotaOfGroup
	From uint32 `json:"from"`
	User *Asker `json:"user,omitempty"` // who asks; a mount puts it in
}

// OwnerUsage is what a user or group owns in the whole file system.
type OwnerUsage struct {
	Of   string            `json:"of"`
	ID   uint32            `json:"id"`
	Used map[string]uint64 `json:"used"`
}

// UsageList has owners by their numbers. More come when it is asked for those from Next on, unless that is 0.
type UsageList struct {
	Owners []OwnerUsage `json:"owners"`
	Next   uint32       `json:"next,omitempty"`
}

// QuotaStatus is what Status says of quotas.
type QuotaStatus struct {
	Total int         `json:"total"` // how many there are
	Worst []QuotaInfo `json:"worst"` // those that are exceeded or nearly so, and a few more; the fullest first
}
