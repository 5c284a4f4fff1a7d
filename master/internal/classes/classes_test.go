package classes

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/pipeline/pipelinetest"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// fakeHost has chunkservers without labels, on which every chunk has two copies.
type fakeHost struct{ *pipelinetest.Host }

func (h fakeHost) Writable() []inode.Ino { return slices.Sorted(maps.Keys(h.Caps)) }

func (fakeHost) Capacity(policy class.Class) (uint64, error) {
	if policy.Rule().Labelled() {
		return 0, errors.New("no labels")
	}
	return 1 << 29 / uint64(policy.Copies()), nil
}

func (fakeHost) Copies(_ chunk.ID, policy class.Class) (valid, staying int) {
	if policy.Rule().Labelled() {
		return 2, 0
	}
	return 2, policy.Quorum(2)
}

func (h fakeHost) CodingLacks() error {
	if !h.MastersHave(wire.Stripes) {
		return status.Errorf(status.Unsupported, "upgrade m2")
	}
	return nil
}

type fixture struct {
	*Manager
	*pipelinetest.Host
}

func newFixture(t *testing.T) fixture {
	h := pipelinetest.New(t)
	return fixture{New(fakeHost{h}, h.State), h}
}

func ptr[T any](v T) *T { return &v }

func (f fixture) try(args wire.EditClassArgs) (info *wire.ClassInfo, err error) {
	f.Edit(&access.Caller{}, &args, pipeline.Request{}, func(i *wire.ClassInfo, e error) { info, err = i, e })
	f.Run()
	return info, err
}

func (f fixture) do(args wire.EditClassArgs) *wire.ClassInfo {
	f.T.Helper()
	info, err := f.try(args)
	if err != nil {
		f.T.Fatalf("%+v: %v", args, err)
	}
	return info
}

func create(name, keep string) wire.EditClassArgs {
	return wire.EditClassArgs{Action: wire.ClassCreate, Name: name, Update: wire.ClassUpdate{Keep: &keep}}
}

func (f fixture) give(number uint8, inos ...inode.Ino) {
	f.Apply(&state.SetMany{Inos: inos, Valid: inode.SetGoal, Goal: number})
}

func TestEdits(t *testing.T) {
	f := newFixture(t)
	args := create("fast", " 2 A ")
	args.Update.Archive, args.Update.ArchiveBy, args.Update.Mode = ptr("1"), ptr("ATIME, mtime"), ptr("S")
	want := wire.ClassSpec{
		Keep: class.MustParse("2A").String(), Archive: class.Plain(1).String(), Mode: "strict", ArchiveBy: "mtime,atime",
		ArchiveAfter: 86400,
	}
	info := f.do(args)
	if s := info.Unmet(); info.Number != 10 || info.ClassSpec != want || s == nil || s.Why != "no labels" || !s.Strict {
		t.Fatalf("%+v", info)
	}
	f.do(wire.EditClassArgs{Action: wire.ClassCopy, Name: "fast", To: "other"})
	f.do(wire.EditClassArgs{Action: wire.ClassRename, Name: "other", To: "slow"})
	info = f.do(wire.EditClassArgs{Action: wire.ClassChange, Name: "slow", Update: wire.ClassUpdate{Archive: ptr("-")}})
	if want.Archive = ""; info.Number != 11 || info.ClassSpec != want {
		t.Fatalf("%+v", info)
	}
	f.give(11, inode.Root, f.Create("f", 0, 5))
	f.do(wire.EditClassArgs{Action: wire.ClassRemove, Name: "fast"})
	list := f.List(&access.Caller{}).Classes
	if c := list[len(list)-1]; len(list) != 10 || c.Name != "slow" || c.Files != 1 || c.Dirs != 1 || c.Size != 5 {
		t.Errorf("%+v", list)
	}
	f.give(f.do(create("full", "9")).Number, f.Mkdir("d"))
	if unmet, full := f.Troubled(); unmet != 1 || full != 1 {
		t.Errorf("%d classes are unmet, %d full", unmet, full)
	}
}

