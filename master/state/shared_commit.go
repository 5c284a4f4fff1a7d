package state

import (
	"fmt"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
)

// OpSharedCommit is the code of SharedCommit.
const OpSharedCommit OpCode = 351

// SharedCommit is the Commit of a mount that writes beside others. It knows only how far the files reach at least, so
// they keep a greater size and a later mtime.
type SharedCommit struct{ Commit }

// Code is OpSharedCommit.
func (*SharedCommit) Code() OpCode { return OpSharedCommit }

func (o *SharedCommit) String() string { return fmt.Sprintf("SHARED(%s)", &o.Commit) }

func (o *SharedCommit) apply(s *State, e *Entry, r *Result) { o.each(s, e, r, (*CommitFile).merge) }

func (f *CommitFile) merge(s *State, e *Entry, r *Result) status.Code {
	slot, code := s.fileOf(f.Ino)
	if code != status.OK {
		return code
	}
	n, merged := s.inodes.at(slot), *f
	merged.Size, merged.Mtime = max(f.Size, n.size), max(f.Mtime, n.mtime)
	if merged.Size > n.size {
		noteEndOfTail(s, slot)
	}
	return merged.apply(s, e, r)
}

// noteEndOfTail precedes the growth of a file whose last chunk has no writer that would report how much of it is filled.
func noteEndOfTail(s *State, slot uint32) {
	size, t := s.inodes.at(slot).size, s.chunkTree(s.inodes.at(slot))
	c := s.nodes.get(&t, size/chunk.Size)
	if c == 0 || s.leaseOf(c) != 0 {
		return
	}
	if _, partly := s.filledOf(c); !partly {
		old := s.weigh(slot)
		SnapsOf(s).save(slot)
		s.setFilled(c, uint32((size%chunk.Size+pageBytes-1)/pageBytes))
		s.reweigh(slot, old)
	}
}
