package reconcile

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// leased is a chunk of file 7 that has two copies, both in the set of the dead writer.
func leased(id chunk.ID, index uint32) *Facts {
	info := state.ChunkInfo{ChunkSlot: state.ChunkSlot{ID: id, Index: index, Version: 5, Min: 4, Lease: 3}, Ino: 7, Goal: 2}
	return &Facts{Chunk: info, Size: 10, Mtime: 100, Up: []chunk.Server{1, 2}, Set: []chunk.Server{1, 2}, Witnesses: []chunk.Server{1, 2}}
}

// noted is a copy at version 5 with a note.
func noted(server chunk.Server, size uint64) Answer[wire.NoteReply] {
	return Answer[wire.NoteReply]{server, nil, wire.NoteReply{Version: 5, Noted: 5, Note: wire.Note{Size: size, Mtime: 50}}}
}

func wants(t *testing.T, got Step, want Action) {
	t.Helper()
	if got.Action != want {
		t.Fatalf("next is %+v, want action %d", got, want)
	}
}

func TestWayOfALostChunk(t *testing.T) {
	table, f := New(), leased(1, 0)
	r := table.Add(1, 7, 0)
	var ended, known int
	r.Then(func() { ended++ })
	r.WhenNoted(func() { known++ })
	if due := table.Due(0); len(due) != 1 || !table.Sizeless(7, 9, 10) || table.Sizeless(7, 10, 10) {
		t.Fatalf("due %v, sizeless %v", due, table.Sizeless(7, 9, 10))
	}
	wants(t, r.Begin(f), Settle)
	if len(table.Due(0)) != 0 {
		t.Fatal("it is begun twice")
	}
	wants(t, r.Settled(f), ReadNotes)
	r.Notes = []Answer[wire.NoteReply]{noted(1, 20), noted(2, 30)}
	table.Cutting(7)
	wants(t, r.Noted(f), AwaitCut) // the chunk may be cut off meanwhile
	step := r.Noted(f)
	wants(t, step, LogNote)
	if n := r.Note(step.Note, &inode.Attr{Size: 10, Mtime: 100}); n != (wire.Note{Size: 30, Mtime: 100}) {
		t.Fatalf("%+v is logged", n)
	}
	if ended != 0 || !r.Busy() || known != 0 {
		t.Fatalf("while the note is logged: %+v, ended %d, known %d", r, ended, known)
	}
	f.Size = 30
	wants(t, r.NoteLogged(f), Compare)
	if known != 1 || len(table.Unread(7)) != 0 || !r.Busy() {
		t.Fatalf("with the note logged: %+v, known %d", r, known)
	}
	r.Digests = []digest{{1, nil, wire.DigestReply{Version: 5, Writes: 1}}, {2, nil, wire.DigestReply{Version: 5, Writes: 2, Length: 1}}}
	for next := chunk.Version(6); next < 8; next++ { // the first time it is in vain
		if step = r.Compared(f); step.Action != Equalize || !slices.Equal(step.Servers, []chunk.Server{2}) || step.Next != next {
			t.Fatalf("next is %+v", step)
		}
		r.PutOff(0)
		wants(t, r.Begin(f), Compare) // the writer has said all
	}
	r.Then(func() { ended++ })
	if r.End(); ended != 2 || table.Len() != 0 {
		t.Fatalf("ended %d, %d are left", ended, table.Len())
	}
}

