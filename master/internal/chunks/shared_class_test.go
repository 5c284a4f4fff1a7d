package chunks

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// giveOther defines class 11 by its rules, and gives it to a file.
func (c *cluster) giveOther(ino inode.Ino, rules ...string) {
	def := state.ClassDef{Number: 11, Name: "other", ArchiveBy: state.ByMtime}
	copy(def.Rules[:], rules)
	c.follow(&state.SetClass{Def: def})
	c.follow(&state.SetMany{Inos: []inode.Ino{ino}, Valid: inode.SetGoal, Goal: def.Number})
}

func TestSnapshotLeavesItsOriginalInTwoRacks(t *testing.T) {
	for _, test := range []struct {
		racks, keep, archive string
		coded                bool
	}{
		{"aaabbb", "ec(4,2)", "", false},
		{"aaabbb", "1", "ec(4,2)", false},
		{"aaaaab", "3", "", false},
		{"aaabbcc", "ec(4,2)", "", true},
	} {
		c := codingCluster(t, len(test.racks), "", "2 apart=rack mode=strict")
		c.setRacks(test.racks)
		c.pass(time.Second)
		ino := c.written(fileSize)
		snapshot := c.share(ino)
		c.giveOther(snapshot, "", test.keep, test.archive)
		c.follow(&state.Archive{Inos: []inode.Ino{snapshot}, Action: state.ArchiveSet})
		if c.pass(2 * stripeDelay); test.coded {
			c.wantStripe(ino, ec42)
		} else {
			c.wantCopies(ino, 3)
		}
		c.wantSurvives(state.FirstNamedClass, &wire.Survives{Hosts: 2, Rack: true})
		if m := c.Census.Counts().Misplaced; m != (wire.MisplacedStatus{}) {
			t.Errorf("%+v: %+v", test, m)
		}
	}
}

func TestStrictSnapshotDoesNotStopRepair(t *testing.T) {
	c := codingCluster(t, 4, "", "2")
	ino := c.written(fileSize)
	c.giveOther(c.share(ino), "", "2nvme apart=rack mode=strict")
	c.server(c.first(ino).Replicas[0].Server).die()
	c.pass(time.Minute)
	c.wantCopies(ino, 2)
}

func TestCopyInTheTrashKeepsItsLabels(t *testing.T) {
	c := labelled(t, "A", "A", "A", "B")
	c.host.Apply(&state.UpgradeTrash{})
	c.host.Apply(&state.SetAttr{Ino: inode.Root, Valid: inode.SetTrash, Trash: 3600})
	c.defineRoot("", "2A", "", "B")
	ino := c.written(1)
	c.share(ino)
	c.follow(&state.DiscardBy{Remove: state.Remove{Parent: inode.Root, Name: "2"}})
	c.pass(time.Second)
	if on := serversOf(c.first(ino)); len(on) != 3 || !slices.Contains(on, 4) {
		t.Fatalf("the chunk is on %v", on)
	}
}
