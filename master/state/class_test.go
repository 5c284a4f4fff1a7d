package state

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/status"
)

// tiered has a rule for each state, and archives after 100 seconds.
var tiered = ClassDef{
	Number: 10, Name: "tiered", Rules: [class.States]string{"A", "2B", "3C", "D"}, ArchiveAfter: 100, ArchiveBy: ByMtime,
}

// classScene has a directory /d of a class, and in it a file f of 100 bytes.
func classScene(t *testing.T, def ClassDef) *scene {
	c := newScene(t, true)
	c.do(&SetClass{def})
	c.make("/d/")
	c.do(&SetMany{Inos: []inode.Ino{c.at("/d")}, Valid: inode.SetGoal, Goal: def.Number})
	c.make("/d/f")
	c.write(c.at("/d/f"), 100)
	return c
}

// wantRule checks the rule of the first chunk of a file, also in an image.
func (c *scene) wantRule(ino inode.Ino, want string) {
	c.t.Helper()
	for _, s := range []*State{c.kept, loaded(c.t, saved(c.t, c.kept))} {
		var got ChunkInfo
		s.FileChunks(ino, 0, 1, func(k ChunkSlot) bool { got, _ = s.Chunk(k.ID); return true })
		if rule := class.MustParse(want); got.Rule.String() != rule.String() || int(got.Goal) != rule.Copies() {
			c.t.Fatalf("the chunk wants %d copies under %q, not %q", got.Goal, got.Rule, want)
		}
	}
}

// sweep archives by age after some seconds, as the leader does, and counts the files that change.
func (c *scene) sweep(seconds int64) uint32 {
	c.t.Helper()
	c.now += seconds * 1e9
	due, _ := ClassesOf(c.kept).DueFrom(0, 1000, 1000, c.now)
	return c.do(&Archive{Inos: due}).Count
}

func TestClassStates(t *testing.T) {
	c := classScene(t, tiered)
	f := c.at("/d/f")
	c.wantRule(f, "2B")
	c.make("/d/new")
	c.tryAs(1, &Lease{Ino: c.at("/d/new"), Count: 1})
	c.wantRule(c.at("/d/new"), "A")

	if early, due := c.sweep(99), c.sweep(2); early != 0 || due != 1 {
		t.Fatalf("%d files are archived early, and %d in time: one is being written", early, due)
	}
	c.wantRule(f, "3C")
	c.rm("/d/f")
	c.wantRule(f, "D")
	c.mv("~/d/f", "/d/f")
	c.wantRule(f, "3C")
	c.write(f, 100)
	c.wantRule(f, "2B")
	if a, _ := c.kept.Attr(f); a.Goal != 2 {
		t.Errorf("the goal is %d", a.Goal)
	}
}

func TestStateTrashWaits(t *testing.T) {
	c := classScene(t, tiered)
	f := c.at("/d/f")
	c.link("/d/f", "/other")
	c.rm("/other")
	c.wantRule(f, "2B") // it has another name
	c.do(&DiscardBy{Remove{Parent: c.at("/d"), Name: "f", Hold: []uint64{1}}, c.by})
	c.wantRule(f, "2B") // it is open
	c.tryAs(1, &ReleaseHold{Inos: []inode.Ino{f}})
	c.wantRule(f, "D")

	def := tiered
	def.TrashMin = 51
	c.do(&SetClass{def})
	c.wantRule(f, "2B")
	c.do(&SetAttr{Ino: f, Valid: inode.SetTrash, Trash: 51})
	c.wantRule(f, "D")
}

