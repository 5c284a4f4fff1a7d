// Package locks is the table of advisory locks: record locks of fcntl(2) over
// byte ranges and whole-file locks of flock(2), with queues of waiters.
//
// The master's loop owns a Table and is its only caller; the package is pure:
// no clock, no I/O, no goroutine. Record locks and flock locks do not see each
// other, as on Linux. An owner is a session and the owner number that the kernel
// of that mount gave; locks of one owner never conflict with each other.
//
// Each held lock is in an interval tree of its file, which finds conflicts, and in the set of its session, which splits
// and joins ranges. A call takes logarithmic time for each lock that it adds, removes or grants.
package locks

import (
	"math"
	"math/rand/v2"

	"github.com/google/btree"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/lockset"
	"github.com/varvefs/varve/status"
)

// Type of a lock.
type Type uint8

// The numbers are those of wire.LockRead, LockWrite and LockFree.
const (
	Read Type = iota
	Write
	Free
)

// Owner is who holds a lock.
type Owner struct {
	Session uint64
	Number  uint64 // given by the mount's kernel
}

// Lock is one lock that is held or wanted. A flock lock always covers 0..max.
type Lock struct {
	Owner Owner
	Pid   uint32
	Type  Type
	Start uint64 // first byte
	End   uint64 // last byte, inclusive
}

// Request asks for a lock.
type Request struct {
	Ino   inode.Ino
	Flock bool
	Lock
	Wait  bool   // queue when the lock is held by others
	Token uint64 // with the session, names a waiting request for Cancel
	Tag   any    // the caller's, handed back when the wait is over
	// Tenant names the sessions that share a limit; "": the session has its own. Its first request decides.
	Tenant string
}

// Woken is a request whose wait is over: status.OK when it has the lock now.
type Woken struct {
	Tag  any
	Code status.Code
}

// span is a range of bytes, inclusive.
type span struct{ start, end uint64 }

var allBytes = span{0, math.MaxUint64}

func (l *Lock) span() span { return span{l.Start, l.End} }

// file holds the locks of one inode and one kind.
type file struct {
	key
	held   [Free]*node // by type
	queues []*queue    // in the order of findQueue
	count  int         // of locks, held or waited for
	place  int         // in Table.list
}

type key struct {
	ino   inode.Ino
	flock bool
}

func (r *Request) key() key { return key{r.Ino, r.Flock} }

// entry is a lock on this file as the set of its session has it.
func (k key) entry(l Lock) lockset.Lock {
	return lockset.Lock{
		Ino: k.ino, Flock: k.flock, Owner: l.Owner.Number, Pid: l.Pid, Type: uint8(l.Type), Start: l.Start, End: l.End,
	}
}

// indexed is an item of Table.files.
type indexed struct {
	key
	file *file
}

func byInode(a, b indexed) bool { return a.ino < b.ino || a.ino == b.ino && b.flock && !a.flock }

// Table holds all locks.
type Table struct {
	files    *btree.BTreeG[indexed]
	list     []*file // the same, so that they can be gone through in parts
	sessions map[uint64]*session
	tenants  map[string]*tenant
	waits    byOwner // for record locks

	held, waiting int
	arrivals      uint64   // of waiters
	priorities    rand.PCG // of nodes

	recovery recovery
	backlogs backlogs
}

// New makes an empty table.
func New() *Table {
	const degree = 16
	return &Table{
		files: btree.NewG(degree, byInode), sessions: map[uint64]*session{}, tenants: map[string]*tenant{},
		waits: byOwner{},
	}
}

// Len gives the numbers of held locks and of waiting requests.
func (t *Table) Len() (held, waiting int) { return t.held, t.waiting }

// file returns nil for one without locks.
func (t *Table) file(k key) *file {
	t.settleFile(k.ino)
	found, _ := t.files.Get(indexed{key: k})
	return found.file
}

