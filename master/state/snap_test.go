package state

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// takeSnap takes a snapshot of a path.
func (c *scene) takeSnap(p string) inode.SnapID {
	c.t.Helper()
	return c.do(&CreateSnap{Root: c.at(p), Name: fmt.Sprint("s", len(c.log))}).Ino.Snap()
}

// formatScene has a record in each section of snapshots. Its changelog has each op.
func formatScene(t failer) *scene {
	c := newScene(t, true)
	c.make("/d/", "/d/f")
	d := c.at("/d")
	c.do(&SetAttr{Ino: c.at("/d/f"), Valid: inode.SetSize, Size: 100})
	first := c.takeSnap("/d")
	c.write(c.at("/d/f"), 200)
	c.make("/d/g")
	c.do(&CreateSnap{Root: d, Name: "b", Time: 5, Scheduled: true, Request: 3})
	c.rm("/d/f")
	c.do(&HoldSnap{first, SnapHold{"h", true, 6, false}, false})
	c.do(&SetSnapPolicy{d, SnapPolicy{7, "24h", true, 8, 9}})
	c.do(&RemoveSnaps{[]inode.SnapID{first + 1}})
	c.do(&ReapSnaps{4})
	return c
}

func TestSnapFormats(t *testing.T) {
	c := formatScene(t)
	datadriven.RunTest(t, "testdata/snap-formats", func(t *testing.T, _ *datadriven.TestData) (text string) {
		for _, e := range c.log {
			if strings.HasPrefix(e.Op.String(), "SNAP") {
				text += fmt.Sprintf("%d %s %x\n", e.Op.Code(), e.Op, codec.Append(nil, e.Op))
			}
		}
		for _, b := range saved(t, c.kept) {
			if strings.HasPrefix(b.section, sectionSnaps) {
				text += fmt.Sprintf("%s %x\n", b.section, b.bytes)
			}
		}
		return text
	})
}

// TestDamagedSnapSections: an image with any wrong byte there is refused, or can be read.
func TestDamagedSnapSections(t *testing.T) {
	list, refused := saved(t, formatScene(t).kept), 0
	load := func() (*State, error) {
		l := NewLoader()
		for _, b := range list {
			if err := l.Block(b.section, b.bytes); err != nil {
				return nil, err
			}
		}
		return l.Done(inTurn)
	}
	for _, b := range list {
		for i := 0; i < len(b.bytes) && strings.HasPrefix(b.section, sectionSnaps); i++ {
			b.bytes[i] ^= 0x81
			if s, err := load(); err != nil || s.Check() != nil {
				refused++
			} else {
				SnapsOf(s).EachVersion(func(own inode.Ino, _, _ inode.SnapID) { s.PathOf(own) })
			}
			b.bytes[i] ^= 0x81
		}
	}
	if refused < 200 {
		t.Errorf("only %d were refused", refused)
	}
}

func TestSnapRefusals(t *testing.T) {
	c := newScene(t, true)
	c.make("/root/", "/other/", "/f", "/gone/")
	c.rm("/gone")
	root, id, free := c.at("/root"), c.takeSnap("/root"), c.takeSnap("/")
	c.do(&HoldSnap{ID: id, Hold: SnapHold{Name: "h", Admin: true}})
	held, _ := SnapsOf(c.kept).Get(id)
	for op, want := range map[Op]status.Code{
		&CreateSnap{Root: root, Name: held.Name}:               status.Exists,
		&CreateSnap{Root: root, Name: "a/b"}:                   status.Invalid,
		&CreateSnap{Root: c.at("/f"), Name: "a"}:               status.NotDir,
		&CreateSnap{Root: c.at("~/gone"), Name: "a"}:           status.ReadOnly,
		&CreateSnap{Root: root.In(id), Name: "a"}:              status.ReadOnly,
		&CreateSnap{Root: 999, Name: "a"}:                      status.NotFound,
		&RemoveSnaps{[]inode.SnapID{free, id}}:                 status.Busy,
		&RemoveSnaps{[]inode.SnapID{free, 99}}:                 status.NotFound,
		&HoldSnap{id, SnapHold{Name: "h"}, true}:               status.NotFound,
		&Remove{Parent: inode.Root, Name: "root", Dir: true}:   status.NotEmpty,
		c.rename("/other", "/root"):                            status.NotEmpty,
		&Make{Parent: root.In(id), Name: "a", What: inode.Dir}: status.NotFound,
	} {
		if got := c.try(op).Code; got != want || SnapsOf(c.kept).Reaping() {
			t.Errorf("%s: %v, want %v", op, got, want)
		}
	}
}

// TestReapAfterRenames: a directory moves below one whose version still has it as its parent.
func TestReapAfterRenames(t *testing.T) {
	c := newScene(t, true)
	c.make("/a/", "/a/b/")
	id := c.takeSnap("/")
	c.make("/a/b/f")
	c.do(&RemoveSnaps{[]inode.SnapID{id}})
	c.mv("/a/b", "/b")
	c.mv("/a", "/b/a")
	if c.do(&ReapSnaps{math.MaxUint32}); SnapsOf(c.kept).Versions() > 0 {
		t.Error("versions are left")
	}
}

func TestReapCountsLinks(t *testing.T) {
	c := newScene(t, true)
	c.trusted = true
	c.make("/f")
	for i := range 10 * reapEffort {
		c.link("/f", fmt.Sprint("/", i))
	}
	id := c.takeSnap("/")
	c.write(c.at("/f"), 1)
	c.do(&RemoveSnaps{[]inode.SnapID{id}})
	if n := c.do(&ReapSnaps{10}).Count; n != 1 {
		t.Errorf("a step has done %d pieces", n)
	}
}

// TestSnapKeepsCopiesOfTrashedFile: the rule for the trash alone does not decide on what a snapshot has.
func TestSnapKeepsCopiesOfTrashedFile(t *testing.T) {
	c := newScene(t, true)
	c.do(&SetClass{mClass{3, 3, 0, 1}.def(10)})
	c.make("/f")
	f := c.at("/f")
	c.do(&SetMany{Inos: []inode.Ino{f}, Valid: inode.SetGoal, Goal: 10})
	c.write(f, 100)
	id := c.takeSnap("/")
	c.rm("/f")
	if k, _ := c.kept.Chunk(c.slot(f.In(id), 0).ID); k.Goal != 3 {
		t.Errorf("%+v", k)
	}
}
