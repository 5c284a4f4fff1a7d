// Package caps knows which session holds which capabilities (inode.Rights) on which inode, and what it is
// being asked to give back.
//
// The loop of package master owns a Table, and is the only one to call it. It is pure:
// sessions are the numbers that the changelog gave them, times are nanoseconds from any beginning that the
// caller keeps to, and what is to be sent is handed out. Whether a session can still be asked for anything, and
// what else is in the way of a capability, is for the loop to say.
//
// # The way of a capability
//
// It is granted (Grant) where no other session's is in its way. If one is, the loop revokes that first
// (Revoke): it leaves with the next Send, and the session answers when all that it did under the capability is
// known to the master (Answered). From Revoke on the session is granted nothing more on the inode, and is told that it
// holds no more than what it may keep (Holds). A session that does not answer expires, and loses what it is
// asked for (EndAll).
package caps

import (
	"iter"
	"slices"

	"github.com/varvefs/varve/inode"
)

// record is what one session holds on one inode. Records lie in pages without
// pointers, so that millions of them cost the garbage collector nothing.
type record struct {
	ino   inode.Ino
	sess  uint32 // session.slot
	next  uint32 // next holder of the same inode, or of the free list
	prev  uint32 // the holder before it
	older uint32 // in a list of the session
	newer uint32
	held  inode.Rights
}

const (
	pageSize  = 1 << 12 // records
	pageShift = 12
)

// Table knows who holds which capabilities, and what is being revoked. Slot 0 of the records
// means "none".
type Table struct {
	pages    [][]record
	used     uint32 // slots given out so far, slot 0 included
	free     uint32
	count    int
	chains   map[inode.Ino]chain
	crowds   map[inode.Ino]*crowd
	sessions map[uint64]*session
	slots    []*session // by record.sess; nil: free
	unsent   []*session // with revocations that have not left
}

// session is a session's part of the table.
type session struct {
	id      uint64
	slot    uint32 // in Table.slots
	cached  list   // its records without W
	written list   // and those with W
	cursor  uint32 // the record of cached that Scan gives next; 0: none
	count   int
	revoked map[inode.Ino][]*Revocation // not answered yet; see Revocation.key
	unsent  []*Revocation               // those of them that have not left
}

// list has records in the order of their last grants.
type list struct{ oldest, newest uint32 }

func (s *session) listFor(held inode.Rights) *list {
	if held&inode.W != 0 {
		return &s.written
	}
	return &s.cached
}

// New makes an empty table.
func New() *Table {
	return &Table{
		used: 1, chains: map[inode.Ino]chain{}, crowds: map[inode.Ino]*crowd{}, sessions: map[uint64]*session{},
	}
}

// Join takes a session in.
func (t *Table) Join(id uint64) {
	s := &session{id: id, revoked: map[inode.Ino][]*Revocation{}}
	t.sessions[id] = s
	if free := slices.Index(t.slots, nil); free >= 0 {
		t.slots[free], s.slot = s, uint32(free)
		return
	}
	s.slot = uint32(len(t.slots))
	t.slots = append(t.slots, s)
}

// Leave forgets a session and all that it holds. Its revocations have been ended.
func (t *Table) Leave(id uint64) {
	s := t.sessions[id]
	if s == nil {
		return
	}
	t.KeepOnly(id, func(inode.Ino, inode.Rights) inode.Rights { return 0 })
	t.slots[s.slot] = nil
	delete(t.sessions, id)
}

func (t *Table) at(slot uint32) *record { return &t.pages[slot>>pageShift][slot&(pageSize-1)] }

// Held is what a session holds on ino, though it may have been asked for it.
func (t *Table) Held(ino inode.Ino, id uint64) inode.Rights { return t.held(ino, t.sessions[id]) }

func (t *Table) held(ino inode.Ino, s *session) inode.Rights {
	if slot := t.find(ino, t.chains[ino], s); slot != 0 {
		return t.at(slot).held
	}
	return 0
}

// Others is what all sessions but one (0: all) hold on ino together.
func (t *Table) Others(ino inode.Ino, but uint64) (sum inode.Rights) {
	s, c := t.sessions[but], t.chains[ino]
	if c.length > maxWalk {
		return t.besides(ino, s)
	}
	for slot := c.first; slot != 0; {
		r := t.at(slot)
		if s == nil || r.sess != s.slot {
			sum |= r.held
		}
		slot = r.next
	}
	return sum
}

// Holder is a session and what it holds on an inode.
type Holder struct {
	Session uint64
	Held    inode.Rights
}

// Holders appends all sessions but one (0: all) that hold any of mask on ino.
func (t *Table) Holders(to []Holder, ino inode.Ino, but uint64, mask inode.Rights) []Holder {
	s, c := t.sessions[but], t.chains[ino]
	if c.length > maxWalk && t.besides(ino, s)&mask == 0 {
		return to
	}
	for slot := c.first; slot != 0; {
		r := t.at(slot)
		if r.held&mask != 0 && (s == nil || r.sess != s.slot) {
			to = append(to, Holder{t.slots[r.sess].id, r.held})
		}
		slot = r.next
	}
	return to
}

// Each calls fn for what is held among n records from number at on, and tells where to go on; 0: that was the end. Between two
// calls the table may change: what is granted meanwhile may be met or not.
func (t *Table) Each(at, n uint32, fn func(ino inode.Ino, id uint64, held inode.Rights)) (next uint32) {
	end := t.used
	if n < end-min(at, end) {
		end = at + n
		next = end
	}
	for slot := max(at, 1); slot < end; slot++ {
		if r := t.at(slot); r.held != 0 {
			fn(r.ino, t.slots[r.sess].id, r.held)
		}
	}
	return next
}