// Test finds a lock that keeps r from being granted.
func (t *Table) Test(r *Request) (Lock, bool) {
	if f := t.file(r.key()); f != nil {
		if l := f.conflict(&r.Lock); l != nil {
			return *l, true
		}
	}
	return Lock{}, false
}

// conflict is the first held lock in want's way, or nil.
func (f *file) conflict(want *Lock) *Lock {
	first := f.held[Write].firstRival(want)
	if want.Type == Write {
		if l := f.held[Read].firstRival(want); l != nil && (first == nil || l.before(first)) {
			return l
		}
	}
	return first
}

// Set carries out r. The code is OK (done), NotWaited (others hold it and r.Wait is not set), Deadlock, Invalid,
// NoSpace (it would add a lock beyond a limit, also by splitting one), or Again: r waits, and its Tag will be among the
// Woken of a later call. woken are the requests whose wait this call has ended.
func (t *Table) Set(r Request) (code status.Code, woken []Woken) {
	t.recovery.note(&r)
	return t.set(r, mayRequest)
}

func (t *Table) set(r Request, allowed func(usage) bool) (code status.Code, woken []Woken) {
	if r.Flock {
		r.Start, r.End = 0, math.MaxUint64
	}
	if r.Start > r.End || r.Type > Free {
		return status.Invalid, nil
	}
	s, f := t.sessionOf(&r), t.file(r.key())
	if f == nil {
		f = &file{key: r.key(), place: len(t.list)}
		t.list = append(t.list, f)
		t.files.ReplaceOrInsert(indexed{f.key, f})
	}
	defer t.sweep(f)
	var released bool
	if r.Type == Free || f.conflict(&r.Lock) == nil {
		c := s.held.Plan(f.entry(r.Lock))
		if more := len(c.Added) - len(c.Removed); more > 0 && !allowed(t.usageWith(s, f, more)) {
			return status.NoSpace, nil
		}
		released = t.apply(s, f, c, r.Type)
	} else {
		// flock(2): converting a lock first gives the old one up, also when
		// the new one cannot be had. Two upgraders would wait for ever otherwise.
		released = r.Flock && t.release(f, r.Owner)
		code = t.enqueue(s, f, &r)
	}
	if released {
		woken = t.wake(f, r.span())
	}
	return code, woken
}

// release frees all that an owner holds on a file, and reports whether there was any.
func (t *Table) release(f *file, o Owner) bool {
	return t.put(f, Lock{Owner: o, Type: Free, End: math.MaxUint64})
}

// put is apply for a lock that no limit refuses.
func (t *Table) put(f *file, l Lock) (released bool) {
	s := t.sessions[l.Owner.Session]
	return t.apply(s, f, s.held.Plan(f.entry(l)), l.Type)
}

// apply makes the change for a lock of some type, and reports whether that has freed or downgraded any bytes.
func (t *Table) apply(s *session, f *file, c lockset.Change, to Type) (released bool) {
	s.held.Apply(c)
	for _, e := range c.Removed {
		t.remove(s, f, s.lock(e))
		released = released || to != Write && to != Type(e.Type)
	}
	for _, e := range c.Added {
		leaf := &node{Lock: s.lock(e), maxEnd: e.End, priority: uint32(t.priorities.Uint64())}
		f.held[e.Type] = f.held[e.Type].insert(leaf)
		t.held, f.count, s.tenant.count = t.held+1, f.count+1, s.tenant.count+1
	}
	return released
}

// remove takes a lock out of its file, but not out of the set of its session.
func (t *Table) remove(s *session, f *file, l Lock) {
	f.held[l.Type] = f.held[l.Type].remove(&l)
	t.held, f.count, s.tenant.count = t.held-1, f.count-1, s.tenant.count-1
}

// sweep forgets a file without locks. The last one of the list takes its place there.
func (t *Table) sweep(f *file) {
	if f.count > 0 {
		return
	}
	end := len(t.list) - 1
	t.list[end].place, t.list[f.place] = f.place, t.list[end]
	t.list[end], t.list = nil, t.list[:end]
	t.files.Delete(indexed{key: f.key})
}
