package clone

import (
	"fmt"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// snapOfMany takes a snapshot of src with files for several steps, and returns src in it.
func (f *fixture) snapOfMany() inode.Ino {
	for i := range 3 * minStep {
		f.Create(fmt.Sprint("src/", i), 0, 10)
	}
	f.Apply(&state.UpgradeTrash{})
	return f.Apply(&state.CreateSnap{Root: f.At("src"), Name: "s"}).Ino
}

func (f *fixture) clone(source inode.Ino, args wire.CopyArgs) *outcome[wire.CopyReply] {
	o := expect[wire.CopyReply](f)
	args.Source, args.Parent, args.Name, args.Time = uint64(source), uint64(inode.Root), "copy", 42
	f.m.Take(&args, pipeline.Request{}, allowed, o.answer)
	return o
}

func (f *fixture) wantSound() {
	f.T.Helper()
	if err := f.State.Check(); err != nil || f.copying() {
		f.T.Fatalf("%v; still copying: %t", err, f.copying())
	}
}

// The chunks move from the living files to the versions of a later snapshot, and on to those of the source.
func TestCloneOfASnapWhileItsFilesGo(t *testing.T) {
	f := newFixture(t)
	old, src := f.snapOfMany(), f.At("src")
	o := f.clone(old, wire.CopyArgs{})
	f.stepUntil("the copy begins", f.copying)
	for i := range 3 * minStep {
		f.Apply(&state.SetAttr{Ino: f.At(fmt.Sprint("src/", i)), Valid: inode.SetMode})
	}
	later := f.Apply(&state.CreateSnap{Root: src, Name: "later"}).Ino
	for i := range 3 * minStep {
		f.Apply(&state.Remove{Parent: src, Name: fmt.Sprint(i)})
	}
	f.Apply(&state.RemoveSnaps{IDs: []inode.SnapID{later.Snap()}})
	f.Apply(&state.ReapSnaps{Most: 5 * minStep})
	o.want(nil)
	for i := range 3 * minStep {
		if was, _ := f.State.Lookup(old, fmt.Sprint(i)); !state.SnapsOf(f.State).Alike(was, f.At(fmt.Sprint("copy/", i))) {
			t.Fatalf("file %d differs", i)
		}
	}
	f.wantSound()
}

func TestCloneFailsWithItsSnap(t *testing.T) {
	f := newFixture(t)
	old := f.snapOfMany()
	before := f.State.Totals()
	o := f.clone(old, wire.CopyArgs{})
	f.stepUntil("the copy begins", f.copying)
	f.Apply(&state.RemoveSnaps{IDs: []inode.SnapID{old.Snap()}})
	if o.want(status.Stale); f.State.Totals() != before || f.State.Aliases() > 0 {
		t.Fatalf("%+v is left of %+v", f.State.Totals(), before)
	}
	f.wantSound()
	f.take("copy").want(nil)
}

func TestCloneOfSomeNames(t *testing.T) {
	f := newFixture(t)
	old := f.snapOfMany()
	f.clone(f.outside.In(old.Snap()), wire.CopyArgs{}).want(status.NotFound)
	f.clone(f.At("src").SnapDir(), wire.CopyArgs{}).want(status.Invalid)
	f.clone(f.At("src"), wire.CopyArgs{Some: true}).want(status.Invalid)
	f.clone(old, wire.CopyArgs{Some: true, Names: []string{"f", "none"}}).want(status.NotFound)
	f.clone(old, wire.CopyArgs{Some: true, Names: []string{"7", "f", "7"}}).want(nil)
	if a, _ := f.State.Attr(f.At("copy")); a.Size != 2 || f.At("copy/7") == 0 || f.At("copy/f") == 0 {
		t.Fatalf("the copy has %d names", a.Size)
	}
	f.wantSound()
}