// Who may not see all of the file system gets the definitions without the use.
func TestUseIsHidden(t *testing.T) {
	f := newFixture(t)
	f.give(f.do(create("c", "2")).Number, f.Mkdir("d"), f.Create("f", 0, 5))
	for _, who := range []access.Caller{{Actor: access.Actor{Cred: inode.Cred{Uid: 5}}}, {Actor: access.Actor{Dropped: access.CapSysAdmin}}, {Root: f.At("d")}} {
		for _, c := range append(f.List(&who).Classes, f.Info(&who, f.table.Find("c"))) {
			if !c.UseHidden || c.Files+c.Dirs+c.Chunks+c.Size != 0 || c.Keep == "" || len(c.States) != 1 {
				t.Errorf("%+v sees %+v", who, c)
			}
		}
	}
}

func TestRefusedEdits(t *testing.T) {
	f := newFixture(t)
	f.give(f.do(create("used", "2")).Number, f.Mkdir("d"))
	change := func(name string, u wire.ClassUpdate) wire.EditClassArgs {
		return wire.EditClassArgs{Action: wire.ClassChange, Name: name, Update: u}
	}
	for _, c := range []struct {
		args wire.EditClassArgs
		code status.Code
		text string
	}{
		{create("used", "2"), status.Exists, "already"},
		{create("3", "2"), status.Exists, "already"},
		{create("", "2"), status.Invalid, "1 to 255"},
		{create("a\x1b[2J", "2"), status.Invalid, "cannot be printed"},
		{create("a ", "2"), status.Invalid, "space"},
		{create("a", ""), status.Invalid, "keep"},
		{create("a", "(A"), status.Invalid, "keep: "},
		{change("used", wire.ClassUpdate{ArchiveBy: ptr("btime")}), status.Invalid, "mtime, ctime or atime"},
		{change("used", wire.ClassUpdate{Mode: ptr("firm")}), status.Invalid, "strict"},
		{change("Used", wire.ClassUpdate{}), status.NotFound, `one named "used"`},
		{change("2", wire.ClassUpdate{Keep: ptr("3")}), status.Perm, "1 to 9"},
		{wire.EditClassArgs{Action: wire.ClassRename, Name: "used", To: "2"}, status.Exists, "already"},
		{wire.EditClassArgs{Action: wire.ClassRemove, Name: "used"}, status.Busy, "by 1 files"},
	} {
		if _, err := f.try(c.args); status.CodeOf(err) != c.code || !strings.Contains(fmt.Sprint(err), c.text) {
			t.Errorf("%+v: %v, want %v with %q", c.args, err, c.code, c.text)
		}
	}
	for _, who := range []access.Caller{{Actor: access.Actor{Cred: inode.Cred{Uid: 5}}}, {Actor: access.Actor{Dropped: access.CapSysAdmin}}, {Root: f.At("d")}} {
		args, err := create("a", "2"), error(nil)
		f.Edit(&who, &args, pipeline.Request{}, func(_ *wire.ClassInfo, e error) { err = e })
		if status.CodeOf(err) != status.Perm {
			t.Errorf("%+v: %v", who, err)
		}
	}
}

// Edits that come at once get a number each, until there are none.
func TestEditsTakeTurns(t *testing.T) {
	f, codes := newFixture(t), map[status.Code]int{}
	for i := range 247 {
		args := create(fmt.Sprint("c", i), "2")
		f.Edit(&access.Caller{}, &args, pipeline.Request{}, func(_ *wire.ClassInfo, err error) { codes[status.CodeOf(err)]++ })
	}
	f.Run()
	if n := len(f.table.Named()); n != 246 || codes[status.OK] != 246 || codes[status.NoSpace] != 1 {
		t.Errorf("%d classes, answers %v", n, codes)
	}
}

func TestWritersLearnTheNewGoal(t *testing.T) {
	f := newFixture(t)
	in, out := f.Create("in", 0, 5), f.Create("out", 0, 5)
	f.give(f.do(create("c", "2")).Number, in)
	f.Caps[in], f.Caps[out] = inode.W, inode.W
	f.do(wire.EditClassArgs{Action: wire.ClassChange, Name: "c", Update: wire.ClassUpdate{Keep: ptr("3")}})
	if f.Caps[in] != 0 || f.Caps[out] != inode.W {
		t.Errorf("the mount holds %v", f.Caps)
	}
}

