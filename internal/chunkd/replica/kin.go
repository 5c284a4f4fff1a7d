package replica

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// Chunks that share bytes at their source go on sharing them at the target. The master names a chunk's kin, the chunks
// with which it shares extents, at versions at which their bytes cannot change any more. Disk.Import asks the source
// which bytes the chunk has in common with them, takes those from the kin on its own disk, and fetches the rest.
//
// Copies of one version differ only behind Valid, where some may be trimmed and others may have got zeros from those. So
// the master says how far each of the kin counts. A trim may also come while a family is being copied. Therefore all its
// members are read from one source: if that has given zeros for a range, it no longer names it as common.

// SharingDisk is a Disk that knows which of its replicas share bytes.
type SharingDisk interface {
	Disk
	// Kin returns a replica and the replicas with which it shares bytes; nil: there are none. Once late reports true,
	// Kin stops searching and returns those found so far.
	Kin(id chunk.ID, late func() bool) []wire.Relative
	// Shares reports whether a replica shares bytes with any other, without searching for them.
	Shares(id chunk.ID) bool
}

// TimedHost is a Host that has a clock.
type TimedHost interface {
	// LateForKin reports whether wire.FindKinFor has passed since the order arrived.
	LateForKin() bool
}

// kinMost is the number of chunks in a wire.KinReply after which it takes no further family.
const kinMost = 1 << 14

func findKin(h Host, m *wire.FindKin) *wire.KinReply {
	timed, _ := h.(TimedHost)
	late := func() bool { return timed != nil && timed.LateForKin() }
	reply, found := &wire.KinReply{}, map[chunk.ID]bool{}
	for i, id := range m.Chunks {
		if late() || len(found) >= kinMost {
			reply.Left = uint32(len(m.Chunks) - i)
			break
		}
		d, _, err := h.Find(id)
		if sharing, ok := d.(SharingDisk); ok && err == nil && !found[id] {
			if family := sharing.Kin(id, late); family != nil {
				reply.Families = append(reply.Families, family)
				for _, k := range family {
					found[k.Chunk] = true
				}
			}
		}
	}
	return reply
}

// Heir is a replica that is being copied to a disk which may have chunks that it can share bytes with.
type Heir interface {
	// Has reports whether the disk has a chunk at its version.
	Has(k wire.Copy) bool
	// Ask asks the source r which bytes the chunks in m share. After an error it returns nil.
	Ask(r wire.Replica, m *wire.Common) []wire.CommonRun
	// Check reads bytes of a chunk on the disk, to verify that they are undamaged.
	Check(k wire.Copy, g wire.Range) error
	// Share makes the new replica share range g with chunk k on the disk, if k still has its version and no hole in g.
	Share(k wire.Copy, g wire.Range) error
}

// checkedBlock is the most that one Heir.Check reads.
const checkedBlock = 1 << 20

// Inherit makes a new replica share as much of ranges as it can with the chunks in m.Kin, and returns the rest, which
// is to be fetched. It asks the sources other than self until one names common bytes: a source that is being drained
// may have lost m.Kin already. m.Witnesses come last, and say nothing of the kin that has just been copied.
func Inherit(h Heir, m *wire.Replicate, self chunk.Server, ranges []wire.Range) []wire.Range {
	ask, checked := &wire.Common{Of: wire.Copy{Chunk: m.Loc.Chunk, Version: m.Loc.Version}}, uint32(0)
	for i, k := range m.Kin {
		if h.Has(k) {
			if ask.With = append(ask.With, k); i < int(m.Checked) {
				checked++
			}
		}
	}
	runs := firstAnswer(h, m.Loc.Replicas, self, ask)
	if len(runs) == 0 {
		ask.With, checked = ask.With[checked:], 0
		runs = firstAnswer(h, m.Witnesses, self, ask)
	}
	var shared []wire.Range
	for _, r := range runs {
		if int(r.With) >= len(ask.With) || CheckRanges([]wire.Range{r.Range}) != nil {
			continue
		}
		k := ask.With[r.With]
		offered := Below(within(ranges, r.Range), k.Length)
		if r.With >= checked {
			offered = readable(h, k, offered)
		}
		shared = append(shared, slices.DeleteFunc(offered, func(g wire.Range) bool { return h.Share(k, g) != nil })...)
	}
	slices.SortFunc(shared, func(a, b wire.Range) int { return cmp.Compare(a.Off, b.Off) })
	return chunk.Without(ranges, shared)
}

// firstAnswer asks the servers other than self until one names common bytes.
func firstAnswer(h Heir, servers []wire.Replica, self chunk.Server, ask *wire.Common) (runs []wire.CommonRun) {
	for _, r := range servers {
		if len(ask.With) > 0 && len(runs) == 0 && r.Server != self {
			runs = h.Ask(r, ask)
		}
	}
	return runs
}