func TestArchiveByAge(t *testing.T) {
	chmod := func(c *scene) { c.do(&SetAttr{Ino: c.at("/d/f"), Valid: inode.SetMode, Mode: 0o600}) }
	read := func(c *scene) { c.do(&SetAttr{Ino: c.at("/d/f"), Valid: inode.SetAtime, Atime: c.now}) }
	for name, test := range map[string]struct {
		change func(*ClassDef)
		touch  func(*scene)
		want   uint32
	}{
		"chmod is no write": {func(*ClassDef) {}, chmod, 1},
		"by ctime":          {func(d *ClassDef) { d.ArchiveBy = ByCtime }, chmod, 0},
		"by atime":          {func(d *ClassDef) { d.ArchiveBy = ByMtime | ByAtime }, read, 0},
		"long enough":       {func(d *ClassDef) { d.ArchiveMinSize = 100 }, read, 1},
		"too short":         {func(d *ClassDef) { d.ArchiveMinSize = 101 }, read, 0},
		"in the trash":      {func(*ClassDef) {}, func(c *scene) { c.rm("/d/f") }, 0},
	} {
		def := tiered
		test.change(&def)
		c := classScene(t, def)
		c.sweep(60)
		test.touch(c)
		if got := c.sweep(60); got != test.want {
			t.Errorf("%s: %d files are archived, want %d", name, got, test.want)
		}
	}
}

// A file that is written between the leader's look and the entry is not archived.
func TestArchiveChecksTheAgeAgain(t *testing.T) {
	c := classScene(t, tiered)
	c.now += 200e9
	due, _ := ClassesOf(c.kept).DueFrom(0, 1000, 1000, c.now)
	c.write(c.at("/d/f"), 100)
	if n := c.do(&Archive{Inos: due}).Count; len(due) != 1 || n != 0 {
		t.Errorf("of %v, %d were archived", due, n)
	}
}

func TestLeavingTheArchive(t *testing.T) {
	def := tiered
	def.ArchiveBy = ByAtime
	c := classScene(t, def)
	f := c.at("/d/f")
	c.sweep(200)
	c.do(&Archive{Inos: []inode.Ino{f}, Action: ArchiveClear})
	c.kept = loaded(t, saved(t, c.kept))
	if early, due := c.sweep(99), c.sweep(2); early != 0 || due != 1 {
		t.Fatalf("after a clear by hand %d files are archived early, and %d in time", early, due)
	}
	c.do(&SetAttr{Ino: f, Valid: inode.SetAtime, Atime: c.now})
	c.sweep(1)
	c.wantRule(f, "3C")
	def.Reversible = true
	c.do(&SetClass{def})
	c.sweep(1)
	c.wantRule(f, "2B")
}

func TestSharedChunkMeetsEachClass(t *testing.T) {
	rules := [class.States]string{"", "2B", "2C", "D"}
	c := classScene(t, ClassDef{Number: 10, Name: "x", Rules: rules, ArchiveBy: ByMtime})
	f := c.at("/d/f")
	c.sweep(1)
	c.do(&Snapshot{Source: f, Parent: c.at("/d"), Name: "copy", Most: 10})
	c.do(&SnapshotEnd{})
	copied := c.at("/d/copy")
	c.wantRule(f, "2C") // the copy is archived, too
	c.do(&Archive{Inos: []inode.Ino{copied}, Action: ArchiveClear})
	c.wantRule(f, "2B,2C")
	c.rm("/d/f")
	c.wantRule(copied, "2B,D")
	c.do(&SetClass{ClassDef{Number: 11, Name: "racks", Rules: [class.States]string{"", "2/[RACK]"}, ArchiveBy: ByMtime}})
	c.do(&SetMany{Inos: []inode.Ino{f}, Valid: inode.SetGoal, Goal: 11})
	c.wantRule(copied, "2B/[RACK]")
}

// Real sizes follow a class that changes, in directories, for owners and in the trash.
func TestRealSizeFollowsTheClass(t *testing.T) {
	for _, most := range []class.State{class.Keep, class.Archive} {
		t.Run(most.String(), func(t *testing.T) { testRealSize(t, most, "5") })
		t.Run(most.String()+" coded", func(t *testing.T) { testRealSize(t, most, "ec(8,4)") }) // the files are short
	}
}

