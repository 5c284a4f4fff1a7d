package journal

import (
	"errors"
	"testing"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/test/sim/disk"
	"go.etcd.io/raft/v3/raftpb"
)

// give sends one entry from the leader of term, whose number is that of its term.
func give(t *testing.T, l *Manual, term uint64, prev position, commit uint64, data string) {
	t.Helper()
	m := &raftpb.Message{
		Type: raftpb.MsgApp.Enum(), From: &term, To: &l.cfg.ID, Term: &term, Index: &prev.Index, LogTerm: &prev.Term,
		Commit: &commit, Entries: []*raftpb.Entry{{Term: &term, Index: new(prev.Index + 1), Data: []byte(data)}},
	}
	if err := errors.Join(l.Step(m), l.Turn()); err != nil {
		t.Fatal(err)
	}
}

func mustWrite(t *testing.T, l *Manual) {
	t.Helper()
	if err := errors.Join(l.Turn(), l.Write(), l.Turn()); err != nil {
		t.Fatal(err)
	}
}

// The process dies between two writes. No start may deliver an entry that was being replaced.
func TestCommitCoversNoReplacedEntry(t *testing.T) {
	for _, newFile := range []bool{false, true} {
		d := disk.New(1)
		l, _ := voterOnDisk(t, d, SyncFsync)
		var at position
		for ; newFile && l.w.off+page < l.w.size; at = (position{at.Index + 1, 2}) {
			give(t, l, 2, at, at.Index, "good")
			mustWrite(t, l)
		}
		if give(t, l, 2, at, at.Index, "stale"); newFile {
			mustWrite(t, l)
		}
		give(t, l, 3, at, at.Index+1, "good")
		var crashes []*disk.Disk
		d.Fate = func(engine.Kind) disk.Fate { crashes = append(crashes, d.Copy()); return disk.Done }
		mustWrite(t, l)
		for i, d := range crashes {
			l, _ := voterOnDisk(t, d, SyncFsync)
			for _, c := range l.out {
				if string(c.Data) == "stale" {
					t.Errorf("new file %t, killed after %d writes: entry %d of term %d is delivered", newFile, i, c.Index, c.Term)
				}
			}
		}
	}
}

// A voter dies when it has fetched an image, and before it has written the mark.
func TestImageReplacesUncommitted(t *testing.T) {
	l, _ := voterOnDisk(t, disk.New(1), SyncFsync)
	for at := (position{}); at.Index < 5; at = (position{at.Index + 1, 2}) {
		give(t, l, 2, at, min(at.Index, 2), "entry")
		mustWrite(t, l)
	}
	l.Kill()
	cfg := l.cfg
	cfg.Applied, cfg.AppliedTerm = 2, 3
	if _, err := OpenManual(cfg); err == nil {
		t.Fatal("an image has replaced a committed entry")
	}
	cfg.Applied = 3
	for range 2 {
		l, err := OpenManual(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if s := l.Status(); s.Last != 3 || s.LastTerm != 3 {
			t.Fatalf("the log ends with entry %d of term %d", s.Last, s.LastTerm)
		}
		l.Kill()
	}
}

// In quorum mode a power cut leaves no membership without its entry.
func TestMembersFollowTheirEntry(t *testing.T) {
	for seed := range uint64(20) {
		d := disk.New(seed)
		l, _ := voterOnDisk(t, d, SyncQuorum)
		answer := func(kind raftpb.MessageType) {
			mustWrite(t, l)
			mustWrite(t, l)
			_ = l.Step(&raftpb.Message{Type: &kind, From: new(uint64(2)), To: &l.cfg.ID, Term: new(uint64(1)), Index: new(l.st.lastIndex())})
			mustWrite(t, l)
			_, _ = l.Take()
		}
		l.Campaign()
		answer(raftpb.MsgPreVoteResp)
		answer(raftpb.MsgVoteResp)
		answer(raftpb.MsgAppResp)
		l.Change(Member{ID: 3}, true, nil)
		if answer(raftpb.MsgAppResp); len(l.Members().List) != 2 {
			t.Fatal("voter 3 is not removed")
		}
		l, _ = voterOnDisk(t, d.PowerCut(seed, func(int) int { return 0 }), SyncQuorum)
		if m := l.Members(); m.Index > l.Status().Last {
			t.Fatalf("the voters are as of entry %d, and the log ends with %d", m.Index, l.Status().Last)
		}
	}
}
