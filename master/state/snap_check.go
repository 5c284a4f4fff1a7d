package state

import (
	"fmt"
	"math"
	"slices"

	"github.com/varvefs/varve/inode"
)

func (c *refs) version(i uint32) {
	s, v := c.s, c.s.snaps.versions.at(i)
	c.in(v.origin, s.inodes.n, false, "origin of a version", i)
	c.in(v.inode, s.inodes.n, v.origin != 0, "inode of a version", i)
	c.in(v.older, s.snaps.versions.n, false, "older version", i)
	c.tree(v.holes, 2, "holes", i)
	if c.err == nil && (v.count > inode.LinkMax || v.from > v.to || v.older != 0 && s.snaps.versions.at(v.older).to >= v.from) {
		c.fail("version %d has %d names, and is of the snapshots %d to %d", i, v.count, v.from, v.to)
	}
	if c.blob(v.names, int(v.count)*positionBytes, i); c.err == nil {
		SnapsOf(s).eachPosition(record{version: i}, func(p position) bool {
			c.in(p.dir, s.inodes.n, true, "directory of a version", i)
			return true
		})
	}
}

func (c *refs) snaps() {
	s, b := c.s, &c.s.snaps
	c.in(b.dying, b.versions.n, false, "dying version", 1)
	for i := range b.versions.free.n {
		c.in(b.versions.free.read(i >> pageShift)[i&pageMask], b.versions.n, true, "free version", i)
	}
	for slot := range b.roots {
		c.in(slot, s.inodes.n, true, "root of snapshots", slot)
	}
	for _, r := range b.list {
		if c.tree(r.saved, b.versions.n, "versions", uint32(r.ID)); r.ID > b.last || !r.removed && !b.isRoot(uint32(r.Root)) {
			c.fail("snapshot %d has no root, or is behind the last one", r.ID)
		}
	}
	if c.tree(b.notes, math.MaxUint32, "notes", 1); c.err == nil {
		s.nodes.ascend(&b.notes, 0, math.MaxUint32, func(slot uint64, note uint32) bool {
			if note&noteVersion != 0 {
				c.in(note&^noteVersion, b.versions.n, true, "version", uint32(slot))
			}
			return true
		})
	}
}

// loaded makes what is not in an image.
func (t Snaps) loaded() {
	b := &t.s.snaps
	for _, r := range b.list {
		if r.removed {
			b.removed = append(b.removed, r.ID)
		} else {
			b.editRoot(r.Root, func(root *rootRec) { root.snaps = append(root.snaps, r.ID) })
		}
	}
	b.classes = t.countClasses()
}

func (t Snaps) countClasses() (versions [len(classTable{})]uint32) {
	for v := uint32(1); v < t.s.snaps.versions.n; v++ {
		if slot := t.at(v).inode; slot != 0 {
			versions[t.s.inodes.at(slot).goal]++
		}
	}
	return versions
}

// snaps checks the snapshots and their versions, and counts what those take.
func (c *checker) snaps() error {
	t, b := SnapsOf(c.s), &c.s.snaps
	listed := map[uint32][]*snapRec{}
	for i := range b.list {
		r := &b.list[i]
		if err := c.shape(&r.saved); err != nil {
			return err
		}
		for _, v := range c.s.nodes.ascendAll([]tree{r.saved}, 0) {
			listed[v] = append(listed[v], r)
		}
	}
	for _, r := range b.roots {
		if slot, _ := t.rootOf(r.dir); slot == 0 {
			return fmt.Errorf("directory %s has snapshots, and is gone", r.dir)
		}
	}
	for _, q := range b.quotas.list {
		if _, v := t.note(uint32(q.Of.ID)); v == 0 {
			return fmt.Errorf("quota %s is kept for a directory that no snapshot has", q.Of)
		}
	}
	reached := uint32(0)
	for slot := range c.s.nodes.ascendAll([]tree{b.notes}, 0) {
		for r := range t.records(uint32(slot)) {
			if r.version == 0 {
				continue
			}
			if reached++; t.at(r.version).origin != uint32(slot) || t.versionIn(r.inode) != r.version {
				return fmt.Errorf("version %d of inode slot %d belongs to another", r.version, slot)
			}
			if err := c.version(r.version, listed[r.version]); err != nil {
				return fmt.Errorf("version %d of inode slot %d: %w", r.version, slot, err)
			}
		}
	}
	if reached != b.versions.live() || b.classes != t.countClasses() {
		return fmt.Errorf("%d versions, %d in use; or their classes are miscounted", b.versions.live(), reached)
	}
	for slot := uint32(1); slot < c.s.leases.n; slot++ {
		if k := c.s.leases.at(slot).chunk; k != 0 && (t.wants(k) || t.versionIn(c.s.chunks.at(k).owner) != 0) {
			return fmt.Errorf("chunk slot %d of a snapshot is leased", k)
		}
	}
	return c.shape(&b.notes)
}

func (c *checker) version(version uint32, lists []*snapRec) error {
	t := SnapsOf(c.s)
	v := t.at(version)
	if int(v.lists) != len(lists) || (v.lists == 0) != (version == c.s.snaps.dying) {
		return fmt.Errorf("%d snapshots list it, and it counts %d", len(lists), v.lists)
	}
	holders := t.holders(v.origin, v.idRange)
	for _, r := range lists {
		if !r.removed && !slices.Contains(holders, holder{uint32(r.Root), r.ID}) {
			return fmt.Errorf("snapshot %d lists it, and is not among %v", r.ID, holders)
		}
	}
	for _, h := range holders {
		if !slices.ContainsFunc(lists, func(r *snapRec) bool { return uint32(r.Root) == h.root && r.ID >= h.id }) {
			return fmt.Errorf("snapshot %d has it, and does not list it", h.id)
		}
	}
	n, own := c.s.inodes.at(v.inode), c.s.entriesOf(v.inode)
	c.traits[n.traits]++
	c.blob(int(v.count) * positionBytes)
	if err := c.shape(&v.holes); err != nil {
		return err
	}
	switch n.kind() {
	case inode.File:
		return c.file(v.inode)
	case inode.Symlink:
		c.blob(int(n.size))
	}
	return c.shape(&own)
}
