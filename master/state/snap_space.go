package state

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/inode"
)

// SnapSpace is what snapshots keep. The bytes are an upper bound: only chunkservers know which of them a chunk shares
// with its clones. Chunks that the trash has as well count, since that gives way when space is short.
type SnapSpace struct {
	Versions uint64
	Chunks   uint64
	Size     uint64 // bytes in the chunks
	Real     uint64 // with their copies or parity
}

// SpaceCount is a count under way of what removing some snapshots would free. What changes between two steps may be
// missed.
type SpaceCount struct {
	IDs []inode.SnapID // ascending, of any roots
	SnapSpace

	done   int    // of IDs
	serial uint64 // in the list of the next one
	index  uint64 // in that version
}

// StepSpace goes on with a count, and asks more after each small piece of work.
func (t Snaps) StepSpace(c *SpaceCount, more func() bool) (done bool) {
	for ; c.done < len(c.IDs); c.done, c.serial, c.index = c.done+1, 0, 0 {
		snap := t.s.snaps.find(c.IDs[c.done])
		if snap == nil {
			continue
		}
		for serial, version := range t.s.nodes.ascendAll([]tree{snap.saved}, c.serial) {
			if serial != c.serial {
				c.serial, c.index = serial, 0
			}
			if newest, freed := c.frees(t, version); freed && newest == snap.ID {
				if !c.addChunks(t, version, more) {
					return false
				}
				c.Versions++
			}
			if c.serial, c.index = serial+1, 0; !more() {
				return false
			}
		}
	}
	return true
}

// frees reports whether only the counted snapshots have a version, and which of them is the newest.
func (c *SpaceCount) frees(t Snaps, version uint32) (newest inode.SnapID, freed bool) {
	for _, ids := range t.seeing(t.at(version).origin, t.at(version).idRange) {
		for _, id := range ids {
			if _, counted := slices.BinarySearch(c.IDs, id); !counted {
				return 0, false
			}
			newest = max(newest, id)
		}
	}
	return newest, true
}

// freesEntry reports whether a version goes, and all that inherit one of its entries.
func (c *SpaceCount) freesEntry(t Snaps, version uint32, key uint64) bool {
	for {
		if _, freed := c.frees(t, version); !freed {
			return false
		}
		if version = t.at(version).older; version == 0 || !t.inherits(version, key) {
			return true
		}
	}
}

// freesChunk reports whether the chunk of a slot is left to the trash at most. So that it counts once, that is true
// only for the first of its slots that a version reads.
func (c *SpaceCount) freesChunk(t Snaps, slot uint32) (freed bool) {
	var first uint32
	goes := func(sharer uint32) bool {
		file, index := t.s.chunks.at(sharer).owner, uint64(t.s.detailOf(sharer).index)
		version := t.versionIn(file)
		if version == 0 && t.s.inTrash(file) {
			if version = t.heir(file, index); version == 0 {
				return true
			}
		}
		first = cmp.Or(first, sharer)
		freed = first == slot && version != 0 && c.freesEntry(t, version, index)
		return freed
	}
	if own := t.s.chunkFor(slot); goes(own) {
		t.s.eachAlias(own, goes)
	}
	return freed
}

// addChunks counts those of a version, and reports whether it has come to their end.
func (c *SpaceCount) addChunks(t Snaps, version uint32, more func() bool) bool {
	s := t.s
	n := s.inodes.at(t.at(version).inode)
	if n.kind() != inode.File {
		return true
	}
	trees, file := []tree{s.chunkTree(n)}, t.at(version).origin
	if _, newest := t.note(file); newest == version && s.inTrash(file) {
		trees = append(trees, s.entriesOf(file))
	}
	for index, slot := range s.nodes.ascendAll(trees, c.index) {
		if c.freesChunk(t, slot) {
			slot = s.chunkFor(slot)
			p := s.lookAt(slot)
			size := uint64(min(within(s.inodes.at(p.owner).size, p.index), p.valid, p.pages*pageBytes))
			uncoded := size
			if StripesOf(s).find(slot) != 0 {
				uncoded = 0
			}
			c.Chunks, c.Size = c.Chunks+1, c.Size+size
			c.Real += ClassesOf(s).atRest(slot).policy.Price().Of(size, uncoded)
		}
		if c.index = index + 1; !more() {
			return false
		}
	}
	return true
}
