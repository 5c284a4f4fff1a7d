package state

import (
	"maps"
	"slices"

	"pgregory.net/rapid"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// mCopy is what a snapshot must give, made at once when it begins.
type mCopy struct {
	op   *Snapshot
	node *mNode // its names have no numbers yet
	kids map[string]*mCopy
}

// copyOf copies a node of the model, and all below it.
func (m *model) copyOf(o *Snapshot, n *mNode, links map[inode.Ino]*mCopy) *mCopy {
	if c := links[n.attr.Ino]; c != nil && o.How&CopyLinks != 0 {
		c.node.attr.Nlink++
		return c
	}
	k := *n
	c := &mCopy{op: o, node: &k, kids: map[string]*mCopy{}}
	k.names, k.holds, k.parents = map[string]inode.Ino{}, map[uint64]bool{}, map[mName]bool{}
	k.xattrs, k.nameless = maps.Clone(n.xattrs), false
	k.attr.Btime, k.attr.Nlink = o.Time, 1
	k.attr.Extra |= inode.Snapshot
	if k.attr.Kind != inode.Dir {
		k.names = nil
		links[n.attr.Ino] = c
	}
	k.chunks = map[uint32]*mChunk{}
	for i, old := range n.chunks {
		place := *old
		place.ino = 0
		k.chunks[i] = &place
	}
	for name, ino := range n.names {
		c.kids[name] = m.copyOf(o, m.nodes[ino], links)
	}
	if k.attr.Kind == inode.Dir {
		k.attr.Nlink = 2
		for _, kid := range c.kids {
			if kid.node.attr.Kind == inode.Dir {
				k.attr.Nlink++
			}
		}
	}
	return c
}

// each calls fn for each node of a copy once.
func (c *mCopy) each(fn func(*mNode)) {
	seen := map[*mNode]bool{}
	var walk func(*mCopy)
	walk = func(c *mCopy) {
		if !seen[c.node] {
			seen[c.node] = true
			fn(c.node)
		}
		for _, name := range slices.Sorted(maps.Keys(c.kids)) {
			walk(c.kids[name])
		}
	}
	if c != nil {
		walk(c)
	}
}

// settle gives a copy the numbers that the state has given it, and makes it part of the model.
func (m *model) settle(t failer, s *State, c *mCopy, dir inode.Ino, name string) {
	t.Helper()
	ino, ok := s.Lookup(dir, name)
	if !ok {
		t.Fatalf("the copy of %d has no %q in %d", c.op.Source, name, dir)
	}
	d, n := m.nodes[dir], c.node
	n.attr.Ino = ino
	m.nodes[ino] = n
	m.enter(d, name, n)
	for _, k := range n.chunks {
		k.ino = ino
	}
	for name, kid := range c.kids {
		m.settle(t, s, kid, ino, name)
	}
}

func (x *machine) snapshot(t *rapid.T) {
	if x.m.copy != nil {
		x.step(t)
		return
	}
	o := &Snapshot{
		Source: x.ino(t), Parent: x.dir(t), Name: x.name(t), How: rapid.SampledFrom([]uint8{0, 0, CopyLinks}).Draw(t, "how"),
		Time: x.m.now + 7, Most: rapid.Uint32Range(0, 6).Draw(t, "most"),
	}
	r := x.apply(t, 0, o)
	x.agree(t, o, &r, x.m.snapshot(o))
}

func (m *model) snapshot(o *Snapshot) status.Code {
	n, to := m.nodes[o.Source], m.nodes[o.Parent]
	switch {
	case n == nil || to == nil:
		return status.NotFound
	case to.attr.Kind != inode.Dir:
		return status.NotDir
	case o.Source == inode.Root || m.below(o.Parent, o.Source):
		return status.Invalid
	case nameForm(o.Name) != 0:
		return nameForm(o.Name)
	}
	for _, c := range m.chunks {
		if c.Lease != 0 && m.reaches(c.ino, o.Source) {
			return status.Again
		}
	}
	m.copy = m.copyOf(o, n, map[inode.Ino]*mCopy{})
	return 0
}

// reaches tells whether any name of ino is in the subtree of top.
func (m *model) reaches(ino, top inode.Ino) bool {
	if ino == top {
		return true
	}
	for p := range m.nodes[ino].parents {
		if m.reaches(p.dir, top) {
			return true
		}
	}
	return false
}

// step goes on with a snapshot, and ends it when it is whole or at random.
func (x *machine) step(t *rapid.T) {
	var r Result
	how, _ := x.s.Copying()
	end := &SnapshotEnd{Drop: rapid.IntRange(0, 9).Draw(t, "drop") == 0}
	if !how.Whole && !end.Drop {
		o := &SnapshotStep{Most: rapid.Uint32Range(1, 6).Draw(t, "most")}
		r = x.apply(t, 0, o)
		x.agree(t, o, &r, status.OK)
		return
	}
	copied := x.m.copy
	d, there, code := x.m.free(copied.op.Parent, copied.op.Name)
	switch {
	case end.Drop || code != 0:
	case there != 0 && !(copied.node.attr.Kind == inode.Dir && x.m.nodes[there].attr.Kind == inode.Dir):
		code = status.Exists
		if copied.node.attr.Kind != x.m.nodes[there].attr.Kind {
			code = status.Perm
		}
	case there != 0:
		end.Drop = true // the golden tests merge directories
	case d.has(inode.Immutable):
		code = status.Perm
	}
	r = x.apply(t, 0, end)
	x.m.copy = nil
	if code == 0 && !end.Drop {
		x.agree(t, end, &r, code)
		x.m.settle(t, x.s, copied, copied.op.Parent, copied.op.Name)
		if copied.node.attr.Kind == inode.Dir {
			d.attr.Nlink++
		}
		d.attr.Mtime, d.attr.Ctime = x.m.now, x.m.now
		return
	}
	if r.Code != code && !end.Drop {
		t.Fatalf("%s: %v, model %v", end, r.Code, code)
	}
	x.dropped(t, copied)
}

// dropped removes what there is of a copy and looks at what is freed.
func (x *machine) dropped(t *rapid.T, copied *mCopy) {
	want := map[chunk.ID]chunk.Version{}
	copied.each(func(n *mNode) {
		for _, c := range n.chunks {
			if len(x.m.places(c.ID)) == 0 {
				want[c.ID] = c.Version
				delete(x.m.chunks, c.ID)
			} else {
				x.m.chunks[c.ID] = x.m.places(c.ID)[0]
			}
		}
	})
	got := map[chunk.ID]chunk.Version{}
	for {
		if _, more := x.s.Copying(); !more {
			break
		}
		r := x.apply(t, 0, &SnapshotStep{Most: 3})
		for _, f := range r.Effects.Freed {
			got[f.ID] = f.Version
		}
	}
	if !maps.Equal(got, want) {
		t.Fatalf("with a copy that was given up %v are freed, model %v", got, want)
	}
	x.goals = nil
}
