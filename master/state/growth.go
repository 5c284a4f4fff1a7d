package state

import (
	"maps"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// Growth is how much more a quota will count after a change.
type Growth struct {
	Of   QuotaOf
	More inode.Usage
}

// growing adds up what the end of a snapshot adds to quotas and takes from them. A nil one does nothing.
type growing struct {
	s          *State
	open       func(inode.Ino) bool
	more, less map[QuotaOf]inode.Usage
	gone       map[uint32]uint32    // inodes with several names -> how many of them go
	linked     map[uint32]inode.Ino // inodes of the copy with several names -> a directory in which one may come to count
}

// SnapshotGrowth lists the quotas that count more after the end of the snapshot that is being made, which Landing must
// allow. What it replaces makes room, unless open says that it stays in use. Of a merge in steps that has begun to land,
// it lists nothing: MergePlan.Growth had all.
func (s *State) SnapshotGrowth(open func(inode.Ino) bool) (list []Growth) {
	c := s.copying
	if c == nil || c.top == 0 || !s.HasQuotas() || c.merging.landing() {
		return nil
	}
	g := c.newGrowing(s, open)
	_ = (&landing{s: s, c: c, growth: g}).find() // a copy that cannot land is refused for that reason
	return g.total()
}

func (c *copying) newGrowing(s *State, open func(inode.Ino) bool) *growing {
	g := &growing{
		s: s, open: open, more: map[QuotaOf]inode.Usage{}, less: map[QuotaOf]inode.Usage{},
		gone: map[uint32]uint32{}, linked: map[uint32]inode.Ino{},
	}
	for id := range c.hidden.users {
		of := QuotaOf{UserQuota, uint64(id)}
		g.more[of] = c.hidden.of(of, s.classes)
	}
	for id := range c.hidden.groups {
		of := QuotaOf{GroupQuota, uint64(id)}
		g.more[of] = c.hidden.of(of, s.classes)
	}
	g.forOwners(g.more, c.top)
	return g
}

// total ends the sums.
func (g *growing) total() (list []Growth) {
	s := g.s
	for slot, dir := range g.linked {
		g.forDirs(g.more, s.slotOf(dir), s.useAlone(slot))
	}
	for _, of := range slices.SortedFunc(maps.Keys(g.more), QuotaOf.compare) {
		more, less := g.more[of], g.less[of]
		if more.Sub(&less); more != nothing && s.quotas.has(of) {
			list = append(list, Growth{of, more})
		}
	}
	return list
}

// useAlone is what an inode uses without what is below it.
func (s *State) useAlone(slot uint32) inode.Usage {
	w := s.weigh(slot)
	return w.use(s.classes.price(s.inodes.at(slot).goal))
}

func addUse(sums map[QuotaOf]inode.Usage, of QuotaOf, use inode.Usage) {
	sum := sums[of]
	sum.Add(&use)
	sums[of] = sum
}

func (g *growing) forOwners(sums map[QuotaOf]inode.Usage, slot uint32) {
	t, use := g.s.traitsOf(g.s.inodes.at(slot)), g.s.useAlone(slot)
	addUse(sums, QuotaOf{UserQuota, uint64(t.uid)}, use)
	addUse(sums, QuotaOf{GroupQuota, uint64(t.gid)}, use)
}

func (g *growing) forDirs(sums map[QuotaOf]inode.Usage, dir uint32, use inode.Usage) {
	for dir = g.s.nearest(dir); dir != 0; dir = g.s.nearest(g.s.above(dir)) {
		addUse(sums, QuotaOf{DirQuota, uint64(g.s.inodes.at(dir).number(dir))}, use)
	}
}

// lastName notes that a name of an inode goes, and tells whether it has no other left.
func (g *growing) lastName(slot uint32) bool {
	n := g.s.inodes.at(slot)
	if n.flags&manyNames == 0 {
		return true
	}
	g.gone[slot]++
	return g.gone[slot] >= g.s.traitsOf(n).nlink
}

// counted tells whether a name of an inode of the copy is the one by which it counts in the tallies.
func (g *growing) counted(m meeting) bool {
	return m.edge == 0 || g.s.firstName(g.s.inodes.at(m.copy)) == m.edge
}

// lands is for an inode of the copy that gets a name in a directory, with all that is below it.
func (g *growing) lands(m meeting) {
	if g != nil && g.counted(m) {
		g.forDirs(g.more, m.dir, g.s.UseOf(g.s.inodes.at(m.copy).number(m.copy)))
	}
}

// dropped is for an inode of the copy that gets no name, since the old one stays.
func (g *growing) dropped(m meeting) {
	switch {
	case g == nil:
	case g.lastName(m.copy):
		delete(g.linked, m.copy)
		g.forOwners(g.less, m.copy)
	case g.counted(m):
		g.linked[m.copy] = g.s.numberOf(m.dir)
	}
}

// replaced is for an inode that loses a name to the copy.
func (g *growing) replaced(old uint32) {
	if g != nil && g.lastName(old) && !g.open(g.s.inodes.at(old).number(old)) {
		g.forOwners(g.less, old)
		g.forDirs(g.less, g.s.above(old), g.s.useAlone(old))
	}
}

// restored is for a directory that gets the attributes of the copy, if set is not nil.
func (g *growing) restored(m meeting, set *SetAttr) {
	if g == nil || set == nil {
		return
	}
	after, dir := g.s.useAlone(m.copy), g.s.above(m.old)
	addUse(g.more, QuotaOf{UserQuota, uint64(g.s.traitsOf(g.s.inodes.at(m.old)).uid)}, after)
	addUse(g.more, QuotaOf{GroupQuota, uint64(set.Gid)}, after)
	g.forDirs(g.more, dir, after)
	g.forOwners(g.less, m.old)
	g.forDirs(g.less, dir, g.s.useAlone(m.old))
}

// ShareGrowth is how much more the file that gets the chunks of a Share uses after it.
func (s *State) ShareGrowth(o *Share) (more inode.Usage) {
	from, to, code := o.check(s)
	if code != status.OK {
		return more
	}
	n, source, living := s.inodes.at(to), side{s, o.From.Snap()}, side{s: s}
	size := max(n.size, o.Size)
	first, at, count := uint64(o.First), uint64(o.At), uint64(o.Count)
	after, before := source.usedIn(from, first, count, at, size), living.usedIn(to, at, count, at, n.size)
	// Of the other chunks, more counts of those at the old end of the file and behind it.
	tail := n.size / chunk.Size
	for _, part := range [][2]uint64{{tail, at}, {max(tail, at+count), maxIndex + 1}} {
		if from, end := part[0], part[1]; from < end {
			after += living.usedIn(to, from, end-from, from, size)
			before += living.usedIn(to, from, end-from, from, n.size)
		}
	}
	more[inode.UsedLength] = size - n.size
	more[inode.UsedSize] = after - min(after, before)
	more[inode.UsedReal] = s.classes.price(n.goal).Of(more[inode.UsedSize], min(more[inode.UsedSize], shortTail(size)))
	return more
}

// usedIn is how many bytes count of some chunks of a file, if they lie from index at on in a file of this size.
func (d side) usedIn(file uint32, first, count, at, size uint64) (sum uint64) {
	d.ascend(file, first, first+count-1, func(index uint64, c uint32) bool {
		start := (index - first + at) * chunk.Size
		sum += min(size-min(size, start), uint64(d.s.lookAt(c).pages)*pageBytes)
		return true
	})
	return sum
}
