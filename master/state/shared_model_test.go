package state

import (
	"maps"
	"slices"

	"pgregory.net/rapid"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// places lists where the model's files have a chunk.
func (m *model) places(id chunk.ID) (list []*mChunk) {
	for _, n := range m.nodes {
		for _, c := range n.chunks {
			if c.ID == id {
				list = append(list, c)
			}
		}
	}
	m.copy.each(func(n *mNode) {
		for _, c := range n.chunks {
			if c.ID == id {
				list = append(list, c)
			}
		}
	})
	return list
}

// slot is a place as the state tells it.
func (m *model) slot(c *mChunk) ChunkSlot {
	s := c.ChunkSlot
	s.Shared = len(m.places(c.ID)) > 1
	return s
}

// goal is the highest of the files that have a chunk.
func (m *model) goal(id chunk.ID) (goal uint8) {
	for _, c := range m.places(id) {
		if n := m.nodes[c.ino]; n != nil { // else it is in a copy that nobody sees yet
			goal = max(goal, m.wants(n, c))
		}
	}
	return goal
}

// sameChunk compares a chunk with all places that it has.
func (m *model) sameChunk(t failer, c ChunkInfo) {
	t.Helper()
	for _, w := range m.places(c.ID) {
		if m.copy != nil && w.ino == 0 && w.Version == c.Version && m.nodes[c.Ino] == nil {
			return
		}
		if w.ino == c.Ino && w.Index == c.Index && m.slot(w) == c.ChunkSlot && (m.goal(c.ID) == c.Goal || m.copy != nil && m.goal(c.ID) < c.Goal) {
			return
		}
	}
	t.Fatalf("chunk is %+v, which the model does not have", c)
}

func (m *model) unshare(o *Unshare, r *Result) status.Code {
	n, code := m.fileAt(o.Ino)
	if code != 0 {
		return code
	}
	c := n.chunks[o.Index]
	if c == nil || len(m.places(c.ID)) < 2 || len(r.Chunks) != 1 || m.chunks[o.Clone] != nil {
		return status.NoChunk
	}
	old := c.ID
	c.ID, c.Version, c.Min = o.Clone, 1, 1
	m.chunks[o.Clone], m.chunks[old] = c, m.places(old)[0]
	if r.Chunks[0] != m.slot(c) {
		return status.Unknown
	}
	return 0
}

func (m *model) share(o *Share) status.Code {
	from, code := m.fileAt(o.From)
	if code != 0 {
		return code
	}
	to, code := m.fileAt(o.To)
	switch {
	case code != 0:
		return code
	case o.Count == 0, from == to && o.First < o.At+o.Count && o.At < o.First+o.Count:
		return status.Invalid
	case !to.attr.Extra.MayWrite():
		return status.Perm
	}
	for i := range o.Count {
		if c := from.chunks[o.First+i]; c != nil && c.Lease != 0 {
			return status.Busy
		}
		if c := to.chunks[o.At+i]; c != nil && c.Lease != 0 {
			return status.Busy
		}
	}
	for i := range o.Count {
		if old := to.chunks[o.At+i]; old != nil {
			m.freeChunk(to, old)
		}
		if c := from.chunks[o.First+i]; c != nil {
			shared := *c
			shared.ino, shared.Index = o.To, o.At+i
			to.chunks[o.At+i] = &shared
		}
	}
	to.attr.Size = max(to.attr.Size, o.Size)
	m.kill(to)
	to.attr.Extra &^= inode.Snapshot
	to.archived = false
	m.touchDir(to)
	return 0
}

func (x *machine) share(t *rapid.T) {
	o := &Share{From: x.file(t), First: x.index(t), Count: rapid.Uint32Range(0, 3).Draw(t, "count"), To: x.file(t), At: x.index(t), Size: x.size(t)}
	if n := x.m.nodes[o.From]; n != nil && len(n.chunks) > 0 && rapid.IntRange(0, 3).Draw(t, "hole") > 0 {
		o.First = rapid.SampledFrom(slices.Sorted(maps.Keys(n.chunks))).Draw(t, "first")
	}
	r := x.apply(t, x.session(t), o)
	x.agree(t, o, &r, x.m.share(o))
}

func (x *machine) unshare(t *rapid.T) {
	o := &Unshare{Ino: x.file(t), Index: x.index(t), Clone: chunk.ID(rapid.Uint64Range(0, 30).Draw(t, "clone"))}
	for _, ino := range slices.Sorted(maps.Keys(x.m.nodes)) {
		n := x.m.nodes[ino]
		for _, i := range slices.Sorted(maps.Keys(n.chunks)) {
			if clone, ok := x.s.Shared(ino, i); ok && (o.Clone < 20 || x.big) {
				if clone.From != n.chunks[i].ID || clone.At != n.chunks[i].Version {
					t.Fatalf("%+v is to be cloned for %+v", clone, n.chunks[i])
				}
				if clone.To == 0 {
					keep := &Keep{Ino: ino, Index: i}
					r := x.apply(t, 0, keep)
					x.agree(t, keep, &r, status.OK)
					clone, _ = x.s.Shared(ino, i)
				}
				o = &Unshare{Ino: ino, Index: i, Clone: clone.To}
			}
		}
	}
	r := x.apply(t, x.session(t), o)
	x.agree(t, o, &r, x.m.unshare(o, &r))
}
