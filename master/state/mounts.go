package state

import (
	"fmt"
	"slices"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// These op codes are on disk, as all are.
const (
	OpSessionExpiry OpCode = 244
	OpSessionRoot   OpCode = 245
	OpSessionLoss   OpCode = 246
)

// tableMounts begins the names of mountTables. An image has only those that are not empty.
const tableMounts = "mounts."

// mountTables let a mount outlast an outage, and the removal of its root.
type mountTables struct {
	expired  pairs[uint64, int64]     // session -> when it last did
	returned pairs[uint64, int64]     // session -> when its mount last came back from that
	lost     pairs[uint64, Losses]    // expired session -> what it has lost since
	roots    pairs[uint64, inode.Ino] // session -> its root
	// watched has roots of sessions and credentials. One that was removed leads to the directory that stands for it in
	// the trash, the others to 0.
	watched pairs[inode.Ino, inode.Ino]

	summaries summaries
	outages   outages
}

func (t *mountTables) tables() []named {
	return []named{
		{tableMounts + "expired", &t.expired}, {tableMounts + "roots", &t.roots}, {tableMounts + "watched", &t.watched},
		{tableMounts + "returned", &t.returned}, {tableMounts + "lost", &t.lost},
	}
}

func (t *mountTables) closed(session uint64, now int64) {
	t.outages.end(session, t.lost.get(session)&LostLease != 0, now)
	t.expired.drop(session)
	t.returned.drop(session)
	t.lost.drop(session)
	t.roots.drop(session)
	t.summaries.drop(session)
}

// SessionExpiry notes that the lease of a session has run out, or that its mount is back. An expired session uses no
// capability, so a new leader does not wait for it.
type SessionExpiry struct {
	ID      uint64
	Expired bool
}

// Code is OpSessionExpiry.
func (*SessionExpiry) Code() OpCode { return OpSessionExpiry }

// Fields encodes and decodes.
func (o *SessionExpiry) Fields(c *codec.Codec) {
	c.U64(&o.ID)
	c.Bool(&o.Expired)
}

func (o *SessionExpiry) String() string { return fmt.Sprintf("SESEXPIRY(%d,%t)", o.ID, o.Expired) }

func (o *SessionExpiry) apply(s *State, e *Entry, r *Result) {
	switch {
	case s.session(o.ID) == nil:
		r.Code = status.Stale
	case o.Expired:
		s.mounts.expired.put(o.ID, e.Time)
		s.mounts.lost.put(o.ID, s.mounts.lost.get(o.ID)|LostLease)
	default:
		s.mounts.returned.put(o.ID, e.Time)
		s.mounts.lost.drop(o.ID)
	}
}

// ExpiredAt is when a session has expired, in nanoseconds since 1970; 0: it has not, or its mount is back.
func ExpiredAt(s *State, session uint64) int64 {
	if o := OutageOf(s, session); o.Lost&LostLease != 0 {
		return o.Expired
	}
	return 0
}

// Outage is the last expiry of a session. Times are nanoseconds since 1970; 0: never.
type Outage struct {
	Expired  int64
	Returned int64  // from this expiry, or from the one before
	Lost     Losses // since then
}

// OutageOf returns the last expiry of a session.
func OutageOf(s *State, session uint64) Outage {
	return Outage{s.mounts.expired.get(session), s.mounts.returned.get(session), s.mounts.lost.get(session)}
}

// Losses is what a session may have lost without its mount's knowledge.
type Losses uint64

// These bits are on disk.
const (
	LostLease Losses = 1 << iota // it has expired
	LostWrite                    // the capability W on some file
	LostLock                     // some advisory lock
)

// SessionLoss tells later leaders which claims of a session they must not believe.
type SessionLoss struct {
	ID   uint64
	Lost Losses
}

// Code is OpSessionLoss.
func (*SessionLoss) Code() OpCode { return OpSessionLoss }

// Fields encodes and decodes.
func (o *SessionLoss) Fields(c *codec.Codec) {
	c.U64(&o.ID)
	codec.Uint(c, &o.Lost)
}

func (o *SessionLoss) String() string { return fmt.Sprintf("SESLOSS(%d,%d)", o.ID, o.Lost) }

func (o *SessionLoss) apply(s *State, _ *Entry, r *Result) {
	if s.session(o.ID) == nil {
		r.Code = status.Stale
		return
	}
	s.mounts.lost.put(o.ID, s.mounts.lost.get(o.ID)|o.Lost)
}

// SessionRoot records the root of a session. From then on it follows that directory through the trash, and so does the
// root of its credential.
type SessionRoot struct {
	ID   uint64
	Root inode.Ino
}

// Code is OpSessionRoot.
func (*SessionRoot) Code() OpCode { return OpSessionRoot }

// Fields encodes and decodes.
func (o *SessionRoot) Fields(c *codec.Codec) {
	c.U64(&o.ID)
	codec.Uint(c, &o.Root)
}

func (o *SessionRoot) String() string { return fmt.Sprintf("SESROOT(%d,%d)", o.ID, o.Root) }

func (o *SessionRoot) apply(s *State, _ *Entry, r *Result) {
	if s.session(o.ID) == nil {
		r.Code = status.Stale
		return
	}
	t := &s.mounts
	t.roots.put(o.ID, o.Root)
	var dirs []inode.Ino
	for _, p := range t.roots.list {
		dirs = append(dirs, p.value)
	}
	for _, k := range s.credentials.list {
		dirs = append(dirs, k.Rule.Root)
	}
	slices.Sort(dirs)
	before := t.watched
	t.watched.list = nil // without those that are roots no longer
	for _, dir := range dirs {
		t.watched.put(dir, before.get(dir))
	}
}

// RootOf is the root of a session; 0: SessionRoot has recorded none.
func RootOf(s *State, session uint64) inode.Ino { return s.mounts.roots.get(session) }

// removed notes which directory of the trash stands for one that is removed.
func (t *mountTables) removed(dir, inTrash inode.Ino) {
	if _, ok := t.watched.find(dir); ok {
		t.watched.put(dir, inTrash)
	}
}

// restoreRoots gives a restored directory, which has a new number, to the sessions and credentials whose root it was.
func restoreRoots(s *State, inTrash, dir inode.Ino) {
	t := &s.mounts
	i := slices.IndexFunc(t.watched.list, func(p pair[inode.Ino, inode.Ino]) bool { return p.value == inTrash })
	if i < 0 {
		return
	}
	old := t.watched.list[i].key
	t.watched.drop(old)
	t.watched.put(dir, 0)
	s.Trash().renumberTenant(old, dir)
	for _, ses := range s.sessions {
		if t.roots.get(ses.info.ID) == old {
			t.roots.put(ses.info.ID, dir)
		}
		if ses.info.Root == old {
			ses.info.Root = dir
		}
	}
	for _, was := range s.credentials.list {
		if was.Rule.Root != old {
			continue
		}
		k := *was
		if k.Rule.Root = dir; k.Export != nil && k.Export.Dir == old {
			k.Export = new(*k.Export)
			k.Export.Dir = dir
		}
		s.credentials.put(k)
	}
}
