package state

import (
	"cmp"
	"math"
	"slices"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
)

// A mirror is a root of snapshots whose living tree only its receiver changes. (The mirrors of the trash are something
// else.) A receipt applies the records of one delta to that tree, and ends with a snapshot. A rollback is a receipt whose
// delta leads to one of the mirror's own snapshots.
//
//	mirror.go          what is stored
//	mirror_ops.go      making, claiming and promoting a mirror
//	mirror_access.go   what others may do with it
//	mirror_receipt.go  the beginning and the end of a receipt
//	mirror_records.go  applying records
//	mirror_heal.go     chunks that a site has lost
//	mirror_above.go    snapshots and clones of a directory above

// MaxMirrorText bounds each text of MirrorSettings and of a Verification.
const MaxMirrorText = 16 << 10

// MirrorSettings is wire.MirrorSettings. The state only stores them.
type MirrorSettings struct {
	Credential  string
	Source      string
	Every       uint32
	Keep        string
	Limit       uint64
	VerifyEvery uint32
	Sample      float64
}

func (m *MirrorSettings) fields(c *codec.Codec) {
	c.Str(&m.Credential, MaxMirrorText)
	c.Str(&m.Source, MaxMirrorText)
	c.U32(&m.Every)
	c.Str(&m.Keep, MaxMirrorText)
	c.U64(&m.Limit)
	c.U32(&m.VerifyEvery)
	floatField(c, &m.Sample)
}

func floatField(c *codec.Codec, f *float64) {
	bits := math.Float64bits(*f)
	c.U64(&bits)
	*f = math.Float64frombits(bits)
}

// Verification is wire.Verification.
type Verification struct {
	Time        int64
	Snap        string
	Sample      float64
	Inodes      uint64
	Bytes       uint64
	Differences uint64
	First       string
}

func (v *Verification) fields(c *codec.Codec) {
	c.I64(&v.Time)
	c.Str(&v.Snap, MaxMirrorText)
	floatField(c, &v.Sample)
	c.U64(&v.Inodes)
	c.U64(&v.Bytes)
	c.U64(&v.Differences)
	c.Str(&v.First, MaxMirrorText)
}

// Receipt is a delta that is being applied.
type Receipt struct {
	delta.Header
	Since, AsOf int64
	To          inode.SnapID // of a rollback

	From     inode.SnapID // the base; 0: an empty directory
	Holding  string       // the name, in the root, of the directory that has what was removed; "": there is no receipt
	Complete bool         // all records have been applied
}

// Open reports whether there is a receipt.
func (r *Receipt) Open() bool { return r.Holding != "" }

func (r *Receipt) fields(c *codec.Codec) {
	r.Header.Fields(c)
	c.I64(&r.Since)
	c.I64(&r.AsOf)
	c.U32((*uint32)(&r.To))
	c.U32((*uint32)(&r.From))
	c.Str(&r.Holding, maxName)
	c.Bool(&r.Complete)
}

// Attempt is one run of a receiver. Its ops fail with status.Stale once the mirror has been claimed anew.
type Attempt struct {
	Root   inode.Ino
	Number uint64 // 0: none
}

func (a *Attempt) fields(c *codec.Codec) {
	codec.Uint(c, &a.Root)
	c.U64(&a.Number)
}

// MirrorInfo is a mirror. Times are nanoseconds since 1970. Its slices are replaced, and never changed in place.
type MirrorInfo struct {
	Attempt
	Settings MirrorSettings
	Since    int64
	Newest   inode.SnapID
	AsOf     int64 // when the source was as in Newest
	Receipt  Receipt
	Verified Verification

	session uint64
	begun   bool     // a receipt has, since the last commit
	lost    []uint32 // slots of the lost files in the living tree
	ids     tree     // delta.ID -> slot
}

func (m *MirrorInfo) fields(c *codec.Codec) {
	m.Attempt.fields(c)
	m.Settings.fields(c)
	c.I64(&m.Since)
	c.U32((*uint32)(&m.Newest))
	c.I64(&m.AsOf)
	m.Receipt.fields(c)
	m.Verified.fields(c)
	c.U64(&m.session)
	c.Bool(&m.begun)
	m.lost = slices.Clone(m.lost) // Fields may write to what it encodes
	c.U32s(&m.lost, delta.MaxLost)
	m.ids.fields(c)
}

// Idle reports whether a receipt can begin.
func (m *MirrorInfo) Idle() bool { return !m.Receipt.Open() && m.ids.count == 0 }

func (m *MirrorInfo) forgetLoss(slot uint32) {
	if i := slices.Index(m.lost, slot); i >= 0 {
		m.lost = slices.Concat(m.lost[:i], m.lost[i+1:])
	}
}

func (b *snapTables) mirrorPlace(root inode.Ino) (int, bool) {
	for i, end := 0, len(b.mirrors); ; { // slices.BinarySearchFunc would copy the records
		switch mid := (i + end) / 2; {
		case i == end:
			return i, false
		case b.mirrors[mid].Root == root:
			return mid, true
		case b.mirrors[mid].Root < root:
			i = mid + 1
		default:
			end = mid
		}
	}
}

// mirror returns nil if a directory is none. The pointer is good until one is made or promoted.
func (b *snapTables) mirror(root inode.Ino) *MirrorInfo {
	if i, ok := b.mirrorPlace(root); ok {
		return &b.mirrors[i]
	}
	return nil
}

// Mirrors is the part of a State that has the mirrors.
type Mirrors struct{ s *State }