// readable returns the parts of ranges that can be read from chunk k. Without this check the repair of a damaged
// replica could share the damaged bytes again, from a chunk in which the damage has not been noticed yet.
func readable(h Heir, k wire.Copy, ranges []wire.Range) []wire.Range {
	var bad []wire.Range
	for b := range Blocks(ranges, checkedBlock) {
		if h.Check(k, b) != nil {
			bad = append(bad, b)
		}
	}
	return chunk.Without(ranges, bad)
}

// within returns the bytes of ranges, which are in order, that lie in g.
func within(ranges []wire.Range, g wire.Range) (list []wire.Range) {
	byEnd := func(r wire.Range, end uint32) int { return cmp.Compare(r.Off+r.Len, end) }
	i, _ := slices.BinarySearchFunc(ranges, g.Off+1, byEnd)
	for ; i < len(ranges) && ranges[i].Off < g.Off+g.Len; i++ {
		from := max(ranges[i].Off, g.Off)
		list = append(list, wire.Range{Off: from, Len: min(ranges[i].Off+ranges[i].Len, g.Off+g.Len) - from})
	}
	return list
}

// besideKin returns the disk that has the most chunks of kin, if that disk takes new replicas. If among is not empty,
// only its disks count. Without such a disk, besideKin returns the result of otherwise.
func besideKin(h Host, kin []wire.Copy, among []uint64, otherwise func() (Disk, error)) (Disk, error) {
	var best uint64
	count := map[uint64]int{}
	for _, k := range kin {
		if d, _, err := h.Find(k.Chunk); err == nil && (len(among) == 0 || slices.Contains(among, d.ID())) {
			if count[d.ID()]++; count[d.ID()] > count[best] {
				best = d.ID()
			}
		}
	}
	if len(count) > 0 {
		if d, err := h.ChooseDisk([]uint64{best}); err == nil {
			return d, nil
		}
	}
	return otherwise()
}

// turns is the order in which the chunks of a wire.ReplicateMany are copied. A family is a set of chunks that share
// bytes. The first turn has the chunks without a family and one of each family; each further turn has the next of each
// family. So a chunk finds the earlier members of its family in place.
type turns struct {
	list   [][]int         // for each turn, indexes of Copies
	family map[int]*family // by index of Copies; only for chunks that have a family
}

// family is a set of chunks that share bytes: one of wire.ReplicateMany.Families.
type family struct {
	there  []wire.Copy // members that this server has, beginning with those that the order has copied
	made   uint32
	wanted int
}

func newTurns(m *wire.ReplicateMany) *turns {
	t := &turns{list: [][]int{nil}, family: map[int]*family{}}
	index := make(map[chunk.ID]int, len(m.Copies))
	for i, k := range m.Copies {
		index[k.Chunk] = i
	}
	for _, members := range m.Families {
		f := new(family)
		for _, k := range members {
			if i, wanted := index[k.Chunk]; !wanted {
				f.there = append(f.there, k)
			} else if t.family[i] == nil {
				if f.wanted == len(t.list) {
					t.list = append(t.list, nil)
				}
				t.family[i], t.list[f.wanted] = f, append(t.list[f.wanted], i)
				f.wanted++
			}
		}
	}
	for i := range m.Copies {
		if t.family[i] == nil {
			t.list[0] = append(t.list[0], i)
		}
	}
	return t
}

// order returns the wire.Replicate for m.Copies[i].
func (t *turns) order(m *wire.ReplicateMany, i int) *wire.Replicate {
	k := m.Copies[i]
	one := &wire.Replicate{Epoch: m.Epoch, Version: k.Version, Loc: wire.ChunkLoc{
		Chunk: k.Chunk, Version: k.Version, Min: k.Version, Valid: chunk.Size, Replicas: m.From,
	}}
	if i < len(m.Valid) {
		one.Loc.Valid = m.Valid[i]
	}
	if f := t.family[i]; f != nil {
		if one.Kin, one.Checked = f.there, f.made; f.wanted > 1 && len(m.From) > 1 {
			one.Loc.Replicas, one.Witnesses = m.From[:1], m.From[1:]
		}
	}
	return one
}

// made records that chunk i of the batch was copied, so that later members of its family can share its bytes.
func (t *turns) made(i int, m *wire.Replicate) {
	if f := t.family[i]; f != nil {
		f.there = append([]wire.Copy{{Chunk: m.Loc.Chunk, Version: m.Version, Length: m.Loc.Valid}}, f.there...)
		f.made++
	}
}
