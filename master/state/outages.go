package state

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// A mount whose session has expired may still have async operations to send. They must not undo what others have done
// since, and the hosts' clocks cannot tell what that is.
//
// So the state has a logical clock, which advances at each expiry. While the state has an outage, each change of an
// inode stores that clock in the high bits of the inode's Attr.Gen. This is its version, which it shares with other
// inodes (traits.go). A version from the expiry on means a later change. The mount's own changes get values of the
// clock that no other change gets, so they count for other sessions and not for this one.
//
// The outages of a session that ends while it is expired stay for a day, since its mount may return with a new session
// and the writes of the old one.
//
// The bit below the version says that the file's bytes have changed since the latest expiry, and not only its attributes.

// OpSessionOutage is the code of SessionOutage.
const OpSessionOutage OpCode = 420

const sectionOutages = tableMounts + "outages"

// maxVersion leaves room for that bit.
const maxVersion = genHigh >> 1

// Past these bounds some operations are refused although nobody has overtaken them.
const (
	maxOutages     = 8 // of one session
	maxOwnVersions = 8 // of one outage
)

// endedKeep is for how many nanoseconds the outages of an ended session are kept, at least.
const endedKeep int64 = 24 * 3600 * 1e9

// AsyncOp places an async operation among those of its mount.
type AsyncOp struct {
	Seq  uint64 // its request ID
	Time int64  // when a program made the change, by the mount's clock
}

// SessionOutage is a SessionExpiry that also advances the logical clock, or says which operations are from before.
type SessionOutage struct {
	SessionExpiry
	Last AsyncOp // at the return: a bound of the operations from before the expiry; zero: the mount cannot tell
}

// Code is OpSessionOutage.
func (*SessionOutage) Code() OpCode { return OpSessionOutage }

// Fields encodes and decodes.
func (o *SessionOutage) Fields(c *codec.Codec) {
	o.SessionExpiry.Fields(c)
	c.U64(&o.Last.Seq)
	c.I64(&o.Last.Time)
}

func (o *SessionOutage) String() string {
	return fmt.Sprintf("SESOUTAGE(%d,%t,%d,%d)", o.ID, o.Expired, o.Last.Seq, o.Last.Time)
}

func (o *SessionOutage) apply(s *State, e *Entry, r *Result) {
	t, away := &s.mounts.outages, ExpiredAt(s, o.ID) != 0
	o.SessionExpiry.apply(s, e, r)
	switch own := t.of(o.ID); {
	case r.Code != 0:
	case o.Expired && !away:
		t.begin(o.ID, e.Time)
	case !o.Expired && away && len(own) > 0 && o.Last != AsyncOp{}:
		own[len(own)-1].last = o.Last
	}
}

// outages has the latest expiries of each session.
type outages struct {
	clock   outageClock
	list    []outage      // by session, and then by time
	changed []inodeChange // by the current entry
}

// inodeChange is the slot of an inode, and whether its bytes have changed.
type inodeChange struct {
	slot    uint32
	written bool
}

// version splits the high bits of Attr.Gen.
func (t *traits) version() (version uint32, written bool) {
	return uint32(t.genAbove() >> 1), t.genAbove()&1 != 0
}

// outageClock is the logical clock.
type outageClock struct {
	now    uint32 // the version that a change gets
	expiry uint32 // now at the latest expiry
}

func (k *outageClock) fields(c *codec.Codec) {
	c.U32(&k.now)
	c.U32(&k.expiry)
}

// outage is one expiry of a session.
type outage struct {
	session uint64
	from    uint32                 // the lowest version of a change after the expiry
	own     [maxOwnVersions]uint32 // the versions of the session's own changes, the latest first; 0: unused
	last    AsyncOp                // an operation up to this request ID, or this time, is from before the expiry; see end
}

// Fields encodes and decodes.
func (o *outage) Fields(c *codec.Codec) {
	c.U64(&o.session)
	c.U32(&o.from)
	for i := range o.own {
		c.U32(&o.own[i])
	}
	c.U64(&o.last.Seq)
	c.I64(&o.last.Time)
}

func (a outage) precedes(b outage) bool {
	return cmp.Or(cmp.Compare(a.session, b.session), cmp.Compare(a.from, b.from)) < 0
}

func (t *outages) index(session uint64) int {
	i, _ := slices.BinarySearchFunc(t.list, session, func(o outage, id uint64) int { return cmp.Compare(o.session, id) })
	return i
}

// of returns the part of the list that a session has.
func (t *outages) of(session uint64) []outage { return t.list[t.index(session):t.index(session+1)] }

