package state

import (
	"fmt"
	"slices"
	"strconv"

	"pgregory.net/rapid"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/status"
)

// mClass is a named class of the model: its copies by state; 0: not defined.
type mClass [class.States]uint8

func (c mClass) copies(in class.State) uint8 {
	if c[in] == 0 {
		return c[class.Keep]
	}
	return c[in]
}

func (c mClass) def(number uint8) ClassDef {
	d := ClassDef{Number: number, Name: fmt.Sprint("c", number), ArchiveBy: ByMtime}
	for in, copies := range c {
		if copies > 0 {
			d.Rules[in] = strconv.Itoa(int(copies)) + "A"
		}
	}
	return d
}

func drawClass(t *rapid.T) (number uint8, c mClass) {
	for in := range c {
		c[in] = rapid.Uint8Range(0, 4).Draw(t, "copies")
	}
	c[class.Keep]++
	return drawNamed(t), c
}

func drawNamed(t *rapid.T) uint8 { return rapid.SampledFrom([]uint8{10, 10, 255}).Draw(t, "class") }

// charged is the copies by which the real size of a file counts.
func (m *model) charged(n *mNode) uint64 {
	return uint64(max(n.attr.Goal, m.classes[n.class][class.Archive]))
}

// wants is the copies that a file asks for one of its chunks.
func (m *model) wants(n *mNode, k *mChunk) uint8 {
	switch c := m.classes[n.class]; {
	case n.class == 0:
		return n.attr.Goal
	case k.Lease != 0 && k.Fresh:
		return c.copies(class.Write)
	case k.Lease == 0 && n.archived:
		return c.copies(class.Archive)
	}
	return n.attr.Goal
}

func (x *machine) setClass(t *rapid.T) {
	number, c := drawClass(t)
	o := &SetClass{c.def(number)}
	r := x.apply(t, 0, o)
	x.m.classes[number] = c
	follow := func(n *mNode) {
		if n.class == number {
			n.attr.Goal = c[class.Keep]
		}
	}
	for _, n := range x.m.nodes {
		follow(n)
	}
	x.m.copy.each(follow)
	x.agree(t, o, &r, status.OK)
}

func (x *machine) removeClass(t *rapid.T) {
	o := &RemoveClass{drawNamed(t)}
	r := x.apply(t, 0, o)
	x.agree(t, o, &r, x.m.removeClass(o))
}

func (m *model) removeClass(o *RemoveClass) status.Code {
	if _, ok := m.classes[o.Number]; !ok {
		return status.NotFound
	}
	busy := m.copy != nil
	for _, n := range m.nodes {
		busy = busy || n.class == o.Number
	}
	if busy {
		return status.Busy
	}
	delete(m.classes, o.Number)
	return status.OK
}

func (x *machine) giveClass(t *rapid.T) {
	o := &SetMany{Inos: []inode.Ino{x.dir(t), x.file(t), x.file(t)}, Valid: inode.SetGoal, Goal: drawNamed(t)}
	r := x.apply(t, 0, o)
	if _, ok := x.m.classes[o.Goal]; ok {
		x.agree(t, o, &r, x.m.setMany(o, &r))
	} else {
		x.agree(t, o, &r, status.Invalid)
	}
}

func (x *machine) archive(t *rapid.T) {
	set := rapid.IntRange(0, 3).Draw(t, "set") > 0
	o := &Archive{Inos: []inode.Ino{x.file(t), x.file(t)}, Action: ArchiveClear}
	if set {
		o.Action = ArchiveSet
	}
	r, count := x.apply(t, 0, o), uint32(0)
	for _, ino := range o.Inos {
		n := x.m.nodes[ino]
		if n == nil || n.attr.Kind != inode.File || len(n.parents) == 0 || x.m.classes[n.class][class.Archive] == 0 ||
			n.archived == set {
			continue
		}
		if n.archived, count = set, count+1; !set {
			n.attr.Ctime = x.m.now
		}
	}
	if r.Count != count {
		t.Fatalf("%s changed %d files, model %d", o, r.Count, count)
	}
	x.agree(t, o, &r, status.OK)
}

// policyWatch has the chunks as they were after the last entry.
type policyWatch map[chunk.ID]ChunkInfo

// told makes sure that placement hears of every chunk with another goal or rule, and returns the next watch.
func (w policyWatch) told(t failer, s *State, op Op, e *Effects) policyWatch {
	t.Helper()
	named := slices.Clone(e.Goal)
	for _, ino := range e.Restated {
		s.FileChunks(ino, 0, 1<<31, func(k ChunkSlot) bool { named = append(named, k.ID); return true })
	}
	for _, id := range named {
		if coded, ok := StripesOf(s).Of(id); ok {
			named = append(named, coded.List()...)
		}
	}
	next := policyWatch{}
	s.Chunks(func(c ChunkInfo) bool {
		next[c.ID] = c
		was, known := w[c.ID]
		leaseTells := c.Rule != nil && (was.Lease == 0) != (c.Lease == 0)
		same := was.Goal == c.Goal && was.Rule.String() == c.Rule.String()
		if known && !same && !e.Rules && !leaseTells && !slices.Contains(named, c.ID) {
			t.Fatalf("%s: chunk %s wants %d %q after %d %q, and placement is not told", op, c.ID, c.Goal, c.Rule,
				was.Goal, was.Rule)
		}
		return true
	})
	return next
}

// classActions are those that TestTrashAtRandom gets for classes. They give files contents, too.
func (c *scene) classActions(inodes func() []inode.Ino) map[string]func(*rapid.T) {
	some := func(t *rapid.T) inode.Ino { return rapid.SampledFrom(inodes()).Draw(t, "inode") }
	return map[string]func(*rapid.T){
		"define a class": func(t *rapid.T) {
			number, k := drawClass(t)
			def := k.def(number)
			def.TrashMin = rapid.SampledFrom([]uint32{0, 20}).Draw(t, "least trash time")
			if c.kept.Trash().Upgraded() { // as all masters that have classes do
				c.do(&SetClass{def})
			}
		},
		"remove a class": func(t *rapid.T) { c.try(&RemoveClass{drawNamed(t)}) },
		"give a class": func(t *rapid.T) {
			c.try(&SetMany{Inos: []inode.Ino{some(t), some(t), some(t)}, Valid: inode.SetGoal, Goal: drawNamed(t)})
		},
		"archive": func(t *rapid.T) { c.try(&Archive{Inos: []inode.Ino{some(t), some(t)}, Action: ArchiveSet}) },
		"code": func(t *rapid.T) {
			if ino := some(t); c.slot(ino, 0).ID != 0 {
				c.encode(ino)
			}
		},
		"write": func(t *rapid.T) {
			for _, ino := range []inode.Ino{some(t), some(t)} {
				c.write(ino, 100)
			}
		},
	}
}

// write gives a file a size and a first chunk, if it can be leased.
func (c *scene) write(ino inode.Ino, size uint64) {
	c.t.Helper()
	if r := c.tryAs(1, &Lease{Ino: ino, Count: 1}); r.Code == status.OK {
		end := LeaseEnd{Chunk: r.Chunks[0].ID, Version: r.Chunks[0].Version, Written: true}
		c.tryAs(1, &Commit{Files: []CommitFile{{Ino: ino, Size: size, Mtime: c.now, Ended: []LeaseEnd{end}}}})
	}
}
