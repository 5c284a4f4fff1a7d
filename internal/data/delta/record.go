// Package delta describes how one snapshot becomes another. A master lists the records, a sender adds the bytes, and
// a Sink takes both: the receiver of another cluster, or a stream (package stream, whose FORMAT.md has the rules).
// The package owns no state.
package delta

import (
	"fmt"
	"strings"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// ID stands for an inode within one delta, from its Bind or Make record on. So no table of IDs outlives a delta, source
// and target can change roles, and no record can name anything outside the directory.
type ID uint32

// Root is the directory that the snapshots were taken of.
const Root ID = 0

// Op says what a record does. None changes anything but what it names, not even a time. Applying the records again from
// any earlier Position on gives the same tree.
type Op uint8

// The ops. The numbers are on the wire and on disk: append only.
const (
	// Bind gives ID to what the base has under Name in Dir. It may be repeated.
	Bind Op = iota + 1
	// Remove removes Name from Dir, if it still names the inode that it does in the base. That inode and all below it
	// live on to the end of the delta, for Link. All removals come first.
	Remove
	// Link gives an inode of the base the name Name in Dir. A directory is moved there.
	Link
	// Make gives a new inode Name in Dir. It has Kind, Rdev, and Value as the target of a symbolic link; until its Set it
	// is root's, with mode 0. Each of its hard links has a Make, and one of them is followed by the rest of its records.
	Make
	// Truncate shortens a file to Size. Truncation to 0 undoes an earlier Lose.
	Truncate
	// Chunk announces the extents that differ in chunk Index of a file, whose Size it will be. The first Common bytes of
	// the file are as in the base so far, and the rest is a hole.
	Chunk
	// Set gives an inode Attr and, if it is a file, Size. It removes all extended attributes.
	Set
	// Xattr sets the extended attribute Name to Value. An inode's Xattr records follow its Set.
	Xattr
	// Lose says that the sender cannot read a file; Value is why. The file is then empty and has mode 0, whatever Chunk
	// and Set say, in this and in later snapshots.
	Lose
	// Share stands in place of a Chunk and its extents: the target has these bytes already, as the chunk that From names.
	// Streams have none, so that each of their files can be extracted alone.
	Share

	endOfOps
)

// MaxLost is how many files of a snapshot may be unreadable at the sender (see Lose).
const MaxLost = 1000

var opNames = [endOfOps]string{"", "bind", "remove", "link", "make", "truncate", "chunk", "set", "xattr", "lose", "share"}

func (o Op) String() string {
	if o == 0 || o >= endOfOps {
		return fmt.Sprint("op ", uint8(o))
	}
	return opNames[o]
}

// Counts reports whether records with this Op are counted in a Position. The counted records are the same whenever a
// delta is sent, except that a Share and a Chunk can stand for each other.
func (o Op) Counts() bool { return o != Bind && o != Lose }

// Attr is the attributes that a Set record sets. Storage class, trash time and quotas are not transferred.
type Attr struct {
	Mode, Uid, Gid             uint32
	Extra                      inode.Extra
	Atime, Mtime, Ctime, Btime int64
}

// Record is one step of a delta. Its Op says which fields are used.
type Record struct {
	Op           Op
	Kind         inode.Kind
	ID, Dir      ID
	Name, Value  string
	Rdev, Index  uint32
	Size, Common uint64
	Attr         Attr
	From         Origin
}

// Origin names the chunk whose bytes a Share record reuses. Both chunks have the same length.
type Origin struct {
	ID    ID
	Index uint32
	New   bool // as the file is after its Set in this delta; otherwise as it is in the base
}

// MinRecord is the length of the shortest encoded record.
const MinRecord = 9

// Bytes returns an upper bound of the record's encoded length.
func (r *Record) Bytes() int { return 64 + len(r.Name) + len(r.Value) }

// Fields encodes or decodes the record. Call Check on a record that was decoded from outside input.
func (r *Record) Fields(c *codec.Codec) {
	c.U8((*uint8)(&r.Op))
	c.U32((*uint32)(&r.ID))
	switch r.Op {
	case Bind, Remove, Link, Make:
		c.U32((*uint32)(&r.Dir))
		if c.Str(&r.Name, inode.NameMax); r.Op == Make {
			c.U8((*uint8)(&r.Kind))
			c.U32(&r.Rdev)
			c.Str(&r.Value, inode.TargetMax)
		}
	case Truncate:
		c.U64(&r.Size)
	case Chunk:
		c.U32(&r.Index)
		c.U64(&r.Size)
		c.U64(&r.Common)
	case Share:
		c.U32(&r.Index)
		c.U64(&r.Size)
		c.U32((*uint32)(&r.From.ID))
		c.U32(&r.From.Index)
		c.Bool(&r.From.New)
	case Set:
		c.U64(&r.Size)
		r.Attr.fields(c)
	case Xattr:
		c.Str(&r.Name, inode.NameMax)
		c.Str(&r.Value, inode.XattrMax)
	case Lose:
		c.Str(&r.Value, inode.XattrMax)
	default:
		if c.Decoding() {
			c.Fail(status.Errorf(status.BadMessage, "a record has the unknown %v", r.Op))
		}
	}
}

func (a *Attr) fields(c *codec.Codec) {
	c.U32(&a.Mode)
	c.U32(&a.Uid)
	c.U32(&a.Gid)
	c.U8((*uint8)(&a.Extra))
	for _, t := range [...]*int64{&a.Atime, &a.Mtime, &a.Ctime, &a.Btime} {
		c.I64(t)
	}
}

// Check refuses a record that is invalid by itself, whatever the tree that it is applied to.
func (r *Record) Check() error {
	if fault := r.fault(); fault != "" {
		return status.Errorf(status.BadMessage, "the record (%v) %s", r, fault)
	}
	return nil
}

func (r *Record) fault() string {
	switch {
	case r.Op == 0 || r.Op >= endOfOps:
		return "is unknown"
	case r.Op <= Make && (r.Name == "" || r.Name == "." || r.Name == ".." || strings.ContainsAny(r.Name, "/\x00")):
		return "names something outside its directory"
	case r.ID == Root && r.Op != Remove && r.Op != Set && r.Op != Xattr:
		return "cannot be about the top directory"
	case r.Op == Make && (r.Kind < inode.File || r.Kind > inode.BlockDev):
		return "has an unknown type of file"
	case r.Op == Make && ((r.Kind == inode.Symlink) == (r.Value == "") || strings.Contains(r.Value, "\x00")):
		return "has a wrong target"
	case r.Size > inode.SizeMax, (r.Op == Chunk || r.Op == Share) && (uint64(r.Index)*chunk.Size >= r.Size || r.Common > r.Size):
		return "lies beyond the end of a file"
	case r.Attr.Mode > 0o7777:
		return "has a wrong mode"
	case r.Op == Xattr && (r.Name == "" || strings.Contains(r.Name, "\x00")):
		return "has a wrong name"
	case r.Op == Xattr && inode.IsACL(r.Name):
		if list, err := inode.ParseACL([]byte(r.Value)); err != nil || len(list) == 0 {
			return "has a wrong ACL"
		}
	}
	return ""
}

func (r *Record) String() string {
	var more string
	switch a := &r.Attr; r.Op {
	case Remove:
		return fmt.Sprintf("remove %d/%q", r.Dir, r.Name)
	case Bind, Link:
		more = fmt.Sprintf("%d/%q", r.Dir, r.Name)
	case Make:
		more = fmt.Sprintf("%d/%q %v %d %q", r.Dir, r.Name, r.Kind, r.Rdev, r.Value)
	case Truncate:
		more = fmt.Sprint(r.Size)
	case Chunk:
		more = fmt.Sprintf("index %d size %d common %d", r.Index, r.Size, r.Common)
	case Share:
		more = fmt.Sprintf("index %d size %d from %d index %d new %t", r.Index, r.Size, r.From.ID, r.From.Index, r.From.New)
	case Set:
		more = fmt.Sprintf("size %d mode %04o owner %d:%d flags %d times %d %d %d %d",
			r.Size, a.Mode, a.Uid, a.Gid, a.Extra, a.Atime, a.Mtime, a.Ctime, a.Btime)
	case Xattr:
		more = fmt.Sprintf("%q %.40q", r.Name, r.Value)
	case Lose:
		more = fmt.Sprintf("%.200q", r.Value)
	}
	return fmt.Sprintf("%v %d %s", r.Op, r.ID, more)
}