func (t *outages) drop(session uint64) {
	t.list = slices.Delete(t.list, t.index(session), t.index(session+1))
}

// end notes the end of a session, and drops the outages of those that have ended long ago.
func (t *outages) end(session uint64, expired bool, now int64) {
	if own := t.of(session); expired && len(own) > 0 {
		own[len(own)-1].last = AsyncOp{Seq: math.MaxUint64, Time: now}
	} else {
		t.drop(session)
	}
	old := map[uint64]bool{}
	for _, o := range t.list {
		if o.last.Seq == math.MaxUint64 && now-o.last.Time > endedKeep {
			old[o.session] = true
		}
	}
	t.list = slices.DeleteFunc(t.list, func(o outage) bool { return old[o.session] })
}

// begin adds an outage. A clock that has run out leaves the session without any.
func (t *outages) begin(session uint64, now int64) {
	if t.clock.now >= maxVersion {
		t.drop(session)
		return
	}
	if own := t.of(session); len(own) == maxOutages { // the oldest two become one
		own[0].last = own[1].last
		t.list = slices.Delete(t.list, t.index(session)+1, t.index(session)+2)
	}
	t.clock.now++
	t.clock.expiry = t.clock.now
	began := outage{session: session, from: t.clock.now, last: AsyncOp{Time: now}}
	t.list = slices.Insert(t.list, t.index(session+1), began)
}

// overtaken reports whether a version is that of another's change since the last of some outages of one session.
func overtaken(upTo []outage, version uint32) bool {
	return version >= upTo[len(upTo)-1].from &&
		!slices.ContainsFunc(upTo, func(o outage) bool { return slices.Contains(o.own[:], version) })
}

// next returns the version of an inode after a session has changed it. A session's own change hides no other's.
func (t *outages) next(session uint64, version uint32) uint32 {
	own := t.of(session)
	for i := range own {
		if overtaken(own[:i+1], version) {
			continue
		}
		o := &own[i]
		if o.own[0] < t.clock.expiry { // a session that has expired since would overlook that version
			if o.own[maxOwnVersions-1] != 0 || t.clock.now+2 > maxVersion {
				continue
			}
			copy(o.own[1:], o.own[:])
			o.own[0], t.clock.now = t.clock.now+1, t.clock.now+2
		}
		return o.own[0]
	}
	return t.clock.now
}

// noteChange makes an inode get a new version at the end of the entry.
func (t *outages) noteChange(slot uint32) { t.note(inodeChange{slot: slot}) }

func (t *outages) note(c inodeChange) {
	if len(t.list) > 0 {
		t.changed = append(t.changed, c)
	}
}

// raiseVersions ends an entry of a session, or of the master.
func (s *State) raiseVersions(session uint64) {
	t := &s.mounts.outages
	for _, c := range t.changed {
		n := s.inodes.at(c.slot)
		if n.mode == 0 {
			continue // the entry has freed it
		}
		shared := *s.traitsOf(n)
		was, written := shared.version()
		gen := t.next(session, was) << 1
		if c.written && session != 0 && n.kind() == inode.File || written && was >= t.clock.expiry {
			gen |= 1
		}
		shared.high = shared.high&^genHigh | max(gen, shared.high&genHigh)
		s.setTraits(c.slot, shared)
	}
	t.changed = t.changed[:0]
}

// HasOutages reports whether SessionOutage has recorded an expiry of a session.
func HasOutages(s *State, session uint64) bool { return len(s.mounts.outages.of(session)) > 0 }

// OvertakenSince returns the test of whether anybody but a session has made or changed an inode since the first expiry
// after op, or nil if there was none. The test is valid until the next entry.
func OvertakenSince(s *State, session uint64, op AsyncOp) func(inode.Ino) bool {
	own := s.mounts.outages.of(session)
	i := slices.IndexFunc(own, func(o outage) bool { return op.Seq <= o.last.Seq || op.Time <= o.last.Time })
	if i < 0 {
		return nil
	}
	return func(ino inode.Ino) bool {
		slot := s.slotOf(ino)
		if slot == 0 {
			return false
		}
		version, _ := s.traitsOf(s.inodes.at(slot)).version()
		return overtaken(own[:i+1], version)
	}
}

// WrittenSince reports whether such a change was one of a file's bytes. It misses one after which some session has
// expired, if an attribute of the file was changed after that.
func WrittenSince(s *State, session uint64, op AsyncOp, ino inode.Ino) bool {
	if overtaken := OvertakenSince(s, session, op); overtaken == nil || !overtaken(ino) {
		return false
	}
	_, written := s.traitsOf(s.inodes.at(s.slotOf(ino))).version()
	return written
}
