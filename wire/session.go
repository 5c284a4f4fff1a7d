package wire

import (
	"time"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
)

// SessionOpen begins or takes up a mount's session. After a lost connection the
// mount sends its number and all that must outlive the connection. What it says
// is true at the moment of sending: one that was overtaken by a later one of the
// same session (a greater Try) is refused with Again.
type SessionOpen struct {
	Session  uint64 // 0: a new one
	Try      uint64 // grows with every SessionOpen of the mount
	Host     string // for status
	Mount    string // mount point, for status
	Path     string // directory of the file system that is the mount's root
	ReadOnly bool
	Held     []Held // files that are open or have unwritten data
	Locks    []HeldLock
	// Lapsed is how long ago the session's lease ran out; 0: it lasts. Since then the master may have granted to other
	// mounts what this one holds.
	Lapsed time.Duration
	// Root is the mount's root, if it has had a session. With a credential it counts in place of Path.
	Root inode.Ino
	// Successor says that the process which had the session is dead. The master gives up its requests, repeats the
	// revocations that it has not answered, and leaves the session R and D also on what Held does not name.
	Successor bool
	// Probe only asks whether the session could be taken up. Nothing changes.
	Probe bool
	// More says that the message has only Locks, which belong to the next SessionOpen on the connection. Reply: Empty.
	More bool
	// Cached, if it is not empty, has the inodes on which the mount may hold R and D without naming them in Held. It is for
	// a new leader, which asks for the list later: see ListCached.
	Cached inode.Filter
	// Timeline is what the mount has seen of the changelog. With the feature Release6.
	Timeline Timeline
	// Finish says that the mount is dead, and that the next one only replays its changes and ends the session. With the
	// feature Release7.
	Finish bool
	// Mode names the slower modes of the mount, for status. With the feature Release7.
	Mode string
	// LastSeq and LastTime are the mount's last request ID and its clock, if its lease has run out. It has made no async
	// operation since, so one up to either of them may be older than changes of other mounts. With the feature Release7.
	LastSeq  uint64
	LastTime int64
}

// MaxHeldLocks is how many locks a SessionOpen or its reply has room for, beside the rest.
const MaxHeldLocks = 60_000

// HeldLock is an advisory lock that a process on the mount's host holds: a master
// that begins to lead knows of none.
type HeldLock struct {
	Ino   inode.Ino
	Owner uint64
	Pid   uint32
	Flock bool
	Type  uint8 // LockRead or LockWrite
	Start uint64
	End   uint64
}

func (l *HeldLock) Fields(c *codec.Codec) {
	codec.Uint(c, &l.Ino)
	c.U64(&l.Owner)
	c.U32(&l.Pid)
	c.Bool(&l.Flock)
	c.U8(&l.Type)
	c.U64(&l.Start)
	c.U64(&l.End)
}

// Held is one inode that a mount cannot forget: it is open there, or the mount
// still has changes of it that the master does not know (right W).
type Held struct {
	Ino    inode.Ino
	Rights inode.Rights
	Open   bool
}

func (*SessionOpen) Kind() Kind { return KindSessionOpen }
func (m *SessionOpen) Fields(c *codec.Codec) {
	c.U64(&m.Session)
	c.U64(&m.Try)
	c.Str(&m.Host, maxText)
	c.Str(&m.Mount, maxText)
	c.Str(&m.Path, maxText)
	c.Bool(&m.ReadOnly)
	codec.List(c, &m.Held, maxItems, 17, func(c *codec.Codec, h *Held) {
		codec.Uint(c, &h.Ino)
		codec.Uint(c, &h.Rights)
		c.Bool(&h.Open)
	})
	codec.List(c, &m.Locks, maxItems, 38, func(c *codec.Codec, l *HeldLock) { l.Fields(c) })
	if has(c, Negotiation) {
		c.I64((*int64)(&m.Lapsed))
	}
	if has(c, Credentials) {
		codec.Uint(c, &m.Root)
	}
	if has(c, Successors) {
		c.Bool(&m.Successor)
		c.Bool(&m.Probe)
	}
	if has(c, Release5) {
		c.Bool(&m.More)
		codec.List(c, (*[]uint64)(&m.Cached), inode.MaxFilter, 8, (*codec.Codec).U64)
	}
	if has(c, Release6) {
		c.U64(&m.Timeline.Forks)
		markFields(c, &m.Timeline.Seen)
	}
	if has(c, Release7) {
		c.Bool(&m.Finish)
		c.Str(&m.Mode, maxText)
		c.U64(&m.LastSeq)
		c.I64(&m.LastTime)
	}
}

