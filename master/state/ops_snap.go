package state

import (
	"fmt"
	"slices"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/status"
)

// The codes of the ops for read-only snapshots.
const (
	OpCreateSnap OpCode = 70 + iota
	OpRemoveSnaps
	OpReapSnaps
	OpHoldSnap
	OpSetSnapPolicy
)

// MaxSnapHolds is how many holds a snapshot can have: half of them of the administrator, and half of mounts.
const MaxSnapHolds = 64

// CreateSnap takes a snapshot of a directory. It fails with status.Again while a chunk below it is leased.
// Result: Ino, of the root in the snapshot.
type CreateSnap struct {
	Root      inode.Ino
	Name      string
	Time      int64
	Owner     string
	Scheduled bool
	Admin     bool
	Request   uint64
	UUID      delta.UUID
}

// Code is OpCreateSnap.
func (*CreateSnap) Code() OpCode { return OpCreateSnap }

// Fields encodes and decodes.
func (o *CreateSnap) Fields(c *codec.Codec) {
	codec.Uint(c, &o.Root)
	c.Str(&o.Name, maxName)
	c.I64(&o.Time)
	c.Str(&o.Owner, maxName)
	c.Bool(&o.Scheduled)
	c.Bool(&o.Admin)
	c.U64(&o.Request)
	o.UUID.Fields(c)
}

func (o *CreateSnap) String() string {
	return fmt.Sprintf("SNAPCREATE(%d,%s,%d,%s)", o.Root, escape(o.Name), o.Time, flags("sa", o.Scheduled, o.Admin))
}

// rootOf finds a directory that can have snapshots.
func (t Snaps) rootOf(ino inode.Ino) (uint32, status.Code) {
	switch dir, isDir := t.s.dirOf(ino); {
	case ino.ReadOnly() || isDir && t.s.trashed(dir):
		return 0, status.ReadOnly
	case !t.s.below(dir, uint32(inode.Root)):
		return 0, status.NotFound
	case !isDir:
		return 0, status.NotDir
	case !t.s.Trash().Upgraded():
		return 0, status.Unsupported
	default:
		return dir, status.OK
	}
}

// nextID returns the ID of the next snapshot. A Leap leaves eight million behind.
func (t Snaps) nextID() inode.SnapID { return max(t.s.snaps.last, t.beforeLeap()) + 1 }

// Check returns why the op would fail now, apart from leases and mirrors.
func (o *CreateSnap) Check(s *State) status.Code {
	t := SnapsOf(s)
	_, code := t.rootOf(o.Root)
	switch others := t.OfRoot(o.Root); {
	case code != status.OK:
		return code
	case o.Owner != "" && s.credentials.Named(o.Owner) == nil:
		return status.LockedOut
	case slices.ContainsFunc(others, func(other Snap) bool { return other.Name == o.Name }):
		return status.Exists
	case len(others) >= MaxSnaps || t.nextID() > inode.MaxSnapID:
		return status.NoSpace
	}
	return nameForm(o.Name)
}

func (o *CreateSnap) apply(s *State, _ *Entry, r *Result) {
	if MirrorsOf(s).Over(o.Root) != 0 {
		r.Code = status.ReadOnly
		return
	}
	o.take(s, r)
}

func (o *CreateSnap) take(s *State, r *Result) {
	root, b := s.slotOf(o.Root), &s.snaps
	if r.Code = o.Check(s); r.Code == status.OK && s.leasedIn(root) {
		r.Code = status.Again
	}
	if r.Code != status.OK {
		return
	}
	b.last = SnapsOf(s).nextID()
	rec := snapRec{Snap: Snap{ID: b.last, Root: o.Root, Name: o.Name, Time: o.Time, Scheduled: o.Scheduled, Admin: o.Admin}}
	rec.Request, rec.UUID, rec.Owner = o.Request, o.UUID, o.Owner
	for dir := s.above(root); dir != 0; dir = s.above(dir) {
		rec.above = append(rec.above, s.numberOf(dir))
	}
	b.list = append(b.list, rec)
	b.editRoot(o.Root, func(root *rootRec) { root.snaps = append(slices.Clip(root.snaps), b.last) })
	r.Ino = o.Root.In(b.last)
}

// RemoveSnaps removes all of some snapshots, or none: it fails with status.Busy if one has a hold, or a mirror needs it.
// ReapSnaps frees what they had.
type RemoveSnaps struct{ IDs []inode.SnapID }

// Code is OpRemoveSnaps.
func (*RemoveSnaps) Code() OpCode { return OpRemoveSnaps }

// Fields encodes and decodes.
func (o *RemoveSnaps) Fields(c *codec.Codec) {
	codec.List(c, &o.IDs, MaxSnaps, 4, func(c *codec.Codec, id *inode.SnapID) { c.U32((*uint32)(id)) })
}