func TestArchiverGoesInSteps(t *testing.T) {
	f := newFixture(t)
	args := create("c", "2")
	args.Update.Archive, args.Update.ArchiveAfter = ptr("1"), ptr(uint32(60))
	f.give(f.do(args).Number, inode.Root)
	var files []inode.Ino
	for i := range archiveFiles + 1 {
		files = append(files, f.Create(fmt.Sprint(i), 0, 0))
	}
	for _, step := range []struct {
		pause time.Duration
		want  int
	}{{59 * time.Second, 0}, {2 * time.Second, archiveFiles}, {0, archiveFiles + 1}} {
		f.Advance(step.pause)
		f.Tick()
		f.Run()
		kept := func(ino inode.Ino) bool { return f.table.StateOf(ino) == class.Keep }
		if n := len(slices.DeleteFunc(slices.Clone(files), kept)); n != step.want {
			t.Fatalf("%d files are archived, want %d", n, step.want)
		}
	}
}

func TestEstimate(t *testing.T) {
	f := newFixture(t)
	a, _ := f.State.Attr(f.Create("f", 0, 1000))
	f.do(create("labels", "3A"))
	for name, want := range map[string][2]uint64{"1": {0, 1000}, "2": {0, 0}, "5": {3000, 0}, "labels": {3000, 2000}} {
		var plan wire.ClassPlan
		if f.Estimate(&plan, &a, f.table.Find(name)); plan.Size != 1000 || [2]uint64{plan.Copy, plan.Delete} != want {
			t.Errorf("class %s: %+v", name, plan)
		}
	}
}

func TestEstimateWithCodes(t *testing.T) {
	const mib = 1 << 20
	f := newFixture(t)
	short, long, coded := f.Create("short", 0, 1000), f.Create("long", 0, 8*mib), f.Create("coded", 0, 8*mib)
	f.Code(coded, 4, 2)
	for i, c := range []struct {
		file                 inode.Ino
		rule                 string
		copy, delete, recode uint64
	}{
		{short, "ec(4,2)", 1000, 0, 0},
		{long, "ec(4,2)", 12 * mib, 16 * mib, 8 * mib},
		{coded, "ec(4,2)", 0, 0, 0},
		{coded, "ec(8,2)", 10 * mib, 12 * mib, 8 * mib},
		{coded, "ec(8,2):ssd", 0, 0, 0},
		{coded, "2", 16 * mib, 12 * mib, 8 * mib},
	} {
		var plan wire.ClassPlan
		a, _ := f.State.Attr(c.file)
		f.Estimate(&plan, &a, f.table.Get(f.do(create(fmt.Sprint("c", i), c.rule)).Number))
		if plan.Copy != c.copy || plan.Delete != c.delete || plan.Recode != c.recode {
			t.Errorf("%+v: %+v", c, plan)
		}
	}
}

func TestNewCodesWaitForTheUpgrade(t *testing.T) {
	f := newFixture(t)
	if s := f.do(create("cold", "@4+2")).States[0]; s.Rule != "ec(4,2)" || s.Code != "ec(4,2)" || s.Copies != 3 {
		t.Errorf("%+v", s)
	}
	f.Lacks = wire.Stripes
	change := func(name string, u wire.ClassUpdate) wire.EditClassArgs {
		return wire.EditClassArgs{Action: wire.ClassChange, Name: name, Update: u}
	}
	f.do(create("plain", "2"))
	for _, args := range []wire.EditClassArgs{
		create("other", "ec(4,1)"), {Action: wire.ClassCopy, Name: "cold", To: "other"},
		change("plain", wire.ClassUpdate{Trash: ptr("ec(4,1)")}), change("cold", wire.ClassUpdate{Keep: ptr("ec(8,2)")}),
	} {
		if _, err := f.try(args); err == nil || !strings.Contains(err.Error(), "upgrade m2") {
			t.Errorf("%+v: %v", args, err)
		}
	}
	f.do(change("cold", wire.ClassUpdate{AdminOnly: ptr(true)}))
	f.do(change("cold", wire.ClassUpdate{Keep: ptr("3")}))
}

func TestClassInSnapshot(t *testing.T) {
	f := newFixture(t)
	f.give(f.do(create("old", "2")).Number, f.Mkdir("d"))
	f.Apply(&state.UpgradeTrash{})
	f.Apply(&state.CreateSnap{Root: inode.Root, Name: "a"})
	f.give(2, f.At("d"))
	if _, err := f.try(wire.EditClassArgs{Action: wire.ClassRemove, Name: "old"}); !strings.Contains(fmt.Sprint(err), "in snapshots") {
		t.Error(err)
	}
}
