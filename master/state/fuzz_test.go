package state

import (
	"bytes"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
)

// someOps is one op of each kind with all fields set.
func someOps() []Op {
	return []Op{
		&Nop{},
		&Make{1, "name", inode.Symlink, 0o644, 0o22, 1, 2, 3, "target", true, true, 7, 8},
		&Remove{1, "name", true, []uint64{1, 2}, 3},
		&Rename{1, "a", 2, "b", 3, []uint64{4}, 5},
		&Link{1, 2, "c"},
		&SetAttr{1, 2, 3, 4, 5, 6, -7, -8, 9, 10, 11},
		&SetMany{[]inode.Ino{1, 2}, inode.SetGoal, 3, 4},
		&SetXattr{1, "user.x", []byte("value"), 1, true},
		&RemoveXattr{1, "user.x"},
		&Lease{1, 2, 3},
		&LeaseFail{1, 2, 3, 4},
		&Commit{[]CommitFile{{1, 2, 3, []uint32{4}, []LeaseEnd{{5, 6, 7, true}}, true, inode.SetMode, 8, 9, 10, 11, 12}, {Ino: 9}}},
		&LeaseDrop{1, 2}, &ReassignLease{1},
		&SessionOpen{"host", "/mnt", "/", true},
		&SessionClose{1}, &SessionExpiry{1, true}, &SessionRoot{1, 2}, &SessionLoss{1, LostLock},
		&SessionOutage{SessionExpiry{1, true}, AsyncOp{2, 3}},
		&Summarize{Summary{1, Locked, inode.Filter{5}, []Listed{{2, inode.W}}}, false},
		&ReleaseHold{[]inode.Ino{1, 2}},
		&ServerSeen{1, "addr", "labels"},
		&ServerForget{1},
		&SetCluster{"id"},
		&Reserve{3},
		&Leap{5},
		&Adopt{1, 2},
		&SetExtra{[]inode.Ino{1, 2}, inode.Immutable, inode.NoOwner},
		&SetQuota{QuotaOf{DirQuota, 1}, 0x83, inode.Usage{1, 2, 3, 4}, inode.Usage{5, 6, 7, 8}, 9},
		&QuotaPassed{[]PassedLimits{{QuotaOf{UserQuota, 1}, 3}}},
		&LogEvents{[]Event{{0, 1, "disk-failed", "subject", "id", "text", "by", "host", 2}}},
		&Punch{1}, &Substitute{1, 2, 3, 4, 5, true},
		&CreateSnap{Root: 1, Name: "a", Time: 2, Admin: true, Owner: "b"}, &RemoveSnaps{[]inode.SnapID{1, 2}}, &ReapSnaps{1},
		&HoldSnap{1, SnapHold{"a", true, 2, true}, true}, &SetSnapPolicy{1, SnapPolicy{1, "24h", true, 2, 3}},
		&Maintain{1, true, 2},
		&SetDrain{Drain{1, 2, "me", true, 3, 4, 5}, false},
		&SetTopology{[]TopologyRecord{{TopologyKey{1, 2, LabelsByCommand}, "fast"}}},
		&SetMirror{CreateSnap{Root: 1, Name: "a"}, MirrorSettings{"c", "s", 1, "2d", 3, 4, 0.5}}, &ClaimMirror{Attempt{1, 2}, 1},
		&BeginReceipt{Attempt{1, 2}, Receipt{Holding: "h"}}, &Receive{Attempt: Attempt{1, 2}, Last: true},
		&SweepMirror{Attempt{1, 2}, SweepRemoved, 3}, &CommitReceipt{Attempt{1, 2}, "a", 3},
		&MirrorVerified{1, Verification{1, "a", 0.5, 2, 3, 4, "f"}}, &PromoteMirror{Attempt{1, 2}},
		&HealChunk{1, 2, 3, 4, true}, &RepairSnap{Substitute{Ino: 1}, 2}, &SnapAbove{CreateSnap{Root: 1, Name: "a"}},
		&RequireTLS{true}, &BeginTerm{3, 17, true}, &ForgetUnknown{}, &StepClock{-5, 7}, &BeginDigest{},
		&SeparateTrash{}, &RecoverFor{Recover{Entries: []TrashPlace{{2, 3}}}, TrashView{4, 5}}, &EvictOldest{[]inode.Ino{2}, 9, 3},
		&AdoptPrefix{1, 2, 3, 4, NewStripe{2, 7, []chunk.ID{8, 9, 10}}},
		&AdoptSuccessor{1, 2, 3, 4, 5, true, NewStripe{2, 7, []chunk.ID{8, 9, 10}}},
		&ChangeKey{Step: KeyInstall, Old: auth.PublicKey{1}, New: auth.PublicKey{2}, Certificate: []byte{3}},
		&AddCredential{"render", auth.PublicKey{1}, someRule}, &SetRule{"render", someRule}, &RetireKey{"render"},
		&AddKey{"render", auth.PublicKey{2}}, &SetRates{"render", auth.Rates{Read: 1, Ops: 2}}, &RevokeCredential{"render"},
		&ConfinedOpen{SessionOpen{"host", "/mnt", "/", true}, auth.PublicKey{1}, 2},
		&DescribeVoters{[]Voter{{1, 2, "host", "0.6.0", 3}}}, &ServerAbsent{1, 2, []chunk.ID{3}},
		&LoadExports{someExports}, &someEnrol, &ForgetEnrolled{[]string{"exports:01"}},
		&SetLimits{AllLimits, Limits{1, 2, 3, 4, true}},
		&SetDisk{Disk{1, 2, "/disk", DiskAbsent}},
		&StampDisks{[]DiskStamp{{2, 7}}},
		&SetClass{tiered}, &RemoveClass{10}, &Archive{[]inode.Ino{1, 2}, ArchiveSet},
		&Discard{Remove{1, "name", true, []uint64{1, 2}, 3}},
		&Replace{Rename{1, "a", 2, "b", 3, []uint64{4}, 5}},
		&Mirror{1},
		&Restore{1, "name", 2},
		&Purge{1, "name", 3},
		&Expire{1, 2},
		&UpgradeTrash{},
		&FillLink{1}, &Hold{1},
		&DiscardBy{Remove{1, "name", true, []uint64{1, 2}, 3}, Remover{true, 4, 5, 6, "rm", inode.Journal, true}},
		&ReplaceBy{Rename{Parent: 1, Name: "a", NewParent: 2, NewName: "b", Hold: []uint64{1}}, Remover{true, 4, 5, 6, "mv", inode.Replaced, true}},
		&Recover{[]TrashPlace{{1, 2}}, 3, Selection{4, true}, 5},
		&PurgeEntries{[]TrashPlace{{1, 2}}},
		&Unshare{1, 2, 3},
		&Share{1, 2, 3, 4, 5, 6},
		&Snapshot{1, 2, "copy", CopyPlain | CopyLinks, 0o22, 3, 4, []uint32{5}, 6, 7},
		&SnapshotStep{1},
		&SnapshotEnd{true, []Opened{{1, 2}}},
		&Keep{1, 2},
		&UpgradeSnaps{}, &ShowOldSnaps{"a"}, &MergeStep{Most: 1, Plan: 2, Open: []Opened{{3, 4}}},
		&CheckedSnapshot{Snapshot{Source: 2, Parent: 1, Name: ".", Groups: []uint32{3}}, 1 << 27},
		&CloneNames{CheckedSnapshot{Snapshot{Source: 2, Groups: []uint32{3}}, 1}, []string{"a", "b"}},
		&SharedCommit{Commit{Files: []CommitFile{{Ino: 2, Size: 9, Mtime: 3, Ended: []LeaseEnd{{Chunk: 1, Version: 1}}}}}},
		&SparseLease{Lease{Ino: 2, First: 1, Count: 2}}, &SparseSetAttr{SetAttr{Ino: 2, Valid: inode.SetSize, Size: 9}},
		&DropCopied{Remove{1, "name", true, []uint64{1}, 2}},
		&ReserveParts{3}, &DropParts{[]chunk.ID{1, 2}}, &SetStripe{1, 2, NewStripe{2, 3, []chunk.ID{4, 5, 6}}},
		&SealStripe{1, 2, 3, NewStripe{2, 4, []chunk.ID{5, 6, 7}}}, &ReplaceParts{[]chunk.ID{1}, []chunk.ID{2}},
		&Unstripe{1, 2, 3}, &Hide{1, 2, 3, 4, 5}, &DropOverlay{1, 2},
		&Whiteout{ReplaceBy{Rename{Parent: 1, Name: "a", NewParent: 2, NewName: "b"}, Remover{Known: true, Uid: 3}}, 4},
	}
}