// MirrorsOf returns that part.
func MirrorsOf(s *State) Mirrors { return Mirrors{s} }

// Any reports whether there is a mirror.
func (t Mirrors) Any() bool { return len(t.s.snaps.mirrors) > 0 }

// All lists them by the number of the root.
func (t Mirrors) All() []MirrorInfo { return slices.Clone(t.s.snaps.mirrors) }

// Get finds a mirror by its root.
func (t Mirrors) Get(root inode.Ino) (MirrorInfo, bool) {
	if m := t.s.snaps.mirror(root); m != nil {
		return *m, true
	}
	return MirrorInfo{}, false
}

// Over returns the root of the mirror that a living inode is, or is below by any name; else 0.
func (t Mirrors) Over(ino inode.Ino) (root inode.Ino) {
	s := t.s
	if !t.Any() || ino.ReadOnly() {
		return 0
	}
	if s.snaps.mirror(ino) != nil {
		return ino
	}
	s.eachName(s.slotOf(ino), func(edge uint32) bool {
		for dir := s.edges.at(edge).parent; dir != 0 && root == 0; dir = s.above(dir) {
			if m := s.snaps.mirror(s.numberOf(dir)); m != nil {
				root = m.Root
			}
		}
		return root == 0
	})
	return root
}

// Overlapping returns a mirror that a directory is in, or has below it; else 0.
func (t Mirrors) Overlapping(dir inode.Ino) inode.Ino {
	for i := range t.s.snaps.mirrors {
		if root := t.s.snaps.mirrors[i].Root; t.s.Within(root, dir) {
			return root
		}
	}
	return t.Over(dir)
}

// Receiver returns the session that has claimed a mirror, or 0.
func (t Mirrors) Receiver(root inode.Ino) uint64 {
	if m := t.s.snaps.mirror(root); m != nil && t.s.session(m.session) != nil {
		return m.session
	}
	return 0
}

// Current reports whether an attempt is the last one of its mirror, and that of a session.
func (t Mirrors) Current(a Attempt, session uint64) bool {
	m := t.s.snaps.mirror(a.Root)
	return m != nil && a.Number != 0 && m.Attempt == a && m.session == session
}

// Newest returns the snapshot that the readers of a mirror see, or 0.
func (t Mirrors) Newest(root inode.Ino) inode.SnapID {
	if m := t.s.snaps.mirror(root); m != nil {
		return m.Newest
	}
	return 0
}

// Equals reports whether the living tree of a mirror has not changed since a snapshot; for 0, whether it is empty.
func (t Mirrors) Equals(root inode.Ino, id inode.SnapID) bool {
	if id == 0 {
		return t.s.countIn(uint32(root)) == 0
	}
	return !slices.ContainsFunc(t.s.snaps.lists(root, id, Living), func(saved tree) bool { return saved.count > 0 })
}

// Bound returns the inode that an ID stands for in the receipt of a mirror, or 0.
func (t Mirrors) Bound(root inode.Ino, id delta.ID) inode.Ino {
	if m := t.s.snaps.mirror(root); m != nil {
		return t.s.numberOf(t.s.nodes.get(&m.ids, uint64(id)))
	}
	return 0
}

// Needs returns why a mirror cannot do without a snapshot and what to do, or "".
func (t Mirrors) Needs(id inode.SnapID) string {
	const wait = "; wait for a later one, or promote the mirror"
	b := &t.s.snaps
	snap, _ := SnapsOf(t.s).Get(id)
	switch m := b.mirror(snap.Root); {
	case t.shownAbove(id):
		return "is part of a snapshot or a clone of a directory above; remove that snapshot first"
	case m == nil:
		return ""
	case id == m.Newest:
		return "is the newest of a mirror" + wait
	case id == m.Receipt.From || id == m.Receipt.To:
		return "is needed by what the mirror is receiving" + wait
	}
	var whole inode.SnapID
	for ids := b.roots[uint32(snap.Root)].snaps; whole == 0 && len(ids) > 0; ids = ids[:len(ids)-1] {
		if r := b.find(ids[len(ids)-1]); len(r.Lost) == 0 && !r.Partial {
			whole = r.ID
		}
	}
	if id == whole {
		return "is the newest of a mirror that lacks no file" + wait
	}
	return ""
}

func (b *snapTables) mirrorRecords() content {
	return listOf(&b.mirrors, (*MirrorInfo).fields, func(x, y MirrorInfo) bool { return cmp.Less(x.Root, y.Root) })
}

func (c *refs) mirrors() {
	b := &c.s.snaps
	for _, m := range b.submirrors {
		if b.find(m.In) == nil || m.Shown != 0 && b.find(m.Shown) == nil {
			c.fail("snapshot %d shows snapshot %d, and one of them is missing", m.In, m.Shown)
		}
	}
	for _, m := range b.mirrors {
		if c.tree(m.ids, c.s.inodes.n, "IDs", uint32(m.Root)); !b.isRoot(uint32(m.Root)) {
			c.fail("mirror %d is no root of snapshots", m.Root)
		}
		for _, id := range [...]inode.SnapID{m.Newest, m.Receipt.From, m.Receipt.To} {
			if r := b.find(id); id != 0 && (r == nil || r.Root != m.Root) {
				c.fail("mirror %d lacks snapshot %d", m.Root, id)
			}
		}
	}
}

func (c *checker) mirrors() (err error) {
	for _, m := range c.s.snaps.mirrors {
		err = cmp.Or(err, c.shape(&m.ids))
	}
	return err
}