// TestNotesThatSuffice: silence of a copy that an fsync may have relied on is waited for.
func TestNotesThatSuffice(t *testing.T) {
	answer := func(server chunk.Server, version chunk.Version, err error) Answer[wire.NoteReply] {
		return Answer[wire.NoteReply]{server, err, wire.NoteReply{Version: version}}
	}
	for _, c := range []struct {
		name   string
		change func(*Facts)
		notes  []Answer[wire.NoteReply]
		enough bool
	}{
		{"one was written under the lease", nil, []Answer[wire.NoteReply]{answer(1, 5, nil), answer(2, 0, status.Timeout)}, true},
		{"there is no note, and the file is older than 1970", func(f *Facts) { f.Mtime = -1 }, []Answer[wire.NoteReply]{answer(1, 5, nil)}, true},
		{"a member was not written", nil, []Answer[wire.NoteReply]{answer(1, 0, status.NoChunk), answer(2, 0, status.Timeout)}, true},
		{"a member knows no notes", nil, []Answer[wire.NoteReply]{answer(1, 0, status.Unsupported), answer(2, 0, status.Timeout)}, true},
		{"no member says anything", nil, []Answer[wire.NoteReply]{answer(1, 0, status.Timeout), answer(2, 0, status.Closed)}, false},
		{"the set is not known, and one says nothing", func(f *Facts) { f.Set = nil }, []Answer[wire.NoteReply]{answer(1, 4, nil), answer(2, 0, status.Closed)}, true},
		{"the same, after a copy was dropped", func(f *Facts) { f.Set, f.Chunk.Min = nil, 5 }, []Answer[wire.NoteReply]{answer(1, 4, nil), answer(2, 0, status.Closed)}, false},
		{"the set is not known, and two are away", func(f *Facts) { f.Set, f.Away = nil, 2 }, []Answer[wire.NoteReply]{answer(1, 4, nil)}, false},
		{"the same, for long", func(f *Facts) { f.Set, f.Away, f.Now = nil, 2, 1e18 }, []Answer[wire.NoteReply]{answer(1, 4, nil)}, false},
		{"the set is not known, one is away and one has lost writes", func(f *Facts) { f.Set, f.Away = nil, 1 }, []Answer[wire.NoteReply]{answer(1, 0, nil)}, false},
		{"a member may have lost its copy", func(f *Facts) { f.Witnesses = nil }, []Answer[wire.NoteReply]{answer(1, 0, status.NoChunk), answer(2, 0, status.Timeout)}, false},
	} {
		f := leased(1, 0)
		if c.change != nil {
			c.change(f)
		}
		if f.Set == nil {
			f.Witnesses = nil
		}
		r := New().Add(1, 7, 0)
		r.Heard(f)
		r.Notes = c.notes
		want := Compare
		if !c.enough {
			want = Rest
		}
		if got := r.Noted(f); got.Action != want || r.Busy() != c.enough {
			t.Errorf("%s: next is %+v, want action %d", c.name, got, want)
		}
	}
}

// TestEndOfTheFileFirst: what lies behind the end goes with the lease, so the notes of all chunks are read before.
func TestEndOfTheFileFirst(t *testing.T) {
	table := New()
	first, second := table.Add(1, 7, 0), table.Add(2, 7, 0)
	f := leased(1, 0)
	first.Begin(f)
	first.Settled(f)
	first.Notes = []Answer[wire.NoteReply]{noted(1, 0)}
	wants(t, first.Noted(f), AwaitNotes)
	second.NotesKnown()
	wants(t, first.Begin(f), Compare)
}

// TestFreedInHaste: a chunk without a copy is only given up when nobody can have had one since the copies were asked.
func TestFreedInHaste(t *testing.T) {
	f := leased(1, 0)
	f.Chunk.Fresh, f.Set, f.Up = true, nil, nil
	for _, missing := range []bool{false, true} {
		r := New().Add(1, 0, 0)
		f.Missing = missing
		wants(t, r.Begin(f), Settle)
		wants(t, r.Settled(f), HearNews)
		wants(t, r.Heard(f), Compare)
		f.Missing = false
		want := EndLease
		if missing {
			want = Rest
		}
		wants(t, r.Compared(f), want)
	}
}

