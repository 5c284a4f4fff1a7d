// Package conflict records which names and inodes the changes in the master's pipeline are about to change.
//
// A name is locked: changes of one name follow each other, so that its meaning does not move while capabilities are
// revoked. An inode is only marked: no change queues behind a mark, but other sessions are granted nothing on the inode
// until the change has ended. The master's loop owns the Table: there is no mutex.
package conflict

import (
	"math"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/wait"
)

// Sharers is the Claim.Session of the commits of mounts that share W on a file. They are not in each other's way.
const Sharers uint64 = math.MaxUint64

// Claim is what one change has in the Table.
type Claim struct {
	Session uint64 // 0: the master's own change
	Names   []pipeline.Name
	// Blind: its operation does not depend on what its names mean, so it may follow a logged change of its session at once.
	Blind bool

	marked []inode.Ino
	locked bool
	logged bool

	// Room for what most changes need.
	fewMarked [2]inode.Ino
	firstLock lock
}

// Marked lists the inodes that the claim has marked, the directories of its names among them.
func (c *Claim) Marked() []inode.Ino { return c.marked }

// Locked reports whether the claim holds its names.
func (c *Claim) Locked() bool { return c.locked }

// Table has the locks and marks of all changes.
type Table struct {
	waits    *wait.Table
	holdsDir func(session uint64, dir inode.Ino) bool

	locks    map[pipeline.Name]*lock
	lastLock uint64
	marks    map[inode.Ino]marks
	marksBy  map[sessionInode]int32 // but for the session that is marks.first
}

// marks counts those of one inode. Mostly all are of one session.
type marks struct {
	first        uint64 // the session that made the first
	all, byFirst int32
	logged       int32  // of changes whose operation is logged and not yet applied
	logger       uint64 // the session of all those changes; 0: they are the master's, or of several
}

type lock struct {
	id    uint64
	owner *Claim
	under *lock // of the change that this one has overtaken, or follows
}

func (l *lock) released() wait.Condition { return wait.Condition{Event: wait.NameUnlocked, Key: l.id} }

type sessionInode struct {
	session uint64
	ino     inode.Ino
}

// New makes an empty table. holdsDir reports whether a session holds W on a directory.
func New(waits *wait.Table, holdsDir func(session uint64, dir inode.Ino) bool) *Table {
	return &Table{
		waits: waits, holdsDir: holdsDir,
		locks: map[pipeline.Name]*lock{}, marks: map[inode.Ino]marks{}, marksBy: map[sessionInode]int32{},
	}
}

// Lock takes all names of c and marks their directories, or takes none and returns the condition to wait for.
func (t *Table) Lock(c *Claim) (until wait.Condition, ok bool) {
	for _, n := range c.Names {
		if l := t.locks[n]; l != nil && l.owner != c && !c.follows(l.owner) && !t.overtakes(c, l.owner, n.Dir) {
			return l.released(), false
		}
	}
	for i, n := range c.Names {
		if under := t.locks[n]; under == nil || under.owner != c {
			t.lastLock++
			own := &c.firstLock
			if i > 0 {
				own = new(lock)
			}
			*own, t.locks[n] = lock{id: t.lastLock, owner: c, under: under}, own
		}
		t.Mark(c, n.Dir)
	}
	c.locked = true
	return wait.Condition{}, true
}

// follows reports whether c may go on although an earlier change has locked one of its names.
func (c *Claim) follows(owner *Claim) bool {
	return c.Blind && owner.logged && owner.Session == c.Session
}

// overtakes reports whether c goes before a change that has locked one of its names. While c's mount holds W on the
// directory, changes of other mounts there wait for its revocation; and the mount gives W back only when its async
// metadata operations, c among them, are in the log. If c queued, each would wait for the other.
func (t *Table) overtakes(c, owner *Claim, dir inode.Ino) bool {
	return c.Session != 0 && owner.Session != c.Session && t.holdsDir(c.Session, dir)
}

// Unlock releases the names of c, if it holds them, and wakes the changes that wait for them.
func (t *Table) Unlock(c *Claim) {
	if !c.locked {
		return
	}
	c.locked = false
	for _, n := range c.Names {
		top := t.locks[n]
		at := &top
		for *at != nil && (*at).owner != c {
			at = &(*at).under
		}
		own := *at
		if own == nil {
			continue // the same name twice
		}
		if *at = own.under; top == nil {
			delete(t.locks, n)
		} else {
			t.locks[n] = top
		}
		t.waits.Wake(own.released())
	}
}

