package state

import (
	"fmt"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// Unshare gives a file a chunk of its own in place of one that others have, too. Clone is the number of it, as Shared tells
// it: chunkservers have made it, at version 1. That of a Coded chunk has the same parts; of a Bare one nothing is made.
// Result: Ino, Chunks.
type Unshare struct {
	Ino   inode.Ino
	Index uint32
	Clone chunk.ID
}

// Code is OpUnshare.
func (*Unshare) Code() OpCode { return OpUnshare }

// Fields encodes and decodes.
func (o *Unshare) Fields(c *codec.Codec) {
	codec.Uint(c, &o.Ino)
	c.U32(&o.Index)
	codec.Uint(c, &o.Clone)
}

func (o *Unshare) String() string { return fmt.Sprintf("UNSHARE(%d,%d,%s)", o.Ino, o.Index, o.Clone) }

// MaxShared is the number of chunks that one Share may have.
const MaxShared = 1 << 14

// Share gives a file chunks of another one, or of its own, from First on, as its chunks from At on. Those that it had there
// are freed; holes become holes. Its size becomes Size if it is less. From may be in a snapshot. Result: Ino.
type Share struct {
	From  inode.Ino
	First uint32
	Count uint32
	To    inode.Ino
	At    uint32
	Size  uint64
}

// Code is OpShare.
func (*Share) Code() OpCode { return OpShare }

// Fields encodes and decodes.
func (o *Share) Fields(c *codec.Codec) {
	codec.Uint(c, &o.From)
	c.U32(&o.First)
	c.U32(&o.Count)
	codec.Uint(c, &o.To)
	c.U32(&o.At)
	c.U64(&o.Size)
}

func (o *Share) String() string {
	return fmt.Sprintf("SHARE(%d,%d,%d,%d,%d,%d)", o.From, o.First, o.Count, o.To, o.At, o.Size)
}

// Clone is what chunkservers have to make before a file can be written where it shares a chunk.
type Clone struct {
	From chunk.ID
	At   chunk.Version // of From
	To   chunk.ID      // becomes version 1; 0: a Keep comes first
}

// Shared tells what has to be cloned before a chunk of a file can be leased; false: nothing.
func (s *State) Shared(ino inode.Ino, index uint32) (Clone, bool) {
	slot := s.slotOf(ino)
	if slot == 0 || s.inodes.at(slot).kind() != inode.File {
		return Clone{}, false
	}
	t := s.chunkTree(s.inodes.at(slot))
	at := s.nodes.get(&t, uint64(index))
	if at == 0 || !s.shares(at) && !SnapsOf(s).wants(at) {
		return Clone{}, false
	}
	of := s.chunkFor(at)
	clone := Clone{From: s.chunks.at(of).number(of), At: chunk.Version(s.versionOf(of))}
	if alias := s.cloneOf(at); !s.needsKeep(at) && !s.spent(alias) {
		clone.To = s.chunks.at(alias).number(alias)
	}
	return clone, true
}

// cloneOf gives the alias whose number the clone of a shared chunk gets: the file's own, or any.
func (s *State) cloneOf(slot uint32) uint32 {
	if s.aliasOf(slot) != 0 {
		return slot
	}
	return s.anAlias(slot)
}

// spent tells whether the number of an alias may have been that of a clone in a history that was lost (see Leap): there may be
// copies with it that have other bytes.
func (s *State) spent(alias uint32) bool {
	return alias != 0 && s.chunks.at(alias).used() < s.head.floor
}

// renew gives an alias a number that was never given, and leads it to a chunk.
func (s *State) renew(alias, of uint32) {
	p := s.placeOf(alias)
	s.replace(p, s.newAlias(of, p))
	s.unalias(alias)
	freeAlias(s, alias)
}

// freeAlias gives back the slot of what was an alias, whose number no chunk has got.
func freeAlias(s *State, slot uint32) {
	effects := &s.scratch.Effects
	effects.Unused = append(effects.Unused, s.chunks.at(slot).number(slot))
	s.setDetail(slot, simple)
	s.freeChunkSlot(slot)
}

// aliasAt finds the alias with a number, 0: there is none.
func (s *State) aliasAt(id chunk.ID) uint32 {
	slot := uint32(id)
	if slot == 0 || slot >= s.chunks.n || s.chunks.at(slot).number(slot) != id ||
		StripesOf(s).isPart(slot) || s.aliasOf(slot) == 0 {
		return 0
	}
	return slot
}

func (o *Unshare) apply(s *State, _ *Entry, r *Result) {
	slot, code := s.fileOf(o.Ino)
	if code != status.OK {
		r.Code = code
		return
	}
	t := s.chunkTree(s.inodes.at(slot))
	at, clone := s.nodes.get(&t, uint64(o.Index)), s.aliasAt(o.Clone)
	if at == 0 || clone == 0 || at != clone && s.chunkFor(clone) != at || s.needsKeep(at) {
		r.Code = status.NoChunk
		return
	}
	if at != clone {
		s.exchange(at, clone)
	}
	of := s.unalias(clone)
	StripesOf(s).clone(of, clone)
	s.head.chunks++
	r.Ino = o.Ino
	r.Chunks = []ChunkSlot{s.slotInfo(clone)}
	r.Effects.Goal = []chunk.ID{s.chunks.at(of).number(of)}
	if IsCut(s, o.Clone) {
		r.Effects.Cut = []chunk.ID{o.Clone}
	}
}

// check finds what is wrong with a Share, and the files.
func (o *Share) check(s *State) (from, to uint32, code status.Code) {
	in, from, code := s.sourceFile(o.From)
	if code == status.OK {
		to, code = s.fileOf(o.To)
	}
	first, at, count := uint64(o.First), uint64(o.At), uint64(o.Count)
	switch {
	case code != status.OK:
		return 0, 0, code
	case count == 0 || count > MaxShared, o.From == o.To && first < at+count && at < first+count:
		return 0, 0, status.Invalid
	case first+count-1 > maxIndex || at+count-1 > maxIndex || o.Size > inode.SizeMax:
		return 0, 0, status.TooBig
	case !s.extra(to).MayWrite():
		return 0, 0, status.Perm
	}
	for _, part := range []struct {
		in    side
		file  uint32
		first uint64
	}{{in, from, first}, {side{s: s}, to, at}} {
		part.in.ascend(part.file, part.first, part.first+count-1, func(_ uint64, c uint32) bool {
			if s.leaseOf(c) != 0 {
				code = status.Busy
			}
			return code == status.OK
		})
	}
	return from, to, code
}

func (o *Share) apply(s *State, e *Entry, r *Result) {
	from, to, code := o.check(s)
	if code != status.OK {
		r.Code = code
		return
	}
	old := s.weigh(to)
	for i := range o.Count {
		side{s, o.From.Snap()}.shareOne(from, o.First+i, to, o.At+i, r)
	}
	s.setSize(to, max(o.Size, s.inodes.at(to).size))
	a := s.common(to)
	a.Kill(true)
	s.setCommon(to, &a)
	s.modified(to, e.Time)
	s.reweigh(to, old)
	r.Ino = o.To
}

// shareOne gives one chunk of a file to a living one.
func (d side) shareOne(from, first, to, at uint32, r *Result) {
	s := d.s
	t := s.chunkTree(s.inodes.at(to))
	if had := s.nodes.get(&t, uint64(at)); had != 0 {
		s.freeOne(had, r)
	}
	c := d.chunkAt(from, uint64(first)) // what was freed may have been passed on to it
	if c == 0 {
		return
	}
	p, of := s.lookAt(c), s.chunkFor(c)
	p.owner, p.index = to, at
	SnapsOf(s).keepHole(to, at)
	s.addChunk(s.newAlias(of, p))
	r.Effects.Goal = append(r.Effects.Goal, s.chunks.at(of).number(of))
}

// addChunk puts a chunk slot into the tree of its file.
func (s *State) addChunk(slot uint32) {
	owner := s.chunks.at(slot).owner
	t := s.chunkTree(s.inodes.at(owner))
	s.nodes.insert(&t, uint64(s.detailOf(slot).index), slot)
	s.setChunkTree(owner, t)
}
