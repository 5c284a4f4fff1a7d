package state

import (
	"sync"

	"github.com/varvefs/varve/inode"
)

// An inode.Version is a hash of what determines the contents, so no operation has to raise it, and neither the changelog
// nor an image has it.
//
// The bytes of a file follow from its size and, for each chunk, from number, version, Valid and what counts of its
// stripe: a writer needs a lease, which raises the chunk's version before a byte is sent. Under a lease they follow from
// nothing here. A directory keeps a sum of its names. Attr.Gen would not do for either: it rises with the access time,
// and not with an overwrite whose mtime is put back.

// fewChunks is how many chunks of each file do not count against Versions.Budget.
const fewChunks = 4

// Versions computes the versions for one reply.
type Versions struct {
	State  *State
	Salt   uint64
	Budget int // chunks that it may still look at; a file that has more gets no version
}

// fingerprint is a hash of a sequence of numbers.
type fingerprint uint64

func (f *fingerprint) add(words ...uint64) {
	for _, w := range words {
		*f = fingerprint(mix(uint64(*f)^w) + 1)
	}
}

// Of returns the version of an inode, or 0.
func (v *Versions) Of(ino inode.Ino) inode.Version {
	s := v.State
	in, slot := s.sourceOf(ino)
	if slot == 0 || ino.IsSnapDir() || s.InTrash(ino) {
		return 0
	}
	n, f := in.inode(slot), fingerprint(s.head.seed)
	f.add(v.Salt, s.head.leapt, uint64(ino), uint64(n.btime))
	switch n.kind() {
	case inode.File:
		if f.add(n.size); !v.addChunks(&f, in, slot) {
			return 0
		}
	case inode.Dir:
		if in.id == 0 { // next and ctime keep a directory from returning to an earlier version
			d := s.dirs.at(n.ext)
			f.add(d.sum, d.next, uint64(n.ctime))
		}
	case inode.Symlink:
		f.add(hashBytes(0, s.blobs.get(n.ext, int(n.size))))
	}
	return inode.Version(uint64(f) + mix(^s.head.seed)) // else a mount could undo each step, and learn the seed
}

// addChunks reports whether the file has a version.
func (v *Versions) addChunks(f *fingerprint, in side, file uint32) bool {
	s, t, n := v.State, StripesOf(v.State), in.inode(file)
	chunks := beyond(n.size)
	if in.id == 0 {
		chunks = uint64(s.chunkTree(n).count)
	}
	if chunks > fewChunks {
		if chunks > uint64(v.Budget) || in.id == 0 && s.leased.byFile.first[uint64(file)] != 0 {
			return false
		}
		v.Budget -= int(chunks)
	}
	return in.ascend(file, 0, maxIndex, func(index uint64, slot uint32) bool {
		of, d := s.chunkFor(slot), s.detailOf(slot)
		f.add(index, uint64(s.chunks.at(of).number(of)), uint64(s.versionOf(of)), uint64(d.valid))
		if rec := t.find(of); rec != 0 { // a writer can hide or cut units, and end its lease without a byte for the copies
			f.add(uint64(t.at(rec).valid()), hashBytes(0, []byte(t.hidden(rec))))
		}
		return d.lease == 0
	})
}

// nameSum is what an edge contributes to dirRec.sum.
func (s *State) nameSum(e *edgeRec) uint64 {
	return hashBytes(mix(s.head.seed^e.place())+mix(uint64(e.child)), s.nameOf(e))
}

// WatchNames has s call fn for each name that is made, removed or given another inode or cookie, in the middle of the
// operation. fn must not use s, nor keep name.
func WatchNames(s *State, fn func(dir inode.Ino, name []byte)) { s.nameWatcher = fn }

// toggleName adds an edge to the sum of its directory, or takes it out again.
func (s *State) toggleName(edge uint32) {
	e := s.edges.at(edge)
	dir := s.inodes.at(e.parent)
	s.dirs.mut(dir.ext).sum ^= s.nameSum(e)
	if s.nameWatcher != nil {
		s.nameWatcher(dir.number(e.parent), s.nameOf(e))
	}
}

// loadNameSums computes dirRec.sum, in parts that may run side by side.
func loadNameSums(s *State, run func([]func() error) error) error {
	const part = 1 << 20
	var mu sync.Mutex
	flush := func(dir uint32, sum uint64) {
		if dir != 0 {
			mu.Lock()
			defer mu.Unlock()
			s.dirs.mut(s.inodes.at(dir).ext).sum ^= sum
		}
	}
	var parts []func() error
	for from := uint64(1); from < uint64(s.edges.n); from += part {
		parts = append(parts, func() error {
			dir, sum := uint32(0), uint64(0) // of a run of edges in one directory
			for edge := from; edge < min(from+part, uint64(s.edges.n)); edge++ {
				e := s.edges.at(uint32(edge))
				if e.child == 0 {
					continue
				}
				if e.parent != dir {
					flush(dir, sum)
					dir, sum = e.parent, 0
				}
				sum ^= s.nameSum(e)
			}
			flush(dir, sum)
			return nil
		})
	}
	return run(parts)
}
