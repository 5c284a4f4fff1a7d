package state

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
)

// A snapshot is a number and a root directory. Taking it copies nothing: an inode is saved as a version when it first
// changes afterwards. (The op Snapshot is something else: it makes a clone, which is a writable copy.)
//
//	snap.go, ops_snap.go  the snapshots, their roots, holds and schedules
//	snap_owner.go         those that the credential of a mirror keeps
//	snap_tenant.go        those that a credential does not see
//	snap_quota.go         the quotas of restored directories
//	snap_version.go       what a version is
//	snap_seen.go          which snapshots have an inode
//	snap_save.go          saving, before a change
//	snap_read.go          reading
//	snap_reap.go          freeing what only removed snapshots had
//	snap_diff.go          what has changed between two
//	snap_delta.go         the same for a sender
//	snap_space.go         what removing some would free

// MaxSnaps is how many snapshots one root can have. Reading the oldest may look at a version for each.
const MaxSnaps = 1024

// Living stands for the living tree where a snapshot is asked for.
const Living inode.SnapID = math.MaxUint32

// Snap is a read-only snapshot.
type Snap struct {
	ID        inode.SnapID
	Root      inode.Ino
	Name      string
	Time      int64 // nanoseconds since 1970
	Scheduled bool  // the schedule of its root has taken it
	Admin     bool  // the administrator has taken it, or made that schedule
	Holds     []SnapHold
	UUID      delta.UUID
	Lost      []uint32     // slots of the files that its sender could not read
	Received  bool         // by a mirror
	CopyOf    inode.SnapID // the snapshot that a rollback has made it equal to; that is no copy itself
	Partial   bool         // the base of a rollback, which no reader is shown

	Request uint64 // by which the leader knows a repeated request
	Owner   string // the credential of the mirror that has taken it, or RevokedOwner
}

// Original is the same for snapshots that are known to be equal. A UUID proves nothing: another site has chosen it.
func (s Snap) Original() inode.SnapID { return cmp.Or(s.CopyOf, s.ID) }

// SnapHold keeps a snapshot from being removed.
type SnapHold struct {
	Name  string
	Admin bool  // holds of the administrator and of mounts differ even if their names are equal
	Until int64 // nanoseconds since 1970; 0: until it is released

	Mirror bool // see MirrorHold
}

func (h *SnapHold) fields(c *codec.Codec) {
	c.Str(&h.Name, maxName)
	c.Bool(&h.Admin)
	c.I64(&h.Until)
	c.Bool(&h.Mirror)
}

// SnapPolicy is the settings of a root. The state only stores them.
type SnapPolicy struct {
	Every int64  // nanoseconds; 0: there is no schedule
	Keep  string // the rule of retention
	Admin bool   // the administrator has made the schedule
	Since int64  // when that was, in nanoseconds since 1970
	Limit uint64 // of versions; 0: the default
}

func (p *SnapPolicy) fields(c *codec.Codec) {
	c.I64(&p.Every)
	c.Str(&p.Keep, maxText)
	c.Bool(&p.Admin)
	c.I64(&p.Since)
	c.U64(&p.Limit)
}

// snapRec is a snapshot. Its slices are replaced, and never changed in place.
//
// INVARIANT: for each root with a snapshot that has a version, that version is in the list of one snapshot of that
// root: of the newest that has it, or of a later one that is removed and not yet reaped.
type snapRec struct {
	Snap
	above   []inode.Ino // the directories above the root at that time
	saved   tree        // rootRec.serial -> versionRec
	removed bool
}

func (r *snapRec) fields(c *codec.Codec) {
	c.U32((*uint32)(&r.ID))
	codec.Uint(c, &r.Root)
	c.Str(&r.Name, maxName)
	c.I64(&r.Time)
	c.Str(&r.Owner, maxName)
	c.Bool(&r.Scheduled)
	c.Bool(&r.Admin)
	c.U64(&r.Request)
	r.UUID.Fields(c)
	r.Lost = slices.Clone(r.Lost)
	c.U32s(&r.Lost, delta.MaxLost)
	c.Bool(&r.Received)
	c.U32((*uint32)(&r.CopyOf))
	c.Bool(&r.Partial)
	if !c.Decoding() { // Fields may write to what it encodes
		r.Holds, r.above = slices.Clone(r.Holds), slices.Clone(r.above)
	}
	codec.List(c, &r.Holds, MaxSnapHolds, 10, func(c *codec.Codec, h *SnapHold) { h.fields(c) })
	inoFields(c, &r.above)
	r.saved.fields(c)
	c.Bool(&r.removed)
}