func TestRaise(t *testing.T) {
	answer := func(server chunk.Server, err error) Answer[wire.Empty] {
		return Answer[wire.Empty]{Server: server, Err: err}
	}
	both, none := []chunk.Server{1, 2}, []chunk.Server(nil)
	for _, c := range []struct {
		name    string
		set     []chunk.Server
		fresh   bool
		missing bool
		answers []Answer[wire.Empty]
		outcome Outcome
		servers []chunk.Server
		err     status.Code
	}{
		{"one is raised", both, false, true, []Answer[wire.Empty]{answer(2, nil)}, Raised, []chunk.Server{2}, 0},
		{"the disks have failed", both, false, false, []Answer[wire.Empty]{answer(1, status.DiskFailed), answer(2, status.DiskFailed)}, 0, none, status.IO},
		{"one may have it", both, true, false, []Answer[wire.Empty]{answer(1, status.Timeout), answer(2, status.NoChunk)}, 0, none, status.NoServers},
		{"never written", both, true, false, []Answer[wire.Empty]{answer(2, status.NoChunk)}, Anew, []chunk.Server{2}, 0},
		{"written before, and gone", both, false, false, []Answer[wire.Empty]{answer(2, status.NoChunk)}, 0, none, status.IO},
		{"the set is not known: those with the last writes first", nil, false, false, []Answer[wire.Empty]{answer(1, status.StaleVersion)}, Again, none, 0},
		{"the same, and they may be on a server that is away", nil, false, true, []Answer[wire.Empty]{answer(1, status.StaleVersion)}, 0, none, status.NoServers},
		{"one may be raised without a word", both, false, false, []Answer[wire.Empty]{answer(1, status.Timeout), answer(2, nil)}, Again, none, 0},
		{"one is above the changelog", both, false, false, []Answer[wire.Empty]{answer(1, status.StaleVersion), answer(2, nil)}, Again, none, 0},
	} {
		info := &leased(1, 0).Chunk
		info.Fresh = c.fresh
		r := NewRaise(info, c.set, both, []chunk.Server{1}, 2)
		if !slices.Equal(r.Ask, []chunk.Server{2}) {
			t.Errorf("%s: %v are asked, server 1 has failed", c.name, r.Ask)
		}
		outcome, servers, err := r.Judge(info, c.missing, c.answers)
		if outcome != c.outcome || !slices.Equal(servers, c.servers) || status.CodeOf(err) != c.err {
			t.Errorf("%s: %v %v %v, want %v %v %v", c.name, outcome, servers, err, c.outcome, c.servers, c.err)
		}
		for last := r.Next; c.set == nil && outcome == Again; last = r.Next {
			if outcome, _, err = r.Judge(info, true, c.answers); outcome == Again && r.Next != last+1 || outcome != Again && status.CodeOf(err) != status.IO {
				t.Errorf("%s: nobody has any copy: %v", c.name, err)
			}
		}
	}
	if r := NewRaise(&leased(1, 0).Chunk, both, nil, both, 2); len(r.Ask) != 2 {
		t.Errorf("all have failed the writer, and the master asks %v", r.Ask)
	}
}

// TestVersionsOfTheirOwn: copies that were raised in vain do not have the version of those that count in the end.
func TestVersionsOfTheirOwn(t *testing.T) {
	three := []chunk.Server{1, 2, 3}
	r := NewRaise(&leased(1, 0).Chunk, three, nil, nil, 9)
	first := r.Next
	_, _, _ = r.Judge(&leased(1, 0).Chunk, false, []Answer[wire.Empty]{{Server: 1}, {Server: 2, Err: status.Timeout}, {Server: 3}})
	if r.Next == first || !slices.Equal(r.Ask, []chunk.Server{1, 3}) {
		t.Errorf("%v get version %d, which a copy may have that has not answered", r.Ask, r.Next)
	}
	given := map[chunk.Version]bool{first: true}
	for epoch := uint64(9); epoch < 20; epoch++ {
		raise := NewRaise(&leased(1, 0).Chunk, nil, three, nil, epoch)
		next := raise.Next
		if given[next] {
			t.Errorf("the master of epoch %d gives version %d once more", epoch, next)
		}
		f := leased(1, 0)
		f.Set, f.Up, f.Missing, f.Epoch = nil, []chunk.Server{1}, true, epoch
		lost := New().Add(1, 0, 0)
		lost.Heard(f)
		lost.Digests = []digest{{1, nil, wire.DigestReply{Version: 5}}}
		if step := lost.Compared(f); step.Next != next {
			t.Errorf("the master of epoch %d gives version %d, or %d", epoch, next, step.Next)
		}
		given[next] = true
	}
}