// TestEntryCodec: every op survives the changelog, no code is used twice, and a
// shortened entry is an error.
func TestEntryCodec(t *testing.T) {
	seen := map[OpCode]bool{}
	var batch []byte
	for _, op := range someOps() {
		if seen[op.Code()] {
			t.Fatalf("code %d is used twice", op.Code())
		}
		seen[op.Code()] = true
		e := &Entry{Time: -5, Session: 6, Seq: 7, Done: 8, Op: op}
		b := AppendEntry(nil, e)
		batch = append(batch, b...)
		got, rest, err := DecodeEntry(b)
		if err != nil || len(rest) != 0 || got.String() != e.String() {
			t.Fatalf("%s became %s (%v)", e.String(), got.String(), err)
		}
		if again := AppendEntry(nil, &got); !bytes.Equal(b, again) {
			t.Fatalf("%s is encoded differently again", e.String())
		}
		for n := range b {
			if _, _, err := DecodeEntry(b[:n]); err == nil {
				t.Fatalf("%s in %d of %d bytes is taken", e.String(), n, len(b))
			}
		}
	}
	for code := range OpCode(1000) {
		if newOp(code) != nil && !seen[code] {
			t.Fatalf("code %d was not tried", code)
		}
	}
	list, err := DecodeBatch(batch)
	if err != nil || len(list) != len(seen) {
		t.Fatalf("%d entries, %v", len(list), err)
	}
	if _, err := DecodeBatch(append(batch, 0xff, 0xff)); err == nil {
		t.Fatal("rubbish behind a batch is taken")
	}
}