// rootRec is a directory with snapshots or a policy, or a mirror. It cannot be removed.
type rootRec struct {
	dir    inode.Ino
	policy SnapPolicy
	serial uint64         // counts the versions that were saved for it
	snaps  []inode.SnapID // ascending, without the removed ones. Never changed in place, and not in images
}

func (r *rootRec) fields(c *codec.Codec) {
	codec.Uint(c, &r.dir)
	r.policy.fields(c)
	c.U64(&r.serial)
}

// snapHead is what there is once.
type snapHead struct {
	last  inode.SnapID
	notes tree   // inode slot -> its stamp or a versionRec: see Snaps.note
	dying uint32 // the versionRec that is being dissolved
}

func (h *snapHead) fields(c *codec.Codec) {
	c.U32((*uint32)(&h.last))
	h.notes.fields(c)
	c.U32(&h.dying)
}

// snapTables is what a State knows of snapshots. Until the first one all of it is empty.
type snapTables struct {
	snapHead
	list     []snapRec          // by ID
	roots    map[uint32]rootRec // by inode slot
	versions slab[versionRec]
	mirrors  []MirrorInfo // by root
	upgraded bool         // see UpgradeSnaps
	cutoffs  []cutoff     // by grant
	quotas   quotas       // of removed directories that have versions; only the list is used

	tenants pairs[inode.Ino, uint64] // directories that were ever occupied -> regrant.lastOfFormer when that last began

	submirrors []Submirror // by In

	// Not in images.
	removed []inode.SnapID            // of list, ascending. Never changed in place
	classes [len(classTable{})]uint32 // versions
	effort  int                       // counts the records, names and xattrs that were gone through: see ReapSnaps
}

const sectionSnaps = "snapshots"

func (b *snapTables) rootRecords() content {
	return blockEach[rootRec]{
		fields: (*rootRec).fields,
		clone:  func() { b.roots = maps.Clone(b.roots) },
		all: func() []rootRec {
			return slices.SortedFunc(maps.Values(b.roots), func(x, y rootRec) int { return cmp.Compare(x.dir, y.dir) })
		},
		add: func(r rootRec) error {
			b.putRoot(r)
			return nil
		},
	}
}

func (b *snapTables) putRoot(r rootRec) {
	if b.roots == nil {
		b.roots = map[uint32]rootRec{}
	}
	b.roots[uint32(r.dir)] = r
}

// editRoot changes the record of a directory. One that says nothing is dropped.
func (b *snapTables) editRoot(dir inode.Ino, change func(*rootRec)) {
	r := b.roots[uint32(dir)]
	r.dir = dir
	if change(&r); len(r.snaps) == 0 && r.policy == (SnapPolicy{}) && b.mirror(dir) == nil {
		delete(b.roots, uint32(dir))
	} else {
		b.putRoot(r)
	}
}

func (b *snapTables) isRoot(slot uint32) bool { return b.roots[slot].dir != 0 }

// none reports whether there is no snapshot but removed ones.
func (b *snapTables) none() bool { return len(b.list) == len(b.removed) }

func (b *snapTables) place(id inode.SnapID) (int, bool) {
	return slices.BinarySearchFunc(b.list, id, func(r snapRec, id inode.SnapID) int { return cmp.Compare(r.ID, id) })
}

// find returns a snapshot that is not removed, or nil. The pointer is good until one is added or reaped.
func (b *snapTables) find(id inode.SnapID) *snapRec {
	if i, ok := b.place(id); ok && !b.list[i].removed {
		return &b.list[i]
	}
	return nil
}