// TestBlindRaise: while the copies of a chunk were looked up a chunkserver had not yet told what it has. It has now, but was
// not asked: nobody can say that no copy is left, or that none was ever written.
func TestBlindRaise(t *testing.T) {
	info := leased(1, 0).Chunk
	info.Fresh = true
	for _, blind := range []bool{false, true} {
		r := NewRaise(&info, nil, nil, nil, 2)
		r.Blind = blind
		_, _, err := r.Judge(&info, false, nil)
		if blind != (status.CodeOf(err) == status.NoServers) {
			t.Errorf("blind %v: %v", blind, err)
		}
	}
}

// The copies of a named class may have been fewer when the writer synced.
func TestOneNoteOfANamedClassCounts(t *testing.T) {
	c := state.ChunkInfo{ChunkSlot: state.ChunkSlot{Version: 2, Min: 1}, Goal: 2}
	ofGoal := leastNoted(&c)
	if c.Rule = class.Plain(2); ofGoal != 2 || leastNoted(&c) != 1 {
		t.Errorf("%d copies have the note under a goal, and %d under a class", ofGoal, leastNoted(&c))
	}
}

// TestOutdatedCopies: one at version 0 does not testify that nothing was synced.
func TestOutdatedCopies(t *testing.T) {
	const absent, away = ^chunk.Version(0), ^chunk.Version(1)
	for name, c := range map[string]struct {
		versions [2]chunk.Version // of the lease: 5
		unknown  bool             // the set
		want     Action
	}{
		"the other was written":           {versions: [2]chunk.Version{0, 5}, want: Equalize},
		"the other was not reached":       {versions: [2]chunk.Version{0, 4}, want: Equalize},
		"and the set is not known":        {versions: [2]chunk.Version{0, 4}, unknown: true, want: Equalize},
		"the other has never had a copy":  {versions: [2]chunk.Version{0, absent}, want: EndLease},
		"the other is away":               {versions: [2]chunk.Version{0, away}, want: Rest},
		"the other is away, after a vote": {versions: [2]chunk.Version{0, away}, unknown: true, want: Rest},
		"both are outdated":               {want: Abandon},
		"both are outdated, after a vote": {unknown: true, want: Abandon},
	} {
		f, r := leased(1, 1), New().Add(1, 7, 0) // behind the end of the file
		if f.Chunk.Fresh = c.versions[1] != 4; c.unknown {
			f.Set, f.Witnesses = nil, nil
		}
		for i, v := range c.versions {
			var err error
			if v == absent {
				v, err = 0, status.NoChunk
			} else if v == away {
				v, err = 0, status.Timeout
			}
			r.Notes = append(r.Notes, Answer[wire.NoteReply]{f.Up[i], err, wire.NoteReply{Version: v}})
			r.Digests = append(r.Digests, digest{f.Up[i], err, wire.DigestReply{Version: v}})
		}
		r.Heard(f)
		step := r.Noted(f)
		if step.Action == LogNote {
			f.Size = step.Note.Size
			step = r.NoteLogged(f)
		}
		if step.Action == Compare {
			step = r.Compared(f)
		}
		if grown := f.Size > chunk.Size; step.Action != c.want || grown != (c.want == Abandon) {
			t.Errorf("%s: %+v, with a size of %d", name, step, f.Size)
		}
	}
}

