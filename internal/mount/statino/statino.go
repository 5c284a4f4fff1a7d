// Package statino derives st_ino, the number that a mount shows to programs, from an inode.Ino. It has no state, so all
// mounts show the same.
//
// An inode.Ino takes all 64 bits, but programs hold st_ino in a double or a signed integer, and archivers take files
// with equal numbers for hard links. So st_ino stays below 2^53.
//
// The low half of an inode.Ino is its slot in the master's table, which has fewer than 2^31. No two inodes of the living
// tree, or of one snapshot, have the same slot, and different slots never get the same st_ino. Bit 31 tells the numbers
// of snapshots from those of the living tree.
package statino

import (
	"iter"

	"github.com/varvefs/varve/inode"
)

// Numbering is how a mount derives st_ino.
type Numbering struct {
	// Narrow makes numbers fit into 32 bits, except those in snapshots that would then not be distinct.
	Narrow bool
}

const (
	slotBits = 31
	readOnly = 1 << slotBits

	// A living inode shows the low bits of the count of its slot's uses. The recovery of a master raises that count by
	// 2^leapBits, which shows as 2^shownLeapBits, so that new files do not get the numbers of the lost ones.
	usesBits      = 21
	leapBits      = 27
	shownLeapBits = 17

	// A narrow number in a snapshot has the slot, and above it the version.
	narrowSlotBits = 20
	narrowVersions = 1 << (slotBits - narrowSlotBits)
)

// tier is a range of slots. Each slot has period+1 versions: 0 for its inode.SnapDirName, and the others for the
// snapshots, in a cycle.
type tier struct {
	first, end uint64 // slots
	period     uint64
	base       uint64 // the index of the first slot's version 0
}

// The tiers share 2^52 indexes, of which the first 2^31 are left to narrow numbers. The recovery of a master skips 2^23
// snapshot IDs, and no small multiple of 2^23 is near a multiple of a period.
const (
	lowSlots   = 1 << 27
	lowPeriod  = 13_500_001
	highPeriod = 1_267_001
)

var tiers = [...]tier{
	{0, lowSlots, lowPeriod, 1 << slotBits},
	{lowSlots, 1 << slotBits, highPeriod, 1<<slotBits + lowSlots*(lowPeriod+1)},
}

// Of returns st_ino. A file has the same number in all snapshots between which it has not changed, so that backup
// programs skip it. The number differs from that of the live file, so that cp and diff do not take the two for one
// file.
func (n Numbering) Of(a *inode.Attr) uint64 {
	if a.Ino.Snap() != 0 && a.Kind != inode.Dir {
		return n.OfIno(a.Ino.In(inode.SnapID(a.Gen)))
	}
	return n.OfIno(a.Ino)
}

// OfIno is Of for any inode but the files of snapshots.
func (n Numbering) OfIno(ino inode.Ino) uint64 {
	slot, id := uint64(uint32(ino)), uint64(ino.Snap())
	switch {
	case !ino.ReadOnly() && n.Narrow:
		return slot
	case !ino.ReadOnly():
		uses := uint64(ino >> 32)
		return (uses+uses>>leapBits<<shownLeapBits)%(1<<usesBits)<<32 | slot
	case n.Narrow && slot < 1<<narrowSlotBits && id < narrowVersions:
		return readOnly | id<<narrowSlotBits | slot
	}
	t := &tiers[min(slot/lowSlots, 1)]
	index := t.base + (slot-t.first)*(t.period+1)
	if id != 0 {
		index += 1 + (id-1)%t.period
	}
	return index>>slotBits<<32 | readOnly | index%readOnly
}

// InSnapshots yields the inodes of snapshots for which OfIno of either Numbering is st, the oldest first.
func InSnapshots(st uint64) iter.Seq[inode.Ino] {
	return func(yield func(inode.Ino) bool) {
		if st&readOnly == 0 {
			return
		}
		index := st>>32<<slotBits | st%readOnly
		if id := inode.SnapID(index >> narrowSlotBits); index < tiers[0].base && id != 0 {
			yield(inode.Ino(index % (1 << narrowSlotBits)).In(id))
			return
		}
		for _, t := range tiers {
			if index < t.base || index-t.base >= (t.end-t.first)*(t.period+1) {
				continue
			}
			slot := inode.Ino(t.first + (index-t.base)/(t.period+1))
			for id := (index - t.base) % (t.period + 1); id != 0 && id <= uint64(inode.MaxSnapID); id += t.period {
				if !yield(slot.In(inode.SnapID(id))) {
					return
				}
			}
		}
	}
}

// MayShow reports whether st can be the st_ino of an inode. Before 0.7.0 st_ino was the inode.Ino, and the kernel may
// still have such a number from an older process of the mount.
func (n Numbering) MayShow(ino inode.Ino, st uint64) bool {
	same := func(other inode.Ino) bool { return ino == other || ino.Snap() != 0 && ino.In(other.Snap()) == other }
	for other := range InSnapshots(st) {
		if same(other) {
			return true
		}
	}
	return n.OfIno(ino) == st || same(inode.Ino(st))
}
