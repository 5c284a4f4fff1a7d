package state

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
)

// The chunks of read-only snapshots, as tools and recovery need them.

// Ever reports whether a snapshot was ever taken. A backup of the metadata may still have it.
func (t Snaps) Ever() bool { return t.s.snaps.last != 0 }

// IsVersion reports whether a number is that of the own inode of a version.
func (t Snaps) IsVersion(ino inode.Ino) bool { return t.versionIn(t.s.anySlotOf(ino)) != 0 }

// originOf returns the slot by which snapshots know an inode, which may be the own one of a version.
func (t Snaps) originOf(slot uint32) uint32 {
	if v := t.versionIn(slot); v != 0 {
		return t.at(v).origin
	}
	return slot
}

// Readers lists the files in snapshots that read the chunk at a place which FilesWith names, the newest first.
func (t Snaps) Readers(ino inode.Ino, index uint32) []inode.Ino {
	owner := t.s.anySlotOf(ino)
	file := t.originOf(owner)
	var ids idRange
	for r := range t.records(file) {
		if r.inode == owner {
			ids = r.idRange
		} else if ids.to != 0 {
			if !t.inherits(r.version, uint64(index)) {
				break
			}
			ids.from = r.from
		}
	}
	return t.numbersIn(file, ids)
}

// Remains lists the numbers that an inode, which may be gone, has in snapshots, the newest first.
func (t Snaps) Remains(ino inode.Ino) []inode.Ino {
	if slot := uint32(ino); slot < t.s.inodes.n && t.s.inodes.at(slot).number(slot) == ino {
		return t.numbersIn(slot, idRange{1, Living})
	}
	return nil
}

func (t Snaps) numbersIn(slot uint32, ids idRange) (list []inode.Ino) {
	for _, run := range t.seeing(slot, idRange{ids.from, min(ids.to, t.s.snaps.last)}) {
		for _, id := range run {
			list = append(list, inode.Ino(slot).In(id))
		}
	}
	slices.Sort(list)
	slices.Reverse(list)
	return slices.Compact(list)
}

// own is State.Own.
func (t Snaps) own(ino inode.Ino) (c Counters, ok bool) {
	r := t.resolve(ino)
	if r.inode == 0 {
		return c, false
	}
	n, w := t.s.inodes.at(r.inode), t.s.weigh(r.inode)
	if r.version != 0 && n.kind() == inode.File {
		w = weight{files: 1, length: n.size}
		for index, slot := range t.layersOf(ino, inode.File).chunks(t, 0, maxIndex) {
			size := uint64(min(within(n.size, uint32(index)), t.s.lookAt(slot).pages*pageBytes))
			if w.chunks, w.size = w.chunks+1, w.size+size; index == n.size/chunk.Size && n.goal >= FirstNamedClass {
				w.short = min(size, shortTail(n.size))
			}
		}
	}
	c.add(&w, t.s.classes, n.goal)
	return c, true
}

// placesOf lists where a chunk is: in living files, and in versions.
func (t Snaps) placesOf(of uint32) (living, saved []place) {
	add := func(slot uint32) bool {
		if p := t.s.lookAt(slot); t.versionIn(p.owner) == 0 {
			living = append(living, p)
		} else {
			saved = append(saved, p)
		}
		return true
	}
	add(of)
	t.s.eachAlias(of, add)
	return living, saved
}

// OnlySaved reports whether no living file has a chunk.
func (t Snaps) OnlySaved(id chunk.ID) bool {
	for ino := range FilesWith(t.s, id) {
		if !t.IsVersion(ino) {
			return false
		}
	}
	return true
}

// detach is for a chunk of a living file that a lost history has overwritten. If a snapshot from before the Leap has it,
// the snapshots get one without copies in its place: their bytes are gone.
func (t Snaps) detach(of uint32, r *Result) {
	s := t.s
	living, saved := t.placesOf(of)
	if !slices.ContainsFunc(slices.Concat(living, saved), func(p place) bool {
		readers := t.Readers(s.numberOf(p.owner), p.index)
		return len(readers) > 0 && slices.Min(readers).Snap() <= t.beforeLeap()
	}) {
		return
	}
	for _, p := range living {
		t.keepChunk(side{s: s}.chunkAt(p.owner, uint64(p.index)))
	}
	_, saved = t.placesOf(of)
	lost := StripesOf(s).freshChunk()
	for i, p := range saved {
		if s.freeOne(side{s: s}.chunkAt(p.owner, uint64(p.index)), r); i == 0 {
			s.put(lost, p)
			s.addChunk(lost)
		} else {
			s.addChunk(s.newAlias(lost, p))
		}
	}
	s.head.chunks++
	r.Chunks = []ChunkSlot{s.slotInfo(lost)}
}

// beforeLeap returns the highest ID that a snapshot from before the last Leap can have.
func (t Snaps) beforeLeap() inode.SnapID { return inode.SnapID(t.s.head.floor >> 4) }

// ShareParts reports whether several chunks have the stripe of one, and a saved chunk is among them.
func (t Snaps) ShareParts(id chunk.ID) bool {
	if stripes := StripesOf(t.s); t.Versions() > 0 && stripes.Shared(id) {
		for rec := range stripes.rivals(stripes.find(t.s.chunkOf(id))) {
			if t.versionIn(t.s.chunks.at(stripes.at(rec).chunk).owner) != 0 {
				return true
			}
		}
	}
	return false
}