func testRealSize(t *testing.T, most class.State, rule string) {
	c := classScene(t, tiered)
	c.make("/d/gone")
	c.write(c.at("/d/gone"), 7)
	c.rm("/d/gone")
	def := tiered
	def.Rules[most] = rule
	c.do(&SetClass{def})
	for _, s := range []*State{c.kept, loaded(t, saved(t, c.kept))} {
		below, _ := s.Counters(inode.Root)
		account, _ := s.Trash().Account(0)
		got := []uint64{
			below.Real, s.Used(QuotaOf{DirQuota, uint64(c.at("/d"))})[inode.UsedReal],
			s.Used(QuotaOf{UserQuota, 0})[inode.UsedReal], s.Used(QuotaOf{GroupQuota, 0})[inode.UsedReal],
			account.Use[inode.UsedReal],
		}
		if want := []uint64{500, 500, 500, 500, 35}; !slices.Equal(got, want) {
			t.Errorf("real sizes are %v, want %v", got, want)
		}
	}
}

func TestClassInUseStays(t *testing.T) {
	c := classScene(t, tiered)
	refused := func(want ClassUse) {
		t.Helper()
		if use, r := ClassesOf(c.kept).Use(10), c.try(&RemoveClass{10}); use != want || r.Code != status.Busy {
			t.Fatalf("%v, in use by %+v, want %+v", r.Code, use, want)
		}
	}
	c.do(&Make{Parent: c.at("/d"), Name: "link", What: inode.Symlink, Target: "f"})
	refused(ClassUse{Living: 2})
	open := c.tryAs(1, &Make{Parent: c.at("/d"), What: inode.File, Hold: true}).Ino
	c.rm("/d/f")
	c.do(&SetMany{Inos: []inode.Ino{c.at("/d")}, Valid: inode.SetGoal, Goal: 2})
	refused(ClassUse{Trashed: 1, Open: 1})
	c.tryAs(1, &ReleaseHold{Inos: []inode.Ino{open}})
	c.do(&PurgeEntries{[]TrashPlace{c.entry("~/d/f").TrashPlace}})
	c.do(&RemoveClass{10})
	if names, _ := sections(t, c.kept); slices.Contains(names, sectionClasses) {
		t.Errorf("without classes an image has %v", names)
	}
}

func TestWrongClassesAreRefused(t *testing.T) {
	c := classScene(t, tiered)
	for name, test := range map[string]struct {
		change func(*ClassDef)
		want   status.Code
	}{
		"numbered":     {func(d *ClassDef) { d.Number = 9 }, status.Invalid},
		"no keep":      {func(d *ClassDef) { d.Rules[class.Keep] = "" }, status.Invalid},
		"syntax":       {func(d *ClassDef) { d.Rules[class.Trash] = "(A" }, status.Invalid},
		"no clock":     {func(d *ClassDef) { d.ArchiveBy = 0 }, status.Invalid},
		"name in use":  {func(d *ClassDef) { d.Number = 11 }, status.Exists},
		"name of goal": {func(d *ClassDef) { d.Name = "3" }, status.Exists},
	} {
		def := tiered
		test.change(&def)
		if got := c.try(&SetClass{def}).Code; got != test.want {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}

// TestClassFormat holds the bytes and the lines of the ops. Those of SetClass are those of a block of the image.
func TestClassFormat(t *testing.T) {
	def := ClassDef{
		Number: 10, Name: "a b", Rules: [class.States]string{"", "2A", "B", ""}, Mode: class.Strict, AdminOnly: true,
		ArchiveAfter: 3, ArchiveBy: ByAtime, ArchiveMinSize: 5, TrashMin: 6,
	}
	for _, c := range []struct {
		op          Op
		code        OpCode
		line, bytes string
	}{
		{&SetClass{def}, 110, `SCSET(10,a%20b,["" "2A" "B" ""],strict,a,3,0x4,5,6)`,
			"0a" + "03000000612062" + "00000000" + "020000003241" + "0100000042" + "00000000" + "01" + "01" + "03000000" +
				"04" + "0500000000000000" + "00" + "06000000"},
		{&RemoveClass{10}, 111, "SCDEL(10)", "0a"},
		{&Archive{[]inode.Ino{2}, ArchiveClear}, 112, "ARCHCHG([2],2)", "01000000" + "0200000000000000" + "02"},
	} {
		bytes := hex.EncodeToString(codec.Append(nil, c.op))
		if c.op.Code() != c.code || c.op.String() != c.line || bytes != c.bytes {
			t.Errorf("code %d, line %s, bytes %s", c.op.Code(), c.op, bytes)
		}
	}
}