// Grant gives a session as much of want on ino as stands in no other's way, and tells how much that is.
func (t *Table) Grant(ino inode.Ino, id uint64, want inode.Rights) inode.Rights {
	if want = want.Beside(t.Others(ino, id)) | want&inode.D; want != 0 {
		t.Add(ino, id, want)
	}
	return want
}

// Add gives a session more on ino, whatever others hold, and makes the record its youngest.
func (t *Table) Add(ino inode.Ino, id uint64, more inode.Rights) {
	s := t.sessions[id]
	if s == nil {
		return
	}
	c := t.chains[ino]
	slot := t.find(ino, c, s)
	if slot == 0 {
		slot = t.alloc()
		*t.at(slot) = record{ino: ino, sess: s.slot, held: more}
		t.insert(c, slot)
		s.count++
		t.count++
	} else {
		t.unlink(s, slot)
		t.set(c, t.at(slot), t.at(slot).held|more)
	}
	t.link(s, slot)
}

// Keep takes from a session all that it holds on ino but mask.
func (t *Table) Keep(ino inode.Ino, id uint64, mask inode.Rights) { t.keep(ino, t.sessions[id], mask) }

func (t *Table) keep(ino inode.Ino, s *session, mask inode.Rights) {
	c := t.chains[ino]
	slot := t.find(ino, c, s)
	if slot == 0 {
		return
	}
	r := t.at(slot)
	left := r.held.Keep(mask)
	if left != 0 && s.listFor(left) == s.listFor(r.held) {
		t.set(c, r, left)
		return
	}
	t.unlink(s, slot)
	if left != 0 {
		t.set(c, r, left)
		t.link(s, slot)
		return
	}
	t.remove(c, r)
	*r = record{next: t.free}
	t.free = slot
	s.count--
	t.count--
}

// KeepOnly asks mask for each of a session's inodes what it keeps there.
func (t *Table) KeepOnly(id uint64, mask func(inode.Ino, inode.Rights) inode.Rights) {
	s := t.sessions[id]
	if s == nil {
		return
	}
	for _, l := range []*list{&s.cached, &s.written} { // in this order: a record that loses W joins cached
		for slot := l.oldest; slot != 0; {
			r := t.at(slot)
			newer := r.newer
			t.keep(r.ino, s, mask(r.ino, r.held))
			slot = newer
		}
	}
}

// Written yields the inodes on which a session holds W. The table must not change meanwhile.
func (t *Table) Written(id uint64) iter.Seq[inode.Ino] {
	return func(yield func(inode.Ino) bool) {
		if s := t.sessions[id]; s != nil {
			for slot := s.written.oldest; slot != 0 && yield(t.at(slot).ino); {
				slot = t.at(slot).newer
			}
		}
	}
}

// Cached yields the inodes on which a session holds something without W. The table must not change meanwhile.
func (t *Table) Cached(id uint64) iter.Seq[inode.Ino] {
	return func(yield func(inode.Ino) bool) {
		for slot := t.sessions[id].cached.oldest; slot != 0 && yield(t.at(slot).ino); {
			slot = t.at(slot).newer
		}
	}
}

// StartScan begins a scan of what a session holds without W, in place of one that is under way.
func (t *Table) StartScan(id uint64) {
	if s := t.sessions[id]; s != nil {
		s.cursor = s.cached.oldest
	}
}

// Scan returns the next n inodes of a session's scan; fewer: that was the end. The table may change between two calls:
// what the session holds all the time is met at least once, unless it is granted again.
func (t *Table) Scan(id uint64, n int) (inos []inode.Ino) {
	for s := t.sessions[id]; s != nil && s.cursor != 0 && len(inos) < n; s.cursor = t.at(s.cursor).newer {
		inos = append(inos, t.at(s.cursor).ino)
	}
	return inos
}

// Forget drops all records of an inode that is gone.
func (t *Table) Forget(ino inode.Ino) {
	for slot := t.chains[ino].first; slot != 0; slot = t.chains[ino].first {
		t.keep(ino, t.slots[t.at(slot).sess], 0)
	}
}

// Len counts the inodes on which somebody holds something, once for each session.
func (t *Table) Len() int { return t.count }

// LenOf counts the inodes on which a session holds something.
func (t *Table) LenOf(id uint64) int {
	if s := t.sessions[id]; s != nil {
		return s.count
	}
	return 0
}

// link makes a record the newest of its list.
func (t *Table) link(s *session, slot uint32) {
	r := t.at(slot)
	l := s.listFor(r.held)
	r.older, r.newer = l.newest, 0
	if r.older != 0 {
		t.at(r.older).newer = slot
	} else {
		l.oldest = slot
	}
	l.newest = slot
}

// unlink takes a record out of its list.
func (t *Table) unlink(s *session, slot uint32) {
	r := t.at(slot)
	l := s.listFor(r.held)
	if s.cursor == slot {
		s.cursor = r.newer
	}
	if r.older != 0 {
		t.at(r.older).newer = r.newer
	} else {
		l.oldest = r.newer
	}
	if r.newer != 0 {
		t.at(r.newer).older = r.older
	} else {
		l.newest = r.older
	}
}

// alloc gives an unused slot.
func (t *Table) alloc() uint32 {
	if slot := t.free; slot != 0 {
		t.free = t.at(slot).next
		return slot
	}
	slot := t.used
	if int(slot>>pageShift) == len(t.pages) {
		t.pages = append(t.pages, make([]record, pageSize))
	}
	t.used++
	return slot
}

// With lists the inodes on which somebody holds some of mask, each once for each holder. It looks at all records.
func (t *Table) With(mask inode.Rights) (list []inode.Ino) {
	for slot := uint32(1); slot < t.used; slot++ {
		if r := t.at(slot); r.held&mask != 0 {
			list = append(list, r.ino)
		}
	}
	return list
}
