package grants

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/caps"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// newShared makes a fixture whose file is shared by some sessions.
func newShared(t *testing.T, ids ...uint64) *fixture {
	t.Helper()
	f := newFixture(t)
	for _, id := range ids {
		f.m.GrantShared(id, f.file)
	}
	return f
}

// lockChunk asks for a chunk. The result is true once that is granted.
func (f *fixture) lockChunk(id uint64, index uint32) *bool {
	got := new(bool)
	f.m.LockChunk(id, f.file, index, plainWaiter{got})
	return got
}

// plainWaiter takes no lease with its chunk.
type plainWaiter struct{ got *bool }

func (w plainWaiter) Answer(granted bool) { *w.got = granted }
func (plainWaiter) Offer(p Pass)          { p.Abort() }

func TestOwnersShareAWaitersPatience(t *testing.T) {
	f := newShared(t, a, b, c, d)
	for id := d + 1; id < a+11; id++ {
		f.m.Join(id, &mount{})
		f.m.GrantShared(id, f.file)
	}
	var owns []*bool
	for _, id := range []uint64{a, b, c, d} {
		owns = append(owns, f.lockChunk(id, 0))
	}
	var patience []int64
	for next := 1; next < len(owns); next++ {
		if *owns[next] || !*owns[next-1] {
			t.Fatalf("the chunk is not with writer %d", next-1)
		}
		f.m.Send(func(id uint64, list []*caps.Revocation) bool {
			patience = append(patience, list[0].Chunk.Patience)
			f.Later(func() { f.m.Answered(id, list, nil) })
			return true
		})
		f.Run()
	}
	if want := slices.Repeat([]int64{chunkPatience / 10}, 3); !slices.Equal(patience, want) {
		t.Errorf("the owners may keep the chunk for %v, want %v", patience, want)
	}
}

func TestChunkLocksAreBounded(t *testing.T) {
	f := newShared(t, a, b)
	for index := range uint32(maxChunkLocks) {
		if !*f.lockChunk(a, index) {
			t.Fatalf("chunk %d is refused", index)
		}
	}
	if *f.lockChunk(a, maxChunkLocks) || f.answer() != 1 {
		t.Fatal("a session owns more than the limit, or keeps what it has")
	}
	if n := len(f.m.shared[f.file].at); n != 0 || !f.m.Shares(b, f.file) {
		t.Errorf("%d locks are left, or the other writer was disturbed", n)
	}
	if f.m.GrantShared(a, f.file); !*f.lockChunk(a, maxChunkLocks) {
		t.Error("the session cannot go on")
	}
	f.m.Forget(f.file)
	if f.Run(); len(f.m.shared)+len(f.m.sessions[a].chunks)+f.m.sessions[a].owned != 0 {
		t.Error("locks outlive their file")
	}
}

// A former leader may have granted the chunks of an expired session to another one, and died before the loss was logged.
func TestInheritedWIsNotShared(t *testing.T) {
	f := newFixture(t)
	f.Apply(&state.Lease{Ino: f.file, Count: 1})
	if f.m.Inherit(a, true); f.m.Held(f.file, a)&inode.W == 0 {
		t.Fatal("nothing is inherited")
	}
	if kept := f.m.Confirm(a, Claims{Held: []wire.Held{{Ino: f.file, Rights: inode.SharedW}}}); kept[0].Rights != 0 {
		t.Errorf("the session keeps %v", kept[0].Rights)
	}
}

func TestSeizedSharerLearnsOfChanges(t *testing.T) {
	f := newShared(t, a, b)
	f.lockChunk(a, 0)
	f.mounts[a].gone = true
	if !*f.lockChunk(b, 0) {
		t.Fatal("a silent mount keeps its chunk")
	}
	attr, _ := f.State().Attr(f.file)
	if !f.m.Unchanged(a, &attr) || f.m.Unchanged(b, &attr) {
		t.Error("the master does not know who has left the file so")
	}
	if attr.Mtime++; f.m.Unchanged(a, &attr) {
		t.Error("a write does not count")
	}
}

// The summary of b is from the time when it shared the file. Since then a has had it alone, and has noted its size with the
// chunkservers only.
func TestNotesOfAWriterBesideAPresumedSharer(t *testing.T) {
	for name, end := range map[string]func(*Manager, inode.Ino){
		"it returns without": func(m *Manager, _ inode.Ino) { m.Confirm(a, Claims{}) },
		"its session ends":   func(m *Manager, _ inode.Ino) { m.Leave(a) },
		"it is seized":       func(m *Manager, ino inode.Ino) { m.Seize(a, ino, 0) },
	} {
		f := newFixture(t)
		f.Apply(&state.Lease{Ino: f.file, Count: 1})
		f.m.Inherit(a, true)
		f.mounts[a].unseen = true
		f.m.sessions[b].summary.add(state.Listed{Ino: f.file, Rights: inode.SharedW})
		if f.m.Presume([]uint64{a, b}); !f.m.Shares(b, f.file) {
			t.Fatal("the share is not presumed")
		}
		if end(f.m, f.file); f.notesIgnored || len(f.recovering) != 1 {
			t.Errorf("%s: the notes are ignored: %t; in recovery: %v", name, f.notesIgnored, f.recovering)
		}
	}
}
