package recorder

import (
	"fmt"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/feed"
	"github.com/varvefs/varve/internal/mount/statino"
	"github.com/varvefs/varve/master/state"
)

const reasonRecovered = "the masters were recovered from a backup or from one voter, which may have undone changes"

var kinds = map[state.ChangeKind]feed.Kind{
	state.NameCreated: feed.Create, state.NameLinked: feed.Link, state.NameCloned: feed.Clone,
	state.NameRestored: feed.Restore, state.NameRemoved: feed.Remove, state.NameRenamed: feed.Rename,
	state.NamesExchanged: feed.Exchange, state.DataWritten: feed.Write, state.AttrChanged: feed.Attrib,
}

// translator turns entries of the changelog into numbered records. It has no clock and does no I/O.
type translator struct {
	observer state.Observer
	emit     func(*feed.Record)
	seq      uint64 // of the last record
	time     int64  // of the entry that is being applied
}

// newTranslator records the changes below of, but not in skip, in the records behind seq.
func newTranslator(of string, skip inode.Ino, seq uint64, emit func(*feed.Record)) *translator {
	t := &translator{emit: emit, seq: seq}
	t.observer = state.Observer{Top: of, Skip: skip, Report: t.record}
	return t
}

func (t *translator) apply(s *state.State, e *state.Entry) {
	leap := s.Leapt()
	t.time = e.Time
	if t.observer.Apply(s, e); s.Leapt() != leap {
		t.emit(gap(t.next(), reasonRecovered))
	}
}

func (t *translator) next() feed.Cursor {
	t.seq++
	return feed.Cursor{Seq: t.seq, Time: t.time}
}

func (t *translator) record(c state.Change) {
	a, by := &c.Attr, c.By
	if a.Kind == inode.File && by.Mount == Program && by.Credential == "" { // a client may lie, but not about the key
		return
	}
	r := &feed.Record{
		Cursor: t.next(), Time: time.Unix(0, t.time).UTC(), Kind: kinds[c.Kind],
		Type: a.Kind.String(), Inode: statino.Numbering{}.OfIno(a.Ino), Mode: fmt.Sprintf("%04o", a.Mode),
		Owner: &a.Uid, Group: &a.Gid,
		Host: by.Host, Mount: by.Mount, Credential: by.Credential, Pid: by.Pid, Command: by.Command,
	}
	r.Path, r.Below = wholeOrBelow(c.Path)
	r.From, r.FromBelow = wholeOrBelow(c.From)
	if a.Kind == inode.File {
		r.Size = &a.Size
	}
	if by.Known {
		r.Uid = new(by.Uid)
	}
	t.emit(r)
}

// wholeOrBelow keeps a cut path out of the field of whole ones, where a reader would take it for the directory's.
func wholeOrBelow(p state.ObservedPath) (whole, below string) {
	if p.Cut {
		return "", p.Text
	}
	return p.Text, ""
}

func gap(at feed.Cursor, reason string) *feed.Record {
	return &feed.Record{Cursor: at, Time: time.Unix(0, at.Time).UTC(), Kind: feed.Gap, Reason: reason}
}