// TestRaiseOfDurableWrites: a copy that is behind has lost them, and does not get the new version.
func TestRaiseOfDurableWrites(t *testing.T) {
	f := leased(1, 0)
	for _, set := range [][]chunk.Server{f.Set, nil} {
		r := NewRaise(&f.Chunk, set, f.Up, nil, 1)
		r.Durable = true
		answers := []Answer[wire.Empty]{{Server: 1, Err: status.StaleVersion}}
		for outcome, err := Again, error(nil); outcome == Again && err == nil; outcome, _, err = r.Judge(&f.Chunk, false, answers) {
			if behind, _ := r.Behind(answers); len(behind) > 0 {
				t.Fatalf("set %v: the copies on %v are raised", set, behind)
			}
		}
	}
}

// TestRaiseOfAFailedCopy: it is waited for if the other one is outdated.
func TestRaiseOfAFailedCopy(t *testing.T) {
	f := leased(1, 0)
	r := NewRaise(&f.Chunk, f.Set, nil, []chunk.Server{2}, 1)
	answers := map[chunk.Server]error{1: status.StaleVersion, 2: status.Closed}
	var err error
	for outcome := Again; outcome == Again && err == nil; {
		outcome, _, err = r.Judge(&f.Chunk, true, []Answer[wire.Empty]{{Server: r.Ask[0], Err: answers[r.Ask[0]]}})
	}
	if status.CodeOf(err) != status.NoServers {
		t.Errorf("the writer is told: %v", err)
	}
}

// TestRaiseWhileACopyIsAway: a new leader has heard only of an outdated one.
func TestRaiseWhileACopyIsAway(t *testing.T) {
	f := leased(1, 0)
	r := NewRaise(&f.Chunk, nil, f.Up[:1], nil, 1)
	r.Blind, r.Unused = true, true
	var err error
	for outcome := Again; outcome == Again && err == nil; {
		outcome, _, err = r.Judge(&f.Chunk, false, []Answer[wire.Empty]{{Server: 1, Err: status.StaleVersion}})
	}
	if status.CodeOf(err) != status.NoServers {
		t.Errorf("the writer is told: %v", err)
	}
}

// TestOutdatedCopyWithData: the chunk is missing, and no hole, though another member has no copy.
func TestOutdatedCopyWithData(t *testing.T) {
	f, r := leased(1, 0), New().Add(1, 7, 0)
	f.Chunk.Fresh = true
	r.Heard(f)
	r.Digests = []digest{{1, nil, wire.DigestReply{Length: 5}}, {2, status.NoChunk, wire.DigestReply{}}}
	wants(t, r.Compared(f), Abandon)
}

// TestLostWritesOfAMovedDisk: chunkserver 3 has the disk of a member, with an empty copy.
func TestLostWritesOfAMovedDisk(t *testing.T) {
	version := func(n *wire.NoteReply) chunk.Version { return n.Version }
	for _, c := range []struct {
		without []chunk.Server // members
		want    int
	}{{nil, 1}, {[]chunk.Server{1}, 1}, {[]chunk.Server{1, 2}, 0}} {
		answers := []Answer[wire.NoteReply]{{Server: 3}}
		for _, id := range c.without {
			answers = append(answers, Answer[wire.NoteReply]{Server: id, Err: status.NoChunk})
		}
		if got := lostWrites(leased(1, 0), answers, version); got != c.want {
			t.Errorf("%v have no copy: %d have lost writes, want %d", c.without, got, c.want)
		}
	}
}

// TestDamagedNoteOfTheLastCopy: the recovery goes on, and the chunk does not vanish behind the end of its file.
func TestDamagedNoteOfTheLastCopy(t *testing.T) {
	f := leased(1, 1)
	f.Up, f.Set, f.Witnesses = []chunk.Server{1}, []chunk.Server{1}, []chunk.Server{1}
	r := New().Add(1, 7, 0)
	r.Heard(f)
	r.Notes = []Answer[wire.NoteReply]{{Server: 1, Err: status.Corrupt}}
	if step := r.Noted(f); step.Action != LogNote || step.Note.Size != chunk.Size+1 {
		t.Errorf("next is %+v", step)
	}
}
