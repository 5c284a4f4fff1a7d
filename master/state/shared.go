package state

import "github.com/varvefs/varve/chunk"

// A chunk may be part of several files, or several times of one: a snapshot copies no bytes. One of these places has the
// chunk itself; each of the others has an alias: a chunkRec like any other, with a number, an index and a size of its own,
// that leads to the chunk. No chunkserver has copies of an alias. It is the number that the chunkservers give the clone
// which they make when its file, or that of the chunk, is written (Unshare): so the changelog need not say
// anything before the clones are there.
//
// INVARIANT: a chunk that has aliases is under no lease, and its bytes do not change.

// aliasRec leads from an alias to its chunk: 12 bytes. All of them are in an index by the chunk. What is linked are the
// slots of the aliases, not of the aliasRecs; prev lets one go without a walk past the others of its chunk.
type aliasRec struct {
	chunk uint32
	next  uint32 // in the bucket
	prev  uint32 // 0: it is the first
}

const (
	// onlyAlias marks a chunkRec.detail that is an aliasRec: there is nothing else to say of the alias. With more to say
	// it has a detailRec, of version 0, whose lease is the aliasRec.
	onlyAlias = 1 << 31

	// mixedGoals marks the chunkRec.uses of a chunk whose files may have different classes. Without an alias it
	// means WasShared. markCut sets it, too.
	mixedGoals = 1 << 31
)

// aliasChain links aliases in their index.
type aliasChain struct{ s *State }

func (c aliasChain) rec(slot uint32) *aliasRec { return c.s.aliases.at(c.s.aliasOf(slot)) }

// hash keeps the order of the chunks: a snapshot goes through chunks and buckets side by side.
func (c aliasChain) hash(slot uint32) uint64 { return uint64(c.rec(slot).chunk) }
func (c aliasChain) next(slot uint32) uint32 { return c.rec(slot).next }

// setNext is called for what becomes the first of its bucket.
func (c aliasChain) setNext(slot, next uint32) {
	a := c.s.aliases.link(c.s.aliasOf(slot))
	a.next, a.prev = next, 0
	if next != 0 {
		c.s.aliases.link(c.s.aliasOf(next)).prev = slot
	}
}

// aliasOf gives the aliasRec of a chunk slot, 0: it is a chunk itself.
func (s *State) aliasOf(slot uint32) uint32 {
	at := s.chunks.at(slot).detail
	if at&onlyAlias != 0 {
		return at &^ onlyAlias
	}
	if at == 0 {
		return 0
	}
	if d := s.details.at(at); d.version == 0 {
		return d.lease
	}
	return 0
}

// chunkFor gives the chunk that has the bytes: that of an alias, or slot itself.
func (s *State) chunkFor(slot uint32) uint32 {
	if a := s.aliasOf(slot); a != 0 {
		return s.aliases.at(a).chunk
	}
	return slot
}

// eachAlias calls fn for the aliases of a chunk until it returns false. fn must not change the state.
func (s *State) eachAlias(slot uint32, fn func(alias uint32) bool) {
	for a := s.sharers.first(uint64(slot)); a != 0; {
		rec := s.aliases.at(s.aliasOf(a))
		if rec.chunk == slot && !fn(a) {
			return
		}
		a = rec.next
	}
}

// anAlias gives an alias of a chunk, 0: there is none.
func (s *State) anAlias(slot uint32) (found uint32) {
	if s.sharers.count > 0 {
		s.eachAlias(slot, func(a uint32) bool { found = a; return false })
	}
	return found
}

// shares tells whether others have, or want, the bytes of a chunk slot, too: they must not change.
func (s *State) shares(slot uint32) bool {
	return s.sharers.count > 0 && (s.aliasOf(slot) != 0 || s.anAlias(slot) != 0) || s.wanted(slot)
}

// Sharers counts the places that have a chunk, if purging the trash would free it. It returns 0 if not, or if they are
// more than most.
func (t Trash) Sharers(id chunk.ID, most int) (n int) {
	s := t.s
	goes := func(slot uint32) bool {
		file := s.chunks.at(slot).owner
		if n++; n > most || !s.inTrash(file) || len(s.Holds(s.numberOf(file))) > 0 || s.wanted(slot) || SnapsOf(s).wants(slot) {
			n = 0
		}
		return n > 0
	}
	if slot := s.chunkOf(id); slot != 0 && goes(slot) {
		s.eachAlias(slot, goes)
	}
	return n
}

// place is what a file says of one of its chunks.
type place struct {
	owner uint32 // inode
	index uint32
	valid uint32
	pages uint32 // that are filled; chunkPages: all
}

// lookAt tells what a file says of a chunk slot.
func (s *State) lookAt(slot uint32) place {
	d := s.detailOf(slot)
	p := place{owner: s.chunks.at(slot).owner, index: d.index, valid: d.valid, pages: chunkPages}
	if pages, partly := s.filledOf(slot); partly {
		p.pages = pages
	}
	return p
}

// placeOf is lookAt and takes the slot out of the sums of its file.
func (s *State) placeOf(slot uint32) place {
	p := s.lookAt(slot)
	if p.pages < chunkPages {
		s.setFilled(slot, chunkPages)
	}
	return p
}