// LockedByOthers reports whether a change that is not of this session holds a name.
func (t *Table) LockedByOthers(n pipeline.Name, session uint64) bool {
	for l := t.locks[n]; l != nil; l = l.under {
		if l.owner.Session != session {
			return true
		}
	}
	return false
}

// Overtaken returns the condition to wait for while another change of one of c's names is logged, and the state does
// not show it yet. Two changes hold one name only if one has overtaken or follows the other.
func (t *Table) Overtaken(c *Claim) (until wait.Condition, overtaken bool) {
	for _, n := range c.Names {
		for l := t.locks[n]; l != nil; l = l.under {
			if l.owner.logged && !c.follows(l.owner) {
				return l.released(), true
			}
		}
	}
	return wait.Condition{}, false
}

// Mark records that c is about to change ino.
func (t *Table) Mark(c *Claim, ino inode.Ino) {
	if slices.Contains(c.marked, ino) {
		return
	}
	if c.marked == nil {
		c.marked = c.fewMarked[:0]
	}
	c.marked = append(c.marked, ino)
	t.count(ino, c, 1)
}

// Unmark removes all marks of c, and wakes what waits for Unmarked.
func (t *Table) Unmark(c *Claim) {
	for _, ino := range c.marked {
		t.count(ino, c, -1)
		t.waits.Wake(Unmarked(ino))
	}
	c.marked, c.logged = c.marked[:0], false
}

// Log records that the operation of c is on its way to the changelog, until Unmark.
func (t *Table) Log(c *Claim) {
	c.logged = true
	for _, ino := range c.marked {
		m := t.marks[ino]
		if m.logged == 0 {
			m.logger = c.Session
		} else if m.logger != c.Session {
			m.logger = 0
		}
		m.logged++
		t.marks[ino] = m
	}
}

// Logged reports whether a change of ino is logged that the state does not show yet.
func (t *Table) Logged(ino inode.Ino) bool { return t.marks[ino].logged != 0 }

// LoggedByOthers is Logged for the changes that are not of a session. It may stay true until those of the session that
// were logged beside them are applied, too.
func (t *Table) LoggedByOthers(ino inode.Ino, session uint64) bool {
	m := t.marks[ino]
	return m.logged != 0 && m.logger != session
}

// count adds n to the marks of ino, for a claim.
func (t *Table) count(ino inode.Ino, c *Claim, n int32) {
	m, session := t.marks[ino], c.Session
	if c.logged {
		m.logged += n
	}
	if m.all == 0 {
		m.first = session
	}
	if key := (sessionInode{session, ino}); session == m.first {
		m.byFirst += n
	} else if t.marksBy[key] += n; t.marksBy[key] == 0 {
		delete(t.marksBy, key)
	}
	if m.all += n; m.all == 0 {
		delete(t.marks, ino)
	} else {
		t.marks[ino] = m
	}
}

// Unmarked is the condition that a change of ino has ended.
func Unmarked(ino inode.Ino) wait.Condition {
	return wait.Condition{Event: wait.InodeUnmarked, Key: uint64(ino)}
}

// Marked reports whether any change is about to change ino.
func (t *Table) Marked(ino inode.Ino) bool { return t.marks[ino].all != 0 }

// MarkedBy reports whether a change of this session is about to change ino.
func (t *Table) MarkedBy(ino inode.Ino, session uint64) bool { return t.marksOf(ino, session) != 0 }

func (t *Table) marksOf(ino inode.Ino, session uint64) int32 {
	if m := t.marks[ino]; session == m.first {
		return m.byFirst
	}
	return t.marksBy[sessionInode{session, ino}]
}

// MarkedForSharer is MarkedByOthers for a session that is to share W.
func (t *Table) MarkedForSharer(ino inode.Ino, session uint64) bool {
	return t.marks[ino].all != t.marksOf(ino, session)+t.marksOf(ino, Sharers)
}

// MarkedByOthers reports whether a change that is not of this session is about to change ino.
func (t *Table) MarkedByOthers(ino inode.Ino, session uint64) bool {
	switch m := t.marks[ino]; {
	case m.all == 0 || session == 0:
		return m.all != 0
	case session == m.first:
		return m.all != m.byFirst
	default:
		return m.all != t.marksBy[sessionInode{session, ino}]
	}
}