// FuzzEntry decodes anything and applies what can be decoded to a small tree:
// nothing may panic, and the tree must stay whole.
func FuzzEntry(f *testing.F) {
	for _, op := range someOps() {
		f.Add(AppendEntry(nil, &Entry{Time: 1, Session: 1, Seq: 2, Done: 1, Op: op}))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		list, err := DecodeBatch(b)
		if err != nil {
			return
		}
		s := New(0)
		must(t, s, 0, &SessionOpen{})
		d := must(t, s, 0, &Make{Parent: inode.Root, Name: "a", What: inode.Dir}).Ino
		must(t, s, 1, &Make{Parent: d, Name: "b", What: inode.File, Lease: true})
		must(t, s, 0, &SetMany{Inos: []inode.Ino{inode.Root, d}, Valid: inode.SetTrash, Trash: 1})
		must(t, s, 0, &Make{Parent: d, Name: "gone", What: inode.File})
		must(t, s, 0, &Discard{Remove{Parent: d, Name: "gone"}})
		coded := must(t, s, 1, &Make{Parent: d, Name: "coded", What: inode.File, Lease: true})
		must(t, s, 0, &ReserveParts{6}) // chunks 3 to 8
		must(t, s, 1, &SealStripe{coded.Ino, 0, coded.Chunks[0].ID, NewStripe{2, 100, []chunk.ID{3, 7, 8}}})
		var again []byte
		for i := range list {
			r := s.Apply(&list[i])
			_ = list[i].Line(&r)
			again = AppendEntry(again, &list[i])
		}
		if !bytes.Equal(b, again) {
			t.Fatal("the entries are encoded differently again")
		}
		checked(t, s)
	})
}

// FuzzLoader gives a Loader blocks that passed their checksums and are wrong all
// the same: it must refuse them or give a state that can be read.
func FuzzLoader(f *testing.F) {
	s := New(0)
	must(f, s, 0, &SessionOpen{})
	d := must(f, s, 0, &Make{Parent: inode.Root, Name: "a", What: inode.Dir}).Ino
	must(f, s, 1, &Make{Parent: d, Name: "b", What: inode.File, Lease: true})
	must(f, s, 1, &Make{Parent: d, Name: "c", What: inode.File, Hold: true})
	must(f, s, 1, &Remove{Parent: d, Name: "c", Hold: []uint64{1}})
	must(f, s, 0, &SetMany{Inos: []inode.Ino{d}, Valid: inode.SetTrash, Trash: 1})
	must(f, s, 0, &Make{Parent: d, Name: "gone", What: inode.File})
	must(f, s, 0, &Discard{Remove{Parent: d, Name: "gone"}})
	must(f, s, 0, &ReserveParts{4}) // chunks 2 to 5
	must(f, s, 1, &SealStripe{at(s, "/a/b"), 0, 1, NewStripe{2, 100, []chunk.ID{2, 3, 4}}})
	must(f, s, 1, &Hide{at(s, "/a/b"), 0, 1, 0, 1})
	list := saved(f, s)
	for i := range list {
		f.Add(uint8(i), uint16(3), byte(0xff))
	}
	f.Fuzz(func(t *testing.T, block uint8, at uint16, flip byte) {
		l := NewLoader()
		for i, b := range list {
			bytes := append([]byte(nil), b.bytes...)
			if i == int(block)%len(list) && len(bytes) > 0 {
				bytes[int(at)%len(bytes)] ^= flip
			}
			if err := l.Block(b.section, bytes); err != nil {
				return
			}
		}
		got, err := l.Done(inTurn)
		if err != nil {
			return
		}
		got.Inodes(func(a inode.Attr) bool {
			got.Xattrs(a.Ino)
			got.Target(a.Ino)
			got.FileChunks(a.Ino, 0, 1<<31, func(ChunkSlot) bool { return true })
			got.ReadDir(a.Ino, 0, 0, func(name string, _ uint64, _ inode.Ino) bool { return true })
			return true
		})
		got.Chunks(func(k ChunkInfo) bool { StripesOf(got).Of(k.ID); return true })
	})
}