// lists returns the lists of versions that a root's snapshots from one ID up to before another have, removed ones included.
func (b *snapTables) lists(root inode.Ino, from, end inode.SnapID) (lists []tree) {
	for _, id := range slices.Concat(b.roots[uint32(root)].snaps, b.removed) {
		if i, _ := b.place(id); from <= id && id < end && b.list[i].Root == root {
			lists = append(lists, b.list[i].saved)
		}
	}
	return lists
}

// Snaps is the part of a State that has the read-only snapshots. What is in them is read with the methods of State, by
// the numbers of inode.Ino.In. No op finds an inode by such a number, unless it says so.
type Snaps struct{ s *State }

// SnapsOf returns that part.
func SnapsOf(s *State) Snaps { return Snaps{s} }

// Get finds a snapshot. The caller must not change its Holds.
func (t Snaps) Get(id inode.SnapID) (Snap, bool) {
	if r := t.s.snaps.find(id); r != nil {
		return r.Snap, true
	}
	return Snap{}, false
}

// Used reports whether the changelog has ops for snapshots, so that every master that follows it knows them.
func (t Snaps) Used() bool { return t.s.snaps.last != 0 || len(t.s.snaps.roots) > 0 }

// IDs lists all snapshots, the oldest first.
func (t Snaps) IDs() (ids []inode.SnapID) {
	for i := range t.s.snaps.list {
		if r := &t.s.snaps.list[i]; !r.removed {
			ids = append(ids, r.ID)
		}
	}
	return ids
}

// Roots lists the directories that have snapshots or a policy, by number.
func (t Snaps) Roots() (dirs []inode.Ino) {
	for _, r := range t.s.snaps.roots {
		dirs = append(dirs, r.dir)
	}
	slices.Sort(dirs)
	return dirs
}

// IsRoot reports whether a directory is one of Roots.
func (t Snaps) IsRoot(dir inode.Ino) bool { return t.s.snaps.isRoot(t.s.slotOf(dir)) }

// Policy returns that of a root.
func (t Snaps) Policy(root inode.Ino) SnapPolicy { return t.s.snaps.roots[t.s.slotOf(root)].policy }

// OfRoot lists the snapshots that were taken of a directory, the oldest first.
func (t Snaps) OfRoot(root inode.Ino) (list []Snap) {
	for _, id := range t.s.snaps.roots[t.s.slotOf(root)].snaps {
		list = append(list, t.s.snaps.find(id).Snap)
	}
	return list
}

// Having lists the snapshots that have a living directory, of itself and of those that are above it today, the oldest
// first. Snapshots of different roots may have the same name.
func (t Snaps) Having(dir inode.Ino) (list []Snap) {
	slot, isDir := t.s.dirOf(dir)
	if !isDir || t.s.snaps.none() {
		return nil
	}
	for root, ids := range t.seeing(slot, idRange{1, t.s.snaps.last}) {
		if t.s.below(slot, root) {
			for _, id := range ids {
				list = append(list, t.s.snaps.find(id).Snap)
			}
		}
	}
	list = slices.DeleteFunc(list, func(s Snap) bool { return s.Partial || t.Covered(dir.In(s.ID)) })
	slices.SortFunc(list, func(a, b Snap) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

// Saved counts the versions that a snapshot has, and no later one of its root.
func (t Snaps) Saved(id inode.SnapID) uint32 {
	if r := t.s.snaps.find(id); r != nil {
		return r.saved.count
	}
	return 0
}

// Versions counts the versions of all snapshots.
func (t Snaps) Versions() uint32 { return t.s.snaps.versions.live() }

// EachVersion calls fn with the own inode of each version, and the first and the last snapshot for which it holds.
func (t Snaps) EachVersion(fn func(own inode.Ino, from, to inode.SnapID)) {
	for version := uint32(1); version < t.s.snaps.versions.n; version++ {
		if v := t.at(version); v.origin != 0 {
			fn(t.s.numberOf(v.inode), v.from, v.to)
		}
	}
}

// VersionsOfClass counts those that have a storage class. It cannot be removed while there is one.
func (t Snaps) VersionsOfClass(number uint8) uint32 { return t.s.snaps.classes[number] }
