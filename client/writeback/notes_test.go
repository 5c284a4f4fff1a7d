package writeback

import (
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// syncNoted has a note go with what is dirty, and all replicas keep it.
func syncNoted(t *testing.T, f *File, w *Chunk, is wire.Note) {
	t.Helper()
	if !f.SyncLast(is, 2) || f.Flush() != w {
		t.Fatal("there is nothing that a note could go with")
	}
	s := sendNext(t, w, &conn{}, &conn{})
	for _, e := range s.Extents {
		w.Answered(1, e, s.Round, 1, nil)
		if f.Awaits(false, is) == ForNothing {
			t.Error("one of two replicas is enough")
		}
		w.Answered(1, e, s.Round, 2, nil)
	}
	if w.Next(1).Do != Rest {
		t.Fatal("there is more to do")
	}
	if f.Awaits(false, is) != ForNothing {
		t.Error("a sync waits for the master, although both replicas keep a note")
	}
}

// TestOwnNote: a mount that was cut off finds at the master what it has noted itself. That is no reason to
// give up what it has written since; any other size or time is.
func TestOwnNote(t *testing.T) {
	for _, found := range []wire.Note{{Size: 100, Mtime: 5}, {Size: 100, Mtime: 6}, {Size: 99, Mtime: 5}, {}} {
		f, w := leased(100)
		syncNoted(t, f, w, wire.Note{Size: 100, Mtime: 5})
		f.Write(2, 50, make([]byte, 100), false)
		f.Changed(2, true)
		f.LostW()
		own := found == wire.Note{Size: 100, Mtime: 5}
		if kept := f.RegainedW(found.Size, found.Mtime, true); kept != own {
			t.Errorf("the master has %+v: what was written since is kept: %v", found, kept)
		}
	}
}

// TestOwnNoteUnderLaterTime: the master joins the size of the note with a time that was set since.
func TestOwnNoteUnderLaterTime(t *testing.T) {
	f, w := leased(100)
	syncNoted(t, f, w, wire.Note{Size: 100, Mtime: 5})
	f.Timed(9)
	f.Write(2, 50, make([]byte, 100), false)
	f.Changed(2, true)
	if f.LostW(); !f.RegainedW(100, 9, true) {
		t.Error("what was written since is given up")
	}
}

// TestOutgrown: notes that say more than the file is to become are known, but for those of chunks that go.
func TestOutgrown(t *testing.T) {
	f, w := leased(100)
	syncNoted(t, f, w, wire.Note{Size: 100, Mtime: 5})
	for is, want := range map[wire.Note]bool{
		{Size: 100, Mtime: 5}: false, {Size: 200, Mtime: 6}: false, {Size: 99, Mtime: 6}: true, {Size: 100, Mtime: 4}: true, {Size: 0, Mtime: 6}: false,
	} {
		if f.Outgrown(is) != want {
			t.Errorf("%+v: %v", is, !want)
		}
	}
	f.Claim()
	m := &wire.CommitFile{Size: 100, Mtime: 5}
	f.Compose(2, CommitAll, false, m)
	f.Committed(2, m, nil)
	if f.Outgrown(wire.Note{Size: 1}) {
		t.Error("a note counts although the lease has ended")
	}
}

// TestWhatNotesCannotTell: where the master has to learn more than a note says, a sync waits for it.
func TestWhatNotesCannotTell(t *testing.T) {
	is := wire.Note{Size: 100, Mtime: 5}
	for what, change := range map[string]func(*File){
		"a mode":                 func(f *File) { f.Set(1, wire.SetMode, false, 1) },
		"a time that was set":    func(f *File) { f.Set(1, 0, false, 1) },
		"suid":                   func(f *File) { f.Killed(1) },
		"another chunk":          func(f *File) { f.Write(1, 64<<20, make([]byte, 10), false) },
		"a hole":                 func(f *File) { f.Zero(1, 0, 10, func(uint32) bool { return true }) },
		"what goes down a chain": func(f *File) { f.Write(1, 0, make([]byte, 2*FanOut), false) },
	} {
		f, _ := leased(100)
		change(f)
		if f.SyncLast(is, 2) {
			t.Errorf("a note is to tell of %s", what)
		}
	}
	f, _ := leased(100)
	if f.SyncLast(is, 3) {
		t.Error("two copies are enough where three should be")
	}
}

// TestGoesOnWithW: what was accepted before W was lost is sent again when W is back, also while somebody has
// the file claimed and waits for that.
func TestGoesOnWithW(t *testing.T) {
	f, w := leased(100)
	f.Flush()
	s := sendNext(t, w, &conn{}, &conn{})
	for _, id := range []chunk.Server{1, 2} {
		w.Answered(1, s.Extents[0], s.Round, id, nil)
	}
	w.Next(1)
	f.Claim()
	f.LostW()
	f.Take()
	if !f.RegainedW(0, 0, true) || !w.Working() {
		t.Error("nobody sends what has to be sent again")
	}
}

// TestDatedAsNoted: the time of writing is set back to that of an old note. The master has a newer one, which
// the note does not undo.
func TestDatedAsNoted(t *testing.T) {
	f, w := leased(100)
	old := wire.Note{Size: 100, Mtime: 5}
	syncNoted(t, f, w, old)
	f.Claim()
	m := &wire.CommitFile{Size: 100, Mtime: 9}
	f.Compose(2, CommitNews, false, m)
	f.Committed(2, m, nil)
	f.Told(m, 100, 9, 100)
	f.Unclaim()
	f.Set(3, 0, false, 1)
	if f.Awaits(false, old) != ForCommit {
		t.Error("a sync does not wait until the master has the time that was set")
	}
}

// TestNoteThatComesTooLate: the time of writing is set back while a sync has yet to send what a note is to go with.
func TestNoteThatComesTooLate(t *testing.T) {
	for _, back := range []bool{false, true} {
		f, w := leased(100)
		if !f.SyncLast(wire.Note{Size: 100, Mtime: 5}, 2) {
			t.Fatal("no note goes with the last write")
		}
		if back {
			f.Unnote()
		}
		f.Flush()
		if s := sendNext(t, w, &conn{}, &conn{}); (s.Extents[0].Note == nil) != back {
			t.Errorf("set back: %v, and the note is %v", back, s.Extents[0].Note)
		}
	}
}
