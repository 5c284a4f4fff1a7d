package state

import (
	"fmt"
	"slices"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// BeginReceipt begins one in an idle mirror, which must equal Receipt.From. A rollback takes a Partial snapshot as its
// base instead, under the name Receipt.Holding.
type BeginReceipt struct {
	Attempt
	Receipt Receipt
}

// Code is OpBeginReceipt.
func (*BeginReceipt) Code() OpCode { return OpBeginReceipt }

// Fields encodes and decodes.
func (o *BeginReceipt) Fields(c *codec.Codec) {
	o.fields(c)
	o.Receipt.fields(c)
}

func (o *BeginReceipt) String() string {
	return fmt.Sprintf("RECEIPTBEGIN(%d,%s,%d,%d)", o.Root, escape(o.Receipt.Snap.Name), o.Receipt.From, o.Receipt.To)
}

func (o *BeginReceipt) apply(s *State, _ *Entry, r *Result) {
	m, next := o.find(s, r), o.Receipt
	switch to, _ := SnapsOf(s).Get(next.To); {
	case m == nil:
	case !m.Idle() || nameForm(next.Holding) != status.OK || s.lookup(uint32(m.Root), next.Holding) != 0,
		next.From != 0 && next.From != m.Newest, next.To != 0 && to.Root != m.Root:
		r.Code = status.Invalid
	case next.To != 0:
		if base := m.snapshot(s, &CreateSnap{Name: next.Holding, Time: next.Since}, r); base != nil {
			base.Partial, next.From = true, base.ID
		}
	case !MirrorsOf(s).Equals(m.Root, next.From):
		r.Code = status.Again
	}
	if r.Code == status.OK {
		m.Receipt, m.begun = next, true
		m.Receipt.Start.Cursor = slices.Clone(next.Start.Cursor)
	}
}

// snapshot takes one of the living tree. Otherwise it fails the op, and returns nil.
func (m *MirrorInfo) snapshot(s *State, o *CreateSnap, r *Result) *snapRec {
	o.Root, o.Admin = m.Root, true
	o.take(s, r)
	rec := s.snaps.find(r.Ino.Snap())
	if rec != nil {
		rec.Lost = m.lost
	}
	return rec
}

func (m *MirrorInfo) endReceipt(s *State) {
	old := m.Receipt
	if m.Receipt = (Receipt{}); old.To != 0 {
		s.snaps.find(old.From).Holds = nil
		(&RemoveSnaps{[]inode.SnapID{old.From}}).apply(s, nil, &Result{})
	}
}

// Sweep says what a SweepMirror removes beside the table of IDs. The numbers are on disk: append only.
type Sweep uint8

// The sweeps.
const (
	SweepReceipt Sweep = iota // the receipt is given up; the tree stays as it is
	SweepRemoved              // the receipt is complete; what it has removed and not linked again goes
	SweepAll                  // the receipt is given up, and the whole tree goes
)

// SweepMirror frees up to about Most names and chunks. Result: Stop.
type SweepMirror struct {
	Attempt
	What Sweep
	Most uint32
}

// idsPerName is how many IDs count as one of SweepMirror.Most.
const idsPerName = 16

// Code is OpSweepMirror.
func (*SweepMirror) Code() OpCode { return OpSweepMirror }

// Fields encodes and decodes.
func (o *SweepMirror) Fields(c *codec.Codec) {
	o.fields(c)
	c.U8((*uint8)(&o.What))
	c.U32(&o.Most)
}

func (o *SweepMirror) String() string {
	return fmt.Sprintf("MIRRORSWEEP(%d,%d,%d)", o.Root, o.What, o.Most)
}

func (o *SweepMirror) apply(s *State, _ *Entry, r *Result) {
	m := o.find(s, r)
	if m == nil {
		return
	}
	if m.Receipt.Complete = m.Receipt.Open(); o.What != SweepRemoved {
		m.endReceipt(s)
	}
	for left := int(o.Most) * idsPerName; left > 0 && m.ids.count > 0; left-- {
		s.nodes.remove(&m.ids, s.nodes.ceiling(&m.ids, 0).key)
	}
	a := applier{s: s, m: m, res: r}
	top := a.holding()
	if o.What == SweepAll {
		top = uint32(m.Root)
	}
	if top != 0 {
		r.Stop = a.purge(top, int(o.Most)*recordEffort)
	}
}

// purge removes what is below top, and then top unless that is the root. It changes no time.
func (a *applier) purge(top uint32, effort int) error {
	s := a.s
	if err := a.checkRemovable(top); err != nil {
		return err
	}
	for dir := top; a.effort < effort; {
		edge := s.nodes.ceiling(new(s.entriesOf(dir)), 0).value
		if edge == 0 && dir == uint32(a.m.Root) {
			return nil
		}
		slot := s.edges.at(edge).child
		switch {
		case edge == 0:
			edge, slot, dir = s.inodes.at(dir).name, dir, s.above(dir)
		case s.inodes.at(slot).kind() == inode.Dir:
			dir = slot
			continue
		}
		a.effort += recordEffort * (1 + int(s.entriesOf(slot).count))
		a.reaches(dir)
		if a.unlink(edge); slot == top {
			break
		}
	}
	return nil
}

// Swept reports whether the receipt of a mirror can be committed.
func (t Mirrors) Swept(m *MirrorInfo) bool {
	return m.Receipt.Complete && m.ids.count == 0 && t.s.lookup(uint32(m.Root), m.Receipt.Holding) == 0
}

// CommitReceipt ends a swept receipt with a snapshot, which becomes the newest. Result: as of CreateSnap.
type CommitReceipt struct {
	Attempt
	Name string
	Time int64
}

// Code is OpCommitReceipt.
func (*CommitReceipt) Code() OpCode { return OpCommitReceipt }

// Fields encodes and decodes.
func (o *CommitReceipt) Fields(c *codec.Codec) {
	o.fields(c)
	c.Str(&o.Name, maxName)
	c.I64(&o.Time)
}

func (o *CommitReceipt) String() string {
	return fmt.Sprintf("RECEIPTCOMMIT(%d,%s,%d)", o.Root, escape(o.Name), o.Time)
}

func (o *CommitReceipt) apply(s *State, _ *Entry, r *Result) {
	m := o.find(s, r)
	if m == nil {
		return
	}
	if !MirrorsOf(s).Swept(m) {
		r.Code = status.Invalid
		return
	}
	rec := m.snapshot(s, &CreateSnap{Name: o.Name, Time: o.Time, UUID: m.Receipt.Snap.UUID}, r)
	if rec == nil {
		return
	}
	to, _ := SnapsOf(s).Get(m.Receipt.To)
	rec.CopyOf = to.Original()
	if rec.Received, m.Newest, m.AsOf = true, rec.ID, m.Receipt.AsOf; m.Receipt.To == 0 {
		for _, id := range s.snaps.roots[uint32(m.Root)].snaps { // the sites have a later one in common
			MirrorsOf(s).hold(id, HoldWayBack, true)
		}
	}
	m.begun = false
	m.endReceipt(s)
}

// Removed returns what the receipts of the mirrors in a directory have removed, and not yet freed.
func (t Mirrors) Removed(dir inode.Ino) (sum inode.Usage) {
	for i := range t.s.snaps.mirrors {
		if m := &t.s.snaps.mirrors[i]; m.Receipt.Open() && t.s.Below(m.Root, dir) {
			holding, _ := t.s.Lookup(m.Root, m.Receipt.Holding)
			sum.Add(new(t.s.UseOf(holding)))
		}
	}
	return sum
}
