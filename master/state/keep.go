package state

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// What a snapshot has not yet copied may change: a file is written, cut or removed. The chunks that it had when the snapshot
// began are put aside then, as those of a hidden file, and the copy takes them from there.

// wanted tells whether a copy that is being made has not come to a chunk, which is in its file as when the copy began.
func (s *State) wanted(slot uint32) bool {
	c := s.copying
	if c == nil || len(c.levels) == 0 || c.from.id != 0 {
		return false
	}
	v, at := c.view.s, filePlace{s.chunks.at(slot).owner, s.detailOf(slot).index}
	if at.file >= v.inodes.n || c.done[at.file/64]>>(at.file%64)&1 != 0 {
		return false
	}
	n := v.inodes.at(at.file)
	if n.kind() != inode.File || n.uses != s.inodes.at(at.file).uses {
		return false
	}
	if _, kept := c.kept[at]; kept {
		return false
	}
	if l := &c.levels[len(c.levels)-1]; l.from == at.file && uint64(at.index) < l.next {
		return false
	}
	t := v.chunkTree(n)
	return v.nodes.get(&t, uint64(at.index)) != 0 && v.isIn(at.file, c.source)
}

// spare gives the hidden file for chunks of files of some class: nobody is to make or remove copies meanwhile.
func (c *copying) spare(s *State, goal uint8) uint32 {
	if c.spares[goal] == 0 {
		slot := s.newInode(s.freshInode(), inode.File, 0, c.now)
		s.inodes.mut(slot).goal = goal
		s.setTraits(slot, traits{nlink: 1})
		c.spares[goal] = slot
	}
	return c.spares[goal]
}

// aside gives a place for a chunk of a file and notes it.
func (c *copying) aside(s *State, p place) place {
	to := filePlace{c.spare(s, s.inodes.at(p.owner).goal), uint32(len(c.kept))}
	c.kept[filePlace{p.owner, p.index}] = to
	c.origins = append(c.origins, filePlace{p.owner, p.index})
	p.owner, p.index = to.file, to.index
	return p
}

// original returns the slot that a chunk slot had in the view, if the copy is still to take it; else 0. c may be nil.
func (c *copying) original(s *State, slot uint32) uint32 {
	if c == nil {
		return 0
	}
	at := filePlace{s.chunks.at(slot).owner, s.detailOf(slot).index}
	if c.spares[s.inodes.at(at.file).goal] == at.file {
		at = c.origins[at.index]
	} else if !s.wanted(slot) {
		return 0
	}
	v := c.view.s
	t := v.chunkTree(v.inodes.at(at.file))
	return v.nodes.get(&t, uint64(at.index))
}

// putAside keeps a chunk that its file no longer names, if a copy wants it.
func (s *State) putAside(slot uint32) bool {
	if !s.wanted(slot) {
		return false
	}
	s.put(slot, s.copying.aside(s, s.placeOf(slot)))
	s.addChunk(slot)
	if s.aliasOf(slot) == 0 && s.anAlias(slot) == 0 {
		unshared(s, slot)
	}
	ClassesOf(s).setAside(slot)
	return true
}

// needsKeep reports whether a copy under way or a read-only snapshot has a chunk slot, and no alias of it yet.
func (s *State) needsKeep(slot uint32) bool { return s.wanted(slot) || SnapsOf(s).wants(slot) }

func (o *Keep) apply(s *State, _ *Entry, r *Result) {
	slot, code := s.fileOf(o.Ino)
	if code != status.OK {
		r.Code = code
		return
	}
	t := s.chunkTree(s.inodes.at(slot))
	at := s.nodes.get(&t, uint64(o.Index))
	switch {
	case at != 0 && s.needsKeep(at):
		if SnapsOf(s).keepChunk(at); s.wanted(at) {
			s.addChunk(s.newAlias(s.chunkFor(at), s.copying.aside(s, s.lookAt(at))))
			ClassesOf(s).setAside(at)
		}
	case at != 0 && s.spent(s.cloneOf(at)):
		s.renew(s.cloneOf(at), s.chunkFor(at))
	default:
		r.Code = status.NoChunk
		return
	}
	r.Ino = o.Ino
}

// chunk gives a file of the copy the chunk that another one had at a place when the copy began: was, in the view. first is
// the copy that there is of the same file already, 0: none.
func (c *copying) chunk(s *State, at filePlace, was, to, first uint32, r *Result) {
	if c.from.of(at.file).id != 0 {
		c.takeChunk(s, at, to)
		return
	}
	p := c.view.s.lookAt(was)
	p.owner, p.index = to, at.index
	if aside, kept := c.kept[at]; kept && first == 0 {
		t := s.chunkTree(s.inodes.at(aside.file))
		slot := s.nodes.get(&t, uint64(aside.index))
		s.nodes.remove(&t, uint64(aside.index))
		s.setChunkTree(aside.file, t)
		s.placeOf(slot)
		s.put(slot, p)
		s.addChunk(slot)
		r.Effects.Goal = append(r.Effects.Goal, s.goalSet(slot))
		return
	}
	if first != 0 {
		at.file = first
	}
	t := s.chunkTree(s.inodes.at(at.file))
	of := s.chunkFor(s.nodes.get(&t, uint64(at.index)))
	s.addChunk(s.newAlias(of, p))
	ClassesOf(s).sharersChanged(of)
}