// SessionReply grants the session. Rights last until LeaseMillis after the last
// Ping was sent; a mount that cannot reach the master by then drops them all.
// Kept lists the Held inodes whose rights the master confirmed; the rights of
// the others are gone.
type SessionReply struct {
	Session     uint64
	Root        inode.Ino
	LeaseMillis uint32
	Epoch       uint64
	Cluster     string
	Kept        []Held
	LocksLost   bool // the mount has lost the locks that it claims, and opens the session again without them

	Rule *auth.Rule // of the mount's credential; nil: it has the cluster key
	// Unlocked are claimed locks that the rule has ended, and with them all others of the same owner on the same file.
	Unlocked []HeldLock
	// Reserved tells a successor the inode numbers that the session has not used yet.
	Reserved []inode.Ino
	// KeptCached says that the mount keeps R and D on the inodes that its Held has not named; see SessionOpen.Cached.
	KeptCached bool
	// Forked says that the changelog does not continue SessionOpen.Timeline. With the feature Release6.
	Forked bool
}

func (*SessionReply) Kind() Kind { return KindSessionReply }
func (m *SessionReply) Fields(c *codec.Codec) {
	c.U64(&m.Session)
	codec.Uint(c, &m.Root)
	c.U32(&m.LeaseMillis)
	c.U64(&m.Epoch)
	c.Str(&m.Cluster, maxText)
	codec.List(c, &m.Kept, maxItems, 17, func(c *codec.Codec, h *Held) {
		codec.Uint(c, &h.Ino)
		codec.Uint(c, &h.Rights)
		c.Bool(&h.Open)
	})
	if has(c, Negotiation) {
		c.Bool(&m.LocksLost)
	}
	if has(c, Credentials) {
		codec.Optional(c, &m.Rule)
		codec.List(c, &m.Unlocked, maxItems, 38, func(c *codec.Codec, l *HeldLock) { l.Fields(c) })
	}
	if has(c, Successors) {
		codec.List(c, &m.Reserved, maxItems, 8, codec.Uint[inode.Ino])
	}
	if has(c, Release5) {
		c.Bool(&m.KeptCached)
	}
	if has(c, Release6) {
		c.Bool(&m.Forked)
	}
}

// SessionClose ends a session cleanly: rights, locks and open files are given up. Reply: Empty.
type SessionClose struct{}

func (*SessionClose) Kind() Kind          { return KindSessionClose }
func (*SessionClose) Fields(*codec.Codec) {}

// Ping renews the session lease. Reply: PingReply; masters that know no such message answer Empty.
type Ping struct{}

func (*Ping) Kind() Kind          { return KindPing }
func (*Ping) Fields(*codec.Codec) {}

// Recall is a call of the master to a mount that holds rights somebody else's
// request conflicts with. The mount answers with RecallReply when it no longer
// uses what was recalled and has told the master all it did under it.
type Recall struct{ Items []RecallItem }

// RecallItem: the mount may keep the rights Keep on Ino. When Names is not
// empty, only these names in directory Ino have changed and D is kept but for
// them (a complete listing is void). Keep D on a file says that its bytes stay as they are: a mount that answers that
// it has the file open is asked again before they change. That needs the feature Release6.
type RecallItem struct {
	Ino   inode.Ino
	Keep  inode.Rights
	Names []string
}

func (*Recall) Kind() Kind { return KindRecall }
func (m *Recall) Fields(c *codec.Codec) {
	codec.List(c, &m.Items, maxItems, 20, func(c *codec.Codec, r *RecallItem) {
		codec.Uint(c, &r.Ino)
		codec.Uint(c, &r.Keep)
		codec.List(c, &r.Names, maxItems, 4, func(c *codec.Codec, s *string) { c.Str(s, maxName) })
	})
}

// RecallReply lists those of the recalled inodes that are open in the mount:
// the master keeps them when their last name goes, until Release.
type RecallReply struct{ Open []inode.Ino }

func (*RecallReply) Kind() Kind { return KindRecallReply }
func (m *RecallReply) Fields(c *codec.Codec) {
	codec.List(c, &m.Open, maxItems, 8, func(c *codec.Codec, i *inode.Ino) { codec.Uint(c, i) })
}
