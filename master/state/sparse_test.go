package state

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig/seeds"
)

// sparseOp draws an op that changes which pages of a few files are filled, or where they count.
func sparseOp(s *State, rng *rand.Rand, dir inode.Ino) Op {
	name := func() string { return fmt.Sprint(rng.IntN(4)) }
	parent := func() inode.Ino { return []inode.Ino{inode.Root, dir}[rng.IntN(2)] }
	file := func() inode.Ino { ino, _ := s.Lookup(parent(), name()); return ino }
	ino, index, size := file(), rng.Uint32N(4), rng.Uint64N(4)*chunk.Size+rng.Uint64N(3)*5000
	var there ChunkSlot
	s.FileChunks(ino, index, 4, func(k ChunkSlot) bool { there = k; return false })
	if c, making := s.Copying(); making && rng.IntN(2) == 0 {
		if c.Whole {
			return &SnapshotEnd{}
		}
		return &SnapshotStep{Most: 2}
	}
	switch rng.IntN(16) {
	case 0, 1:
		return &Make{Parent: parent(), Name: name(), What: inode.File}
	case 2:
		return &Lease{Ino: ino, First: index, Count: 1}
	case 3, 4:
		return &SparseLease{Lease{Ino: ino, First: index, Count: 2}}
	case 5, 6, 7:
		f := CommitFile{Ino: ino, Size: size, Mtime: 2, Sets: inode.SetUid, Uid: rng.Uint32N(2)}
		s.FileChunks(ino, 0, 8, func(k ChunkSlot) bool {
			if rng.IntN(4) > 0 {
				f.Ended = append(f.Ended, LeaseEnd{Index: k.Index, Chunk: k.ID, Version: k.Version, Written: true})
			}
			if rng.IntN(3) > 0 {
				f.Ended = append(f.Ended, LeaseEnd{Index: k.Index, Version: chunk.Version(rng.IntN(3))})
			}
			return true
		})
		if commit := (Commit{Files: []CommitFile{f}}); index == 0 {
			return &SharedCommit{commit}
		}
		return &Commit{Files: []CommitFile{f}}
	case 8:
		own := &Substitute{Ino: ino, Index: there.Index, Chunk: there.ID, Version: there.Version}
		if reserved := StripesOf(s).Reserved(); len(reserved) > 0 {
			own.Copies = reserved[0]
		}
		return []Op{
			&LeaseDrop{Chunk: there.ID, Version: there.Version}, &Punch{Chunk: there.ID}, &ReserveParts{Count: 1}, own, own,
		}[rng.IntN(5)]
	case 9:
		set := SetAttr{Ino: ino, Valid: inode.SetSize | inode.SetGoal, Size: size, Goal: uint8(1 + index)}
		return []Op{&set, &SparseSetAttr{set}}[rng.IntN(2)]
	case 10:
		return &Share{From: ino, First: index, Count: 2, To: file(), At: rng.Uint32N(4), Size: size}
	case 11:
		clone, _ := s.Shared(ino, there.Index)
		return []Op{&Keep{Ino: ino, Index: there.Index}, &Unshare{Ino: ino, Index: there.Index, Clone: clone.To}}[rng.IntN(2)]
	case 12:
		return &CheckedSnapshot{Snapshot: Snapshot{Source: dir, Parent: inode.Root, Name: ".", How: CopyReplace | CopyLinks}}
	case 13:
		return &Link{Ino: ino, Parent: parent(), Name: name()}
	case 14:
		return &Rename{Parent: parent(), Name: name(), NewParent: parent(), NewName: name()}
	}
	return &Remove{Parent: parent(), Name: name()}
}

// TestQuotaCountsBlocks: after each of many random ops, and in a loaded image, a quota counts what stat(2) shows; and a
// Share or the end of a snapshot adds no more than was announced.
func TestQuotaCountsBlocks(t *testing.T) {
	for seed := range seeds.Of(t, 30) {
		s, rng := New(1), rand.New(rand.NewPCG(seed, 0))
		ses := s.Apply(&Entry{Time: 1, Op: &SessionOpen{}}).Session
		dir := s.Apply(&Entry{Time: 1, Op: &Make{Parent: inode.Root, Name: "d", What: inode.Dir}}).Ino
		all := QuotaOf{DirQuota, uint64(inode.Root)}
		s.Apply(&Entry{Time: 1, Op: &SetQuota{Of: all, Limits: HardLimit(inode.UsedSize)}})
		for step := range 300 {
			op, most := sparseOp(s, rng, dir), s.Used(all)[inode.UsedSize]
			switch op := op.(type) {
			case *Share:
				most += s.ShareGrowth(op)[inode.UsedSize] + statBlock
			case *SnapshotEnd:
				for _, g := range s.SnapshotGrowth(func(inode.Ino) bool { return false }) {
					most += g.More[inode.UsedSize]
				}
			default:
				most = ^uint64(0)
			}
			s.Apply(&Entry{Time: s.Time() + 1, Session: ses, Op: op})
			if _, making := s.Copying(); step%50 == 0 && !making {
				s = loaded(t, saved(t, s))
			}
			if err := s.Check(); err != nil {
				t.Fatalf("seed %d, %s: %v", seed, op, err)
			}
			var blocks, files uint64
			s.Inodes(func(a inode.Attr) bool {
				if s.Below(a.Ino, inode.Root) {
					blocks, files = blocks+a.Blocks, files+1
				}
				return true
			})
			if got := s.Used(all)[inode.UsedSize]; got > blocks*statBlock || got+files*statBlock < blocks*statBlock || got > most {
				t.Fatalf("seed %d, %s: %d bytes count; files have %d, and %d were announced", seed, op, got, blocks*statBlock, most)
			}
		}
	}
}
