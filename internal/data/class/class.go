// Package class has labels, the rules that choose by them, and all arithmetic with a goal: how many copies a chunk
// should have, what a size costs, how much fits into some space, and what a chunk needs. The wire and inode.Attr store
// a goal as a number; code that computes with it converts it with Of.
//
// The package is pure and has no state. The master, its state and placement, and the client use it.
package class

import "cmp"

// State is a part of a chunk's life for which a storage class can have a rule. The numbers are on disk.
type State uint8

// The states.
const (
	Write   State = iota // the chunk is being written for the first time
	Keep                 // after the first write
	Archive              // the chunk's file is archived
	Trash                // the chunk's file is in the trash

	States = iota
)

func (s State) String() string { return [States]string{"write", "keep", "archive", "trash"}[s] }

// Class is a storage policy: a number of full copies, and perhaps a rule for where they lie. The zero Class has no
// copies and costs nothing; it stands for the class of an inode whose attributes are not known.
type Class struct {
	rule   *Rule
	copies uint8
}

// Of returns the class that a goal names.
func Of(goal uint8) Class { return Class{copies: goal} }

// Under returns the class that a rule describes.
func Under(r *Rule) Class { return Class{rule: r, copies: uint8(r.Copies())} }

// Rule returns where the copies lie; nil for a goal.
func (c Class) Rule() *Rule { return c.rule }

// Goal returns the number of copies as attributes have it.
func (c Class) Goal() uint8 { return c.copies }

// OrSingle returns c or, for the zero Class, the class of one copy.
func (c Class) OrSingle() Class { return Stricter(c, Of(1)) }

// Compare is positive if a protects data better than b, and negative if worse: more copies are better, and of as many,
// those that are further apart. A code with m parity parts ranks just below m+1 copies, and the lower the more data
// parts it has: it survives as many losses, but among more disks.
func Compare(a, b Class) int {
	distance := [...]int{ApartHost: 0, ApartRack: 1, ApartLabels: 2} // labels name rooms or sites
	return cmp.Or(cmp.Compare(a.copies, b.copies), cmp.Compare(distance[a.rule.Apart()], distance[b.rule.Apart()]),
		cmp.Compare(b.Code().K, a.Code().K))
}

// Stricter returns the class that protects data better.
func Stricter(a, b Class) Class {
	if Compare(a, b) < 0 {
		return b
	}
	return a
}

// Copies returns how many copies each chunk should have.
func (c Class) Copies() int { return int(c.copies) }

// Quorum returns n, capped at the class's number of copies, for an operation that wants n copies.
func (c Class) Quorum(n int) int { return min(n, c.Copies()) }

// Cost returns the bytes on disks that size bytes of a file take as full copies. For erasure codes, use Price.
func (c Class) Cost(size uint64) uint64 { return size * uint64(c.copies) }

// Fit returns how many bytes of a file fit into space bytes on disks. The zero Class counts as one copy.
func (c Class) Fit(space uint64) uint64 { return space / uint64(c.OrSingle().copies) }

// Shortfall returns how many copies must be made of a chunk that has the given number of valid ones.
func (c Class) Shortfall(valid int) int { return max(c.Copies()-valid, 0) }

// Need is what a chunk needs to meet its class. A higher value is more urgent.
type Need uint8

// The needs.
const (
	Met        Need = iota // as many valid copies as the class asks for
	Excess                 // more copies than the class asks for
	Degraded               // too few copies, but at least two
	Endangered             // too few copies: only one
	Missing                // no copy, so there is nothing to copy from
)

// Need returns what a chunk with the given number of valid copies needs.
func (c Class) Need(valid int) Need {
	switch {
	case valid == 0:
		return Missing
	case valid > c.Copies():
		return Excess
	case valid == c.Copies():
		return Met
	case valid == 1:
		return Endangered
	}
	return Degraded
}

// Repairable reports whether the chunk has too few copies, and one from which more can be made.
func (n Need) Repairable() bool { return n == Degraded || n == Endangered }
