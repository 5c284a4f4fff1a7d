package wire

import "github.com/varvefs/varve/codec"

// The messages of this file need the feature DiskPlacement. Disks are named by their identities.

// diskList encodes the disks on which a new copy may lie.
func diskList(c *codec.Codec, disks *[]uint64) {
	if has(c, DiskPlacement) {
		codec.List(c, disks, maxItems, 8, (*codec.Codec).U64)
	}
}

// strictDisks encodes whether no other disks will do.
func strictDisks(c *codec.Codec, strict *bool) {
	if has(c, ClassSpace) {
		c.Bool(strict)
	}
}

// MoveCopies orders a chunkserver to move copies of chunks without a lease to one of some of its disks. A copy
// that is on one of them stays. Reply: ReplicateManyReply, when the new copies are durable and the old ones deleted.
// A copy that was written meanwhile stays where it was, with status.Busy.
type MoveCopies struct {
	Epoch  uint64
	Copies []Copy // Length is unused
	Disks  []uint64
}

// Kind implements Message.
func (*MoveCopies) Kind() Kind { return KindMoveCopies }

// Fields implements Message.
func (m *MoveCopies) Fields(c *codec.Codec) {
	c.U64(&m.Epoch)
	codec.List(c, &m.Copies, maxItems, 16, func(c *codec.Codec, k *Copy) { k.Fields(c) })
	codec.List(c, &m.Disks, maxItems, 8, (*codec.Codec).U64)
}

// DrainDisks names all disks of a chunkserver that take no new copies by the master's will, until the next such
// message or a restart. Reply: Empty.
type DrainDisks struct {
	Epoch uint64
	Disks []uint64

	// Pinned are the disks that have other labels at the master than at the chunkserver. Its rebalancing leaves them
	// alone: the master would move the chunks back.
	Pinned []uint64
}

// Kind implements Message.
func (*DrainDisks) Kind() Kind { return KindDrainDisks }

// Fields implements Message.
func (m *DrainDisks) Fields(c *codec.Codec) {
	c.U64(&m.Epoch)
	codec.List(c, &m.Disks, maxItems, 8, (*codec.Codec).U64)
	codec.List(c, &m.Pinned, maxItems, 8, (*codec.Codec).U64)
}
