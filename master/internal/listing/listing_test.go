package listing

import (
	"fmt"
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/locks"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// apply changes the tree as session 1.
func apply(t *testing.T, st *state.State, op state.Op) state.Result {
	t.Helper()
	r := st.Apply(&state.Entry{Time: 1, Session: 1, Op: op})
	if r.Code != status.OK {
		t.Fatalf("%s: %v", op, r.Code)
	}
	return r
}

// newTree returns a tree with the files /f0, /f1 and so on.
func newTree(t *testing.T, files int) (*state.State, []inode.Ino) {
	st := state.New(0)
	apply(t, st, &state.SessionOpen{})
	var inos []inode.Ino
	for i := range files {
		inos = append(inos, apply(t, st, &state.Make{Parent: inode.Root, Name: fmt.Sprint("f", i), What: inode.File}).Ino)
	}
	return st, inos
}

func finish[Reply any](job Job[Reply]) (reply *Reply, steps int) {
	for reply == nil {
		reply = job()
		steps++
	}
	return reply, steps
}

func TestOpenFiles(t *testing.T) {
	st, inos := newTree(t, 2)
	written := apply(t, st, &state.Make{Parent: inode.Root, Name: "w", What: inode.File, Lease: true}).Ino
	apply(t, st, &state.Remove{Parent: inode.Root, Name: "f1", Hold: []uint64{1}})
	sessions := []Session{{1, slices.Values([]inode.Ino{written})}, {2, slices.Values(inos[:1])}}
	all := []wire.OpenFile{
		{Session: "2", Ino: uint64(inos[0]), Paths: []string{"/f0"}},
		{Session: "1", Ino: uint64(inos[1]), Removed: true},
		{Session: "1", Ino: uint64(written), Paths: []string{"/w"}, Writes: true},
	}
	for only, want := range [][]wire.OpenFile{all, all[1:], all[:1]} {
		if got, _ := finish(OpenFiles(st, sessions, uint64(only), 0)); fmt.Sprint(got.Files) != fmt.Sprint(want) {
			t.Errorf("of session %d: %+v, want %+v", only, got.Files, want)
		}
	}
}

// TestLongLists: a list of more than a page takes many steps, and its pages have every entry once.
func TestLongLists(t *testing.T) {
	st, inos := newTree(t, pageSize+10)
	table := locks.New()
	for _, ino := range inos {
		lock := locks.Lock{Owner: locks.Owner{Session: 1}, Type: locks.Write, End: 9}
		if code, _ := table.Set(locks.Request{Ino: ino, Lock: lock}); code != status.OK {
			t.Fatal(code)
		}
	}
	sessions := []Session{{1, slices.Values(inos)}}
	open, steps := finish(OpenFiles(st, sessions, 0, 0))
	moreOpen, _ := finish(OpenFiles(st, sessions, 0, inode.Ino(open.Next)))
	if len(open.Files) != pageSize || steps < pageSize/pathsPerStep || len(moreOpen.Files) != 10 || moreOpen.Next != 0 {
		t.Errorf("open files: %d in %d steps, then %d", len(open.Files), steps, len(moreOpen.Files))
	}
	held, steps := finish(Locks(st, table, 0))
	moreHeld, _ := finish(Locks(st, table, inode.Ino(held.Next)))
	if len(held.Locks) != pageSize || steps < pageSize/pathsPerStep || len(moreHeld.Locks) != 10 || moreHeld.Next != 0 {
		t.Errorf("locks: %d in %d steps, then %d", len(held.Locks), steps, len(moreHeld.Locks))
	}
	want := wire.LockInfo{Session: "1", Ino: uint64(inos[0]), Path: "/f0", Kind: "posix", Type: "exclusive", End: 9}
	if held.Locks[0] != want {
		t.Errorf("%+v, want %+v", held.Locks[0], want)
	}
}

// store gives a file a chunk.
func store(t *testing.T, st *state.State, ino inode.Ino) chunk.ID {
	k := apply(t, st, &state.Lease{Ino: ino, Count: 1}).Chunks[0]
	ended := []state.LeaseEnd{{Chunk: k.ID, Version: k.Version, Written: true}}
	apply(t, st, &state.Commit{Files: []state.CommitFile{{Ino: ino, Size: 1, Ended: ended}}})
	return k.ID
}

// scanOf is a scan that finds some chunks.
func scanOf[T any](ids ...chunk.ID) func(uint64, func(chunk.ID, T) bool) uint64 {
	return func(at uint64, found func(chunk.ID, T) bool) uint64 {
		for ; at < uint64(len(ids)); at++ {
			if !found(ids[at], *new(T)) {
				return at + 1
			}
		}
		return 0
	}
}

// Each file that shares a chunk is listed with its own inode and index, in steps of bounded work.
func TestMissingChunkOfManyFiles(t *testing.T) {
	st, inos := newTree(t, maxSharers+3)
	id, index := store(t, st, inos[0]), map[uint64]uint32{uint64(inos[0]): 0}
	for i, ino := range inos[1:] {
		index[uint64(ino)] = uint32(i % 7)
		apply(t, st, &state.Share{From: inos[0], Count: 1, To: ino, At: uint32(i % 7), Size: 7 * chunk.Size})
	}
	list, steps := finish(Missing(st, scanOf[wire.MissingChunk](id), 0))
	if n := len(list.Chunks); n != maxSharers || list.Chunks[n-1].More != 3 || steps != maxSharers/pathsPerStep {
		t.Fatalf("%d entries in %d steps, the last is %+v", n, steps, list.Chunks[n-1])
	}
	for _, c := range list.Chunks {
		if want, ok := index[c.Ino]; !ok || c.Index != want || !slices.Equal(c.Paths, []string{st.PathOf(inode.Ino(c.Ino))}) {
			t.Fatalf("%+v", c)
		}
		delete(index, c.Ino)
	}
}

// A clone that has been written is another chunk, with the same parts.
func TestPartOnDiskOfSeveralChunks(t *testing.T) {
	st, inos := newTree(t, 3)
	made := state.NewStripe{K: 2, Length: 1}
	for _, k := range apply(t, st, &state.ReserveParts{Count: 3}).Chunks {
		made.Parts = append(made.Parts, k.ID)
	}
	apply(t, st, &state.SetStripe{Chunk: store(t, st, inos[0]), Version: 1, NewStripe: made})
	for _, ino := range inos[1:] {
		apply(t, st, &state.Share{From: inos[0], Count: 1, To: ino, Size: 1})
	}
	clone, _ := st.Shared(inos[2], 0)
	apply(t, st, &state.Unshare{Ino: inos[2], Clone: clone.To})
	list, _ := finish(OnDisk(st, scanOf[wire.DiskChunk](made.Parts[0]), 0))
	var paths []string
	for _, c := range list.Chunks {
		paths = append(paths, c.Paths...)
	}
	if slices.Sort(paths); !slices.Equal(paths, []string{"/f0", "/f1", "/f2"}) {
		t.Fatal(paths)
	}
}

func TestMissing(t *testing.T) {
	st, inos := newTree(t, pageSize+10)
	for i := range 2 * maxPaths {
		apply(t, st, &state.Link{Ino: inos[0], Parent: inode.Root, Name: fmt.Sprint("link", i)})
	}
	var ids []chunk.ID
	for _, ino := range inos {
		ids = append(ids, store(t, st, ino))
	}
	scan := scanOf[wire.MissingChunk](ids...)
	first, steps := finish(Missing(st, scan, 0))
	rest, _ := finish(Missing(st, scan, first.Next))
	if len(first.Chunks) != pageSize || steps != pageSize/pathsPerStep || len(rest.Chunks) != 10 || rest.Next != 0 {
		t.Fatalf("%d in %d steps, then %d", len(first.Chunks), steps, len(rest.Chunks))
	}
	if c := first.Chunks; len(c[0].Paths) != maxPaths || !slices.Equal(c[1].Paths, []string{"/f1"}) {
		t.Errorf("%+v", c[:2])
	}
}

// TestPage: a list in pages has everything once, and never splits what belongs to one inode.
func TestPage(t *testing.T) {
	type entry struct{ ino, n int }
	var all []entry
	for i := range 6 * pageSize {
		all = append(all, entry{(i * 7919) % (4 * pageSize) / 3 * 3, i})
	}
	for range 2500 { // one with more than an answer has
		all = append(all, entry{900, len(all)})
	}
	seen := map[int]bool{}
	last := -1
	for from, parts := uint64(0), 0; from != 0 || parts == 0; parts++ {
		k := &page[entry]{from: inode.Ino(from), ino: func(e *entry) inode.Ino { return inode.Ino(e.ino) }}
		for _, e := range all {
			k.add(e)
		}
		var list []entry
		list, from = k.result()
		if len(list) == 0 || list[0].ino <= last {
			t.Fatalf("part %d has %d entries behind inode %d", parts, len(list), last)
		}
		for _, e := range list {
			if seen[e.n] || e.ino < last {
				t.Fatalf("entry %+v comes twice, or out of order", e)
			}
			seen[e.n], last = true, e.ino
		}
	}
	if len(seen) != len(all) {
		t.Errorf("%d of %d entries were listed", len(seen), len(all))
	}
}