// put makes a chunk slot, which is in no file, that of a place. The file's tree is the caller's.
func (s *State) put(slot uint32, p place) {
	s.chunks.mut(slot).owner = p.owner
	d := s.detailOf(slot)
	d.index, d.valid = p.index, p.valid
	s.setDetail(slot, d)
	if p.pages < chunkPages {
		s.setFilled(slot, p.pages)
	}
}

// replace gives a file another slot for a chunk that it has.
func (s *State) replace(p place, slot uint32) {
	t := s.chunkTree(s.inodes.at(p.owner))
	s.nodes.replace(&t, uint64(p.index), slot)
	s.setChunkTree(p.owner, t)
}

// newAlias makes an alias of a chunk for a place, whose tree is the caller's.
func (s *State) newAlias(of uint32, p place) uint32 {
	if s.chunks.at(of).uses&mixedGoals != 0 && s.anAlias(of) == 0 && !SnapsOf(s).MayCountCut(s.chunks.at(of).number(of)) {
		s.chunks.mut(of).uses &^= mixedGoals
	}
	slot, rec := s.chunks.alloc(), s.aliases.alloc()
	s.aliases.mut(rec).chunk = of
	k := s.chunks.mut(slot)
	*k = chunkRec{uses: max(k.uses, s.head.floor), detail: rec | onlyAlias}
	s.sharers.insert(aliasChain{s}, slot, uint64(of))
	s.put(slot, p)
	if s.inodes.at(p.owner).goal != s.inodes.at(s.chunks.at(of).owner).goal {
		s.mixGoals(of)
	}
	return slot
}

// unalias makes a chunk of an alias, which has no version yet, and gives the one that it led to.
func (s *State) unalias(slot uint32) uint32 {
	rec := s.aliasOf(slot)
	a := *s.aliases.at(rec)
	if a.prev != 0 {
		s.aliases.link(s.aliasOf(a.prev)).next = a.next
	} else {
		*s.sharers.head(s.sharers.bucket(uint64(a.chunk))) = a.next
	}
	if a.next != 0 {
		s.aliases.link(s.aliasOf(a.next)).prev = a.prev
	}
	d := s.detailOf(slot)
	s.aliases.release(rec, aliasRec{})
	if s.sharers.count--; s.sharers.count == 0 {
		// Older versions of varve can read an image again.
		s.aliases.n, s.aliases.free.n, s.sharers.buckets = 0, 0, 0
	}
	if at := s.detailAt(slot); at != 0 {
		s.details.mut(at).lease = 0
	} else {
		s.chunks.mut(slot).detail = 0
	}
	d.version = 1
	s.setDetail(slot, d)
	if s.anAlias(a.chunk) == 0 {
		unshared(s, a.chunk)
	} else if d.valid != s.detailOf(a.chunk).valid {
		SnapsOf(s).markCut(a.chunk)
	}
	return a.chunk
}

// unshared is for a chunk that other files have had, and no longer have. Changelogs without terms do not mark it.
func unshared(s *State, slot uint32) {
	if len(s.terms.list) > 0 {
		s.mixGoals(slot)
	} else if s.chunks.at(slot).uses&mixedGoals != 0 {
		s.chunks.mut(slot).uses &^= mixedGoals
	}
}

// WasShared reports whether one file has a chunk that others have had under the same number, or of which a
// snapshot may have counted more.
func WasShared(s *State, id chunk.ID) bool {
	slot := s.chunkOf(id)
	return slot != 0 && s.chunks.at(slot).uses&mixedGoals != 0 && s.anAlias(slot) == 0
}

// release lets a file's slot for a chunk go that others have, or want, too; false: nobody else has its bytes. The file's
// tree is the caller's.
func (s *State) release(slot uint32, r *Result) bool {
	if s.putAside(slot) {
		return true
	}
	if s.sharers.count == 0 {
		return false
	}
	of := slot
	if s.aliasOf(slot) != 0 {
		s.placeOf(slot)
		of = s.unalias(slot)
	} else if slot = s.anAlias(of); slot != 0 {
		// An alias goes in its place, and the alias's file gets the chunk.
		s.placeOf(of)
		p := s.placeOf(slot)
		s.unalias(slot)
		s.replace(p, of)
		s.put(of, p)
	} else {
		return false
	}
	freeAlias(s, slot)
	r.Effects.Goal = append(r.Effects.Goal, s.chunks.at(of).number(of))
	return true
}

// exchange lets a chunk and one of its aliases change places.
func (s *State) exchange(of, alias uint32) {
	p, q := s.placeOf(of), s.placeOf(alias)
	s.replace(p, alias)
	s.replace(q, of)
	s.put(alias, p)
	s.put(of, q)
}

// mixGoals notes that the files of a chunk may have different classes.
func (s *State) mixGoals(slot uint32) {
	if s.chunks.at(slot).uses&mixedGoals == 0 {
		s.chunks.mut(slot).uses |= mixedGoals
	}
}

// Aliases is how many chunks of files take no space of their own.
func (s *State) Aliases() uint64 { return uint64(s.sharers.count) }

// goalSet notes a new goal of a file for one of its chunks, and gives the chunk whose copies it concerns.
func (s *State) goalSet(slot uint32) chunk.ID {
	of := s.chunkFor(slot)
	if s.anAlias(of) != 0 {
		s.mixGoals(of)
	}
	return s.chunks.at(of).number(of)
}
