package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// mergeScene has a whole copy of /src that is to be merged with /dst, which differs from it in every way.
func mergeScene(t *testing.T) *scene {
	c := newScene(t, true)
	c.make("/src/", "/src/linked", "/src/same/", "/src/same/f", "/src/d/", "/src/d/e/", "/src/d/e/changed", "/src/d/same", "/src/mode/")
	clone := &CheckedSnapshot{Snapshot: Snapshot{
		Source: c.at("/src"), Parent: inode.Root, Name: "dst", How: CopyLinks | CopyReplace | CopyDiscard, Most: 99,
	}}
	c.do(clone)
	c.do(&SnapshotEnd{})
	c.make("/src/d/new/", "/src/d/new/f", "/src/last", "/dst/d/own")
	c.write(c.at("/src/d/e/changed"), 100)
	c.write(c.at("/src/linked"), 200)
	c.link("/src/linked", "/src/d/new/link")
	c.link("/src/linked", "/src/link")
	c.do(&SetAttr{Ino: c.at("/dst/mode"), Valid: inode.SetMode, Mode: 0o700})
	for _, of := range []QuotaOf{{DirQuota, uint64(c.at("/dst"))}, {DirQuota, uint64(c.at("/dst/d"))}, {UserQuota, 0}} {
		c.do(&SetQuota{Of: of, Limits: HardLimit(inode.UsedInodes)})
	}
	c.takeSnap("/dst")
	c.do(clone)
	return c
}

func (c *scene) mergeStep(most uint32) *MergeStep {
	w, _ := c.kept.copying.walk(c.kept, most, nil)
	return &MergeStep{Most: most, Plan: w.sum}
}

func (c *scene) listing(p string) string {
	a, _ := c.kept.Attr(c.at(p))
	text := fmt.Sprintln(p, a.Ino, a.Mode, a.Nlink, a.Size, a.Mtime)
	for _, name := range c.names(p) {
		text += c.listing(p + "/" + name)
	}
	return text
}

func TestMergeInStepsIsLikeOneEntry(t *testing.T) {
	whole := mergeScene(t)
	before, growth := whole.listing("/dst"), whole.kept.SnapshotGrowth(func(inode.Ino) bool { return false })
	whole.do(&SnapshotEnd{})
	for _, most := range []uint32{1, 2, 3, 5, 99} {
		c := mergeScene(t)
		c.do(c.mergeStep(most))
		g := c.kept.copying.merging
		for g.pass < moving {
			c.do(c.mergeStep(most))
		}
		if got := c.listing("/dst"); got != before || !slices.Equal(g.growth, growth) {
			t.Fatalf("steps of %d: the growth is %v, want %v; before it lands there is\n%s", most, g.growth, growth, got)
		}
		for g.pass < moved {
			c.do(c.mergeStep(most))
		}
		c.do(&SnapshotEnd{})
		if got, want := c.listing("/dst"), whole.listing("/dst"); got != want || c.kept.Totals().Inodes != whole.kept.Totals().Inodes {
			t.Fatalf("steps of %d give\n%swant\n%s", most, got, want)
		}
	}
}

func TestMergeStepMeetsOnlyWhatWasPlanned(t *testing.T) {
	c := mergeScene(t)
	step := c.mergeStep(99)
	if c.rm("/dst/same/f"); c.try(step).Code != status.Again {
		t.Error("the step was applied")
	}
}

// The scene checks the whole state after each entry.
func TestMergeInStepsWhileItsDestinationChanges(t *testing.T) {
	for _, change := range []func(*scene){
		func(c *scene) { c.rm("/dst/d") },
		func(c *scene) { c.mv("/dst", "/away") },
		func(c *scene) { c.takeSnap("/"); c.rm("/dst/linked") },
		func(c *scene) { c.rm("/dst/linked"); c.make("/dst/linked/") },
		func(c *scene) { c.do(&SnapshotEnd{Drop: true}) },
		func(c *scene) { c.takeSnap("/"); c.rm("/dst/linked"); c.do(&SnapshotEnd{Drop: true}) },
	} {
		for steps, more := 0, true; more; steps++ {
			c := mergeScene(t)
			for range steps {
				more = c.try(c.mergeStep(2)).Code == status.OK
			}
			for change(c); c.kept.copying != nil; {
				switch plan, code := PlanMerge(c.kept, 2); {
				case c.kept.copying.failed != status.OK:
					c.do(&SnapshotStep{Most: 99})
				case code != status.OK || plan.Step == nil:
					c.do(&SnapshotEnd{Drop: code != status.OK})
				default:
					c.do(plan.Step)
				}
			}
		}
	}
}

func TestDroppedMergeKeepsOpenFile(t *testing.T) {
	for _, trash := range []uint32{0, 3600} {
		for _, most := range []int{1, 2, 3, 99} {
			c := mergeScene(t)
			session := c.admit(1, "/")
			for old := c.at("/dst/linked"); c.at("/dst/linked") == old; {
				c.do(c.mergeStep(1))
			}
			file := c.at("/dst/linked")
			c.do(&SetAttr{Ino: file, Valid: inode.SetTrash, Trash: trash})
			c.rm("/dst/linked")
			c.trusted = true // the link counts of hidden directories are wrong until all of them are removed
			for c.do(&SnapshotEnd{Drop: true}); c.kept.copying != nil; {
				step := &MergeStep{Most: uint32(most)}
				if slices.Contains(Leftovers(c.kept, most), file) {
					step.Open = []Opened{{file, session}}
				}
				c.do(step)
			}
			if err := c.kept.Check(); err != nil {
				t.Fatal(err)
			}
			if holds := c.kept.Holds(file); !slices.Equal(holds, []uint64{session}) {
				t.Errorf("trash time %d, steps of %d: the file is held by %v", trash, most, holds)
			}
		}
	}
}
