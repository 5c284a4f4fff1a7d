package state

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
)

// A file is in one of the states keep, archive and trash, and its chunks with it. Only a chunk under a lease differs:
// it is in the state write under the lease that has made it, and in keep under any later one.
//
// INVARIANT: when an entry changes the policy of a chunk, its Effects name the chunk, or one of its files, or say
// Rules; unless it is a lease of that chunk that begins or ends. A part of a stripe is named by a chunk that has it.

// StateOf returns the state of a file: one that its class defines.
func (c Classes) StateOf(ino inode.Ino) class.State { return c.StateUnder(ino, c.Of(ino)) }

// StateUnder returns the state that a file would be in if it had class k.
func (c Classes) StateUnder(ino inode.Ino, k *StorageClass) class.State {
	slot := c.s.readable(ino)
	if slot == 0 {
		return class.Keep
	}
	return c.stateOf(slot, k)
}

// stateOf is StateUnder for a slot. A removed file that is still open is not in the state trash yet.
func (c Classes) stateOf(slot uint32, k *StorageClass) class.State {
	switch n := c.s.inodes.at(slot); {
	case n.flags&(uncounted|nameless) == uncounted && k.Defines(class.Trash) && c.s.traitsOf(n).trash >= k.TrashMin:
		return class.Trash
	case n.flags&archived != 0 && k.Defines(class.Archive):
		return class.Archive
	}
	return class.Keep
}

// demand is what one file asks for a chunk.
type demand struct {
	policy class.Class
	state  class.State
	number uint8
}

func (c Classes) demandOf(file uint32) demand {
	k := c.of(file)
	state := c.stateOf(file, k)
	return demand{k.Policy(state), state, k.Number}
}

// compare is positive if a shared chunk counts under d and not under other: the policy that protects better wins, then
// the file that is more in use, then the higher class. The order is total, so it does not matter which file has the record.
func (d demand) compare(other demand) int {
	return cmp.Or(class.Compare(d.policy, other.policy), cmp.Compare(other.state, d.state),
		cmp.Compare(d.number, other.number))
}

// demands is the different demands of some files, the highest first.
type demands []demand

func (list demands) with(d demand) demands {
	i, found := slices.BinarySearchFunc(list, d, func(in, d demand) int { return d.compare(in) })
	if found {
		return list
	}
	return slices.Insert(list, i, d)
}

// maxJoins bounds State.joins.
const maxJoins = 4096

// join returns the highest of some demands, with a policy that meets all of them.
func (c Classes) join(list demands) demand {
	best := list[0]
	for _, d := range list[1:] {
		pair := [2]class.Class{best.policy, d.policy}
		joined, known := c.s.joins[pair]
		if !known {
			if c.s.joins == nil || len(c.s.joins) >= maxJoins {
				c.s.joins = map[[2]class.Class]class.Class{}
			}
			joined = class.Join(pair[0], pair[1])
			c.s.joins[pair] = joined
		}
		best.policy = joined
	}
	return best
}

// prevailing is what applies to a chunk.
func (c Classes) prevailing(slot uint32) demand {
	s := c.s
	rec := s.chunks.at(slot)
	k := c.of(rec.owner)
	if !k.Named() && rec.uses&mixedGoals == 0 {
		return demand{class.Of(k.Number), class.Keep, k.Number}
	}
	if lease := s.leaseOf(slot); lease != 0 {
		state := class.Keep
		if s.leases.at(lease).fresh {
			state = class.Write
		}
		return demand{k.Policy(state), state, k.Number}
	}
	return c.atRest(slot)
}

// atRest is what applies to a chunk while it has no lease.
func (c Classes) atRest(slot uint32) demand {
	s := c.s
	own := c.demandOf(s.chunks.at(slot).owner)
	if s.sharers.count == 0 || !c.contested(slot) {
		return own
	}
	list := append(make(demands, 0, 4), own)
	s.eachAlias(slot, func(alias uint32) bool {
		list = list.with(c.demandOf(s.chunks.at(alias).owner))
		return true
	})
	return c.join(list)
}

// Having calls fn with the number of the class of each file that has a chunk. A number may come several times.
func (c Classes) Having(id chunk.ID, fn func(number uint8)) {
	s := c.s
	one := func(slot uint32) bool {
		fn(s.inodes.at(s.chunks.at(slot).owner).goal)
		return true
	}
	if slot := s.chunkOf(id); slot != 0 {
		if one(slot); s.chunks.at(slot).uses&mixedGoals != 0 {
			s.eachAlias(slot, one)
		}
	}
}

// contested reports whether the files that have a chunk may ask for different policies.
func (c Classes) contested(slot uint32) bool {
	rec := c.s.chunks.at(slot)
	return rec.uses&mixedGoals != 0 || c.of(rec.owner).varies()
}

// sharersChanged is for a chunk, or an alias of it, that has come to another file.
func (c Classes) sharersChanged(slot uint32) {
	if of := c.s.chunkFor(slot); c.contested(of) {
		effects := &c.s.scratch.Effects
		effects.Goal = append(effects.Goal, c.s.chunks.at(of).number(of))
	}
}

// setAside is for a chunk that a snapshot keeps in a hidden file. That has the class of its file, but not its state.
func (c Classes) setAside(slot uint32) {
	if c.of(c.s.chunks.at(slot).owner).varies() {
		c.sharersChanged(slot)
	}
}

// restate is for an inode whose state may have changed.
func (c Classes) restate(slot uint32) {
	if n := c.s.inodes.at(slot); n.goal >= FirstNamedClass && n.kind() == inode.File && c.of(slot).varies() {
		effects := &c.s.scratch.Effects
		effects.Restated = append(effects.Restated, n.number(slot))
	}
}