func (o *RemoveSnaps) String() string { return fmt.Sprintf("SNAPREMOVE(%s)", list(o.IDs)) }

func (o *RemoveSnaps) apply(s *State, _ *Entry, r *Result) {
	b, ids := &s.snaps, slices.Compact(slices.Sorted(slices.Values(o.IDs)))
	for _, id := range ids {
		switch rec := b.find(id); {
		case rec == nil:
			r.Code = status.NotFound
			return
		case len(rec.Holds) > 0 || MirrorsOf(s).Needs(id) != "":
			r.Code = status.Busy
			return
		}
	}
	for _, id := range ids {
		rec := b.find(id)
		rec.removed = true
		b.editRoot(rec.Root, func(root *rootRec) {
			i := slices.Index(root.snaps, id)
			root.snaps = slices.Concat(root.snaps[:i], root.snaps[i+1:])
		})
	}
	b.submirrors = slices.DeleteFunc(b.submirrors, func(m Submirror) bool { return b.find(m.In) == nil })
	b.removed = slices.Concat(b.removed, ids)
	slices.Sort(b.removed)
}

// ReapSnaps passes on or frees up to Most versions, names and chunks of removed snapshots; fewer if they have many
// links or xattrs, or many versions of directories above them. Result: Count.
type ReapSnaps struct{ Most uint32 }

// reapEffort is the snapTables.effort that is allowed for each of ReapSnaps.Most. Replaying a changelog depends on it.
const reapEffort = 16

// Code is OpReapSnaps.
func (*ReapSnaps) Code() OpCode { return OpReapSnaps }

// Fields encodes and decodes.
func (o *ReapSnaps) Fields(c *codec.Codec) { c.U32(&o.Most) }

func (o *ReapSnaps) String() string { return fmt.Sprintf("SNAPREAP(%d)", o.Most) }

func (o *ReapSnaps) apply(s *State, _ *Entry, r *Result) {
	s.snaps.effort = 0
	for t := SnapsOf(s); r.Count < o.Most && s.snaps.effort/reapEffort < int(o.Most) && t.Reaping(); r.Count++ {
		t.reap(r)
	}
}

// HoldSnap sets a hold, in place of one with the same Name and Admin. With Release it takes away one that is equal in
// everything: the leader does so when its time is over.
type HoldSnap struct {
	ID      inode.SnapID
	Hold    SnapHold
	Release bool
}

// Code is OpHoldSnap.
func (*HoldSnap) Code() OpCode { return OpHoldSnap }

// Fields encodes and decodes.
func (o *HoldSnap) Fields(c *codec.Codec) {
	c.U32((*uint32)(&o.ID))
	o.Hold.fields(c)
	c.Bool(&o.Release)
}

func (o *HoldSnap) String() string {
	return fmt.Sprintf("SNAPHOLD(%d,%s,%d,%s)", o.ID, escape(o.Hold.Name), o.Hold.Until, flags("ar", o.Hold.Admin, o.Release))
}

func (o *HoldSnap) apply(s *State, _ *Entry, r *Result) {
	rec := s.snaps.find(o.ID)
	if rec == nil || o.Release && !slices.Contains(rec.Holds, o.Hold) {
		r.Code = status.NotFound
		return
	}
	var others []SnapHold
	alike := 0
	for _, h := range rec.Holds {
		if h.Admin != o.Hold.Admin {
			others = append(others, h)
		} else if h.Name != o.Hold.Name {
			others, alike = append(others, h), alike+1
		}
	}
	switch {
	case o.Release:
		rec.Holds = others
	case o.Hold.Mirror && s.credentials.Named(o.Hold.Owner()) == nil:
		r.Code = status.LockedOut
	case alike >= MaxSnapHolds/2:
		r.Code = status.NoSpace
	default:
		rec.Holds = append(others, o.Hold)
	}
}

// SetSnapPolicy sets the schedule and the limit of a directory.
type SetSnapPolicy struct {
	Root   inode.Ino
	Policy SnapPolicy
}

// Code is OpSetSnapPolicy.
func (*SetSnapPolicy) Code() OpCode { return OpSetSnapPolicy }

// Fields encodes and decodes.
func (o *SetSnapPolicy) Fields(c *codec.Codec) {
	codec.Uint(c, &o.Root)
	o.Policy.fields(c)
}

func (o *SetSnapPolicy) String() string {
	p := &o.Policy
	return fmt.Sprintf("SNAPPOLICY(%d,%d,%s,%s,%d,%d)", o.Root, p.Every, escape(p.Keep), flags("a", p.Admin), p.Since, p.Limit)
}

func (o *SetSnapPolicy) apply(s *State, _ *Entry, r *Result) {
	if _, r.Code = SnapsOf(s).rootOf(o.Root); r.Code == status.OK {
		s.snaps.editRoot(o.Root, func(root *rootRec) { root.policy = o.Policy })
	}
}
