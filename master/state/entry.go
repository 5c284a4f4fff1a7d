package state

import (
	"fmt"

	"github.com/varvefs/varve/codec"
)

// Entry is one line of the changelog.
type Entry struct {
	Time    int64  // nanoseconds since 1970, by the leader's clock
	Session uint64 // who asked; 0: the master itself
	Seq     uint64 // at-most-once number of the session's request, 0: none
	Done    uint64 // the session has the replies of all Seq up to this one
	Op      Op

	Checkpoint *Checkpoint // of the tool's command that it belongs to, in place of Seq; nil: none
}

// hasCheckpoint is set in the stored code of an entry with a Checkpoint.
const hasCheckpoint = 1 << 15

// Op is one kind of change. All implementations are in this package, and have a row in ops.go.
//
// An op is not the request of package wire that has its name. That says what a mount wants and believes; the op has
// what the master has decided: who keeps an inode, whether a chunk has found a place, the new version. And each of the
// two formats has to stay as it is when the other one grows.
type Op interface {
	codec.Fields
	// Code is the number under which the op is written to the changelog.
	Code() OpCode
	// String is the op as in a changelog line: NAME(arguments).
	String() string
	// apply checks everything first and then changes the state; when it sets
	// r.Code it has changed nothing.
	apply(s *State, e *Entry, r *Result)
}

// OpCode numbers the ops in the changelog. A code whose layout must change gets
// a successor; it is never redefined.
type OpCode uint16

// The op codes. They are on disk: append only.
const (
	OpNop OpCode = iota + 1
	OpMake
	OpRemove
	OpRename
	OpLink
	OpSetAttr
	OpSetMany
	OpSetXattr
	OpRemoveXattr
	OpLease
	OpLeaseFail
	OpCommit
	OpLeaseDrop
	OpSessionOpen
	OpSessionClose
	OpReleaseHold
	OpServerSeen
	OpServerForget
	OpSetCluster
	OpReserve
	OpLeap
	OpAdopt
	OpReassignLease

	OpSetExtra OpCode = 30
	OpPunch    OpCode = 80
	OpMaintain OpCode = 90

	OpUnshare      OpCode = 60
	OpShare        OpCode = 61
	OpSnapshot     OpCode = 62
	OpSnapshotStep OpCode = 63
	OpSnapshotEnd  OpCode = 64
	OpKeep         OpCode = 65
	OpDropCopied   OpCode = 66

	OpCheckedSnapshot OpCode = 67
	OpSparseLease     OpCode = 68
	OpSparseSetAttr   OpCode = 69
	OpSubstitute      OpCode = 81
)

// Fields encodes the op's code, who asked and when, and the op.
func (e *Entry) Fields(c *codec.Codec) {
	var code OpCode
	if !c.Decoding() {
		if code = e.Op.Code(); e.Checkpoint != nil {
			code |= hasCheckpoint
		}
	}
	c.U16((*uint16)(&code))
	c.I64(&e.Time)
	c.U64(&e.Session)
	c.U64(&e.Seq)
	c.U64(&e.Done)
	if code&hasCheckpoint != 0 {
		orNew(&e.Checkpoint).fields(c)
	}
	if c.Decoding() {
		if e.Op = newOp(code &^ hasCheckpoint); e.Op == nil {
			c.Fail(fmt.Errorf("unknown op code %d: %w", code, codec.ErrNewer))
			return
		}
	}
	e.Op.Fields(c)
}

// moment is when an op happened: by the mount's clock when it says so (a mount
// that has shown times before they were logged must find the same ones later),
// otherwise by the leader's.
func (e *Entry) moment(own int64) int64 {
	if own != 0 {
		return own
	}
	return e.Time
}

// AppendEntry encodes e behind dst. Encoded entries can be concatenated: a batch
// is one after the other.
func AppendEntry(dst []byte, e *Entry) []byte { return codec.Append(dst, e) }

// DecodeEntry decodes the first entry of b and returns what follows it.
func DecodeEntry(b []byte) (Entry, []byte, error) {
	var e Entry
	rest, err := codec.DecodePrefix(b, &e)
	if err != nil {
		return Entry{}, nil, err
	}
	return e, rest, nil
}

// DecodeBatch decodes all the entries of b.
func DecodeBatch(b []byte) ([]Entry, error) {
	var list []Entry
	for len(b) > 0 {
		e, rest, err := DecodeEntry(b)
		if err != nil {
			return nil, fmt.Errorf("entry %d of the batch: %w", len(list), err)
		}
		list = append(list, e)
		b = rest
	}
	return list, nil
}

// String is the changelog line: seconds, a bar and the op.
func (e *Entry) String() string {
	if e.Checkpoint != nil {
		return fmt.Sprintf("%d|%s+%s", e.Time/1e9, e.Op, e.Checkpoint)
	}
	return fmt.Sprintf("%d|%s", e.Time/1e9, e.Op)
}

// Line is the changelog line with what came of it, as mfsmaster writes it:
// the inode that was made or touched, or the name of the error.
func (e *Entry) Line(r *Result) string {
	switch {
	case r.Code != 0:
		return fmt.Sprintf("%s:%s", e, r.Code.String())
	case r.Session != 0:
		return fmt.Sprintf("%s:%d", e, r.Session)
	case r.Ino != 0:
		return fmt.Sprintf("%s:%d", e, r.Ino)
	}
	return e.String()
}
