package state

import (
	"fmt"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// INVARIANT: snapshots with one UUID have the same bytes, at all sites. So another site can heal a lost chunk, and a
// snapshot that gets other bytes by a repair gets another UUID.

// The codes of these ops.
const (
	OpHealChunk  OpCode = 310
	OpRepairSnap OpCode = 311
)

// HealChunk is wire.HealChunkArgs. The files and versions that have the lost chunk get the donor's, unless more of it
// counts for them than for Ino. Their bytes stay the same, so no snapshot saves anything.
type HealChunk struct {
	Chunk chunk.ID
	Ino   inode.Ino
	Index uint32
	Donor inode.Ino

	Outside bool
}

// Code is OpHealChunk.
func (*HealChunk) Code() OpCode { return OpHealChunk }

// Fields encodes and decodes.
func (o *HealChunk) Fields(c *codec.Codec) {
	codec.Uint(c, &o.Chunk)
	codec.Uint(c, &o.Ino)
	c.U32(&o.Index)
	codec.Uint(c, &o.Donor)
	c.Bool(&o.Outside)
}

func (o *HealChunk) String() string {
	return fmt.Sprintf("HEALCHUNK(%s,%d,%d,%d,%s)", o.Chunk, o.Ino, o.Index, o.Donor, flags("o", o.Outside))
}

// check finds the file's slot for the lost chunk, and the donor's chunk.
func (o *HealChunk) check(s *State) (at, good uint32, code status.Code) {
	in, file, code := s.sourceFile(o.Ino)
	donor, ofDonor := s.fileOf(o.Donor)
	if code != status.OK || ofDonor != status.OK || in.id == 0 {
		return 0, 0, status.NotFound
	}
	at, good = in.chunkAt(file, uint64(o.Index)), side{s: s}.chunkAt(donor, 0)
	switch n := s.inodes.at(donor); {
	case at == 0 || good == 0 || s.chunkFor(at) != s.chunkOf(o.Chunk):
		code = status.NoChunk
	case s.leaseOf(good) != 0:
		code = status.Busy
	case n.name != 0 || n.size > uint64(within(in.inode(file).size, o.Index)),
		s.shares(good) || s.needsKeep(good) || s.detailOf(good).valid != chunk.Size:
		code = status.Invalid
	}
	return at, good, code
}

// heals reports whether a place of the lost chunk gets the donor's. Nothing can check the other site's bytes, so without
// Outside they reach only what the directory has, now or in a snapshot.
func (o *HealChunk) heals(s *State, slot, valid uint32) bool {
	t, root, owner := SnapsOf(s), s.snaps.find(o.Ino.Snap()).Root, s.numberOf(s.chunks.at(slot).owner)
	inside := func(reader inode.Ino) bool { return t.under(reader.Snap(), uint32(reader), uint32(root)) }
	return s.detailOf(slot).valid <= valid && (o.Outside || !t.IsVersion(owner) && s.Within(owner, root) ||
		slices.ContainsFunc(t.Readers(owner, s.detailOf(slot).index), inside))
}

func (o *HealChunk) apply(s *State, _ *Entry, r *Result) {
	at, good, code := o.check(s)
	if r.Code = code; code != status.OK {
		return
	}
	lost, valid := s.chunkFor(at), s.detailOf(at).valid
	var aliases []uint32
	s.eachAlias(lost, func(alias uint32) bool {
		if o.heals(s, alias, valid) {
			aliases = append(aliases, alias)
		}
		return true
	})
	if o.heals(s, lost, valid) {
		s.exchange(lost, good) // the lost chunk ends with the donor
	}
	for _, alias := range aliases {
		s.renew(alias, good)
	}
	r.Effects.Goal = append(r.Effects.Goal, s.goalSet(lost), s.goalSet(good))
}

// RepairSnap is a Substitute with other bytes for a file in a snapshot.
type RepairSnap struct {
	Substitute
	Salt uint64 // random, for the new UUIDs
}

// Code is OpRepairSnap.
func (*RepairSnap) Code() OpCode { return OpRepairSnap }

// Fields encodes and decodes.
func (o *RepairSnap) Fields(c *codec.Codec) {
	o.Substitute.Fields(c)
	c.U64(&o.Salt)
}

func (o *RepairSnap) String() string { return fmt.Sprintf("SNAPREPAIR(%s,%d)", &o.Substitute, o.Salt) }

// changes lists the snapshots whose bytes the op changes.
func (o *RepairSnap) changes(s *State) (list []*snapRec) {
	if at, code := o.check(StripesOf(s)); code == status.OK && o.Ino.ReadOnly() {
		for _, reader := range SnapsOf(s).Readers(s.numberOf(s.chunks.at(at).owner), o.Index) {
			list = append(list, s.snaps.find(reader.Snap()))
		}
	}
	return list
}

// Check refuses to change a snapshot that two sites go on from. They could be left with none in common.
func (o *RepairSnap) Check(s *State) error {
	for _, snap := range o.changes(s) {
		m := s.snaps.mirror(snap.Root)
		if m != nil && (m.Settings.Source != "" || m.Receipt.Open()) && (snap.ID == m.Newest || snap.ID == m.Receipt.To) ||
			slices.ContainsFunc(snap.Holds, func(h SnapHold) bool { return h.Mirror || h.Admin && h.Name == HoldWayBack }) {
			return status.Errorf(status.Busy, "chunk %d is in snapshot %q, which a mirror needs as it is; 'varve mirror heal' "+
				"fetches it from the other site. If that lacks it, too, repair only the living file for now", o.Index, snap.Name)
		}
	}
	return nil
}

func (o *RepairSnap) apply(s *State, e *Entry, r *Result) {
	changed := o.changes(s)
	if o.Substitute.apply(s, e, r); r.Code != status.OK {
		return
	}
	for _, snap := range changed {
		snap.UUID, snap.CopyOf = snap.UUID.Repaired(o.Salt), 0
		for _, id := range s.snaps.roots[uint32(snap.Root)].snaps {
			if other := s.snaps.find(id); other.CopyOf == snap.ID {
				other.CopyOf = 0
			}
		}
	}
}
