package chunks

import (
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

func (c *cluster) fillAll(percent uint64) {
	for _, s := range c.servers {
		if s.conn.Err() == nil {
			s.fill(percent)
		}
	}
}

// setRootGoal gives the root a goal in place of its class, for the files that are made next.
func (c *cluster) setRootGoal(goal uint8) {
	c.follow(&state.SetAttr{Ino: inode.Root, Valid: inode.SetGoal, Goal: goal})
}

func (c *cluster) giveRootClass(inos ...inode.Ino) {
	c.follow(&state.SetMany{Inos: inos, Valid: inode.SetGoal, Goal: state.FirstNamedClass})
}

func TestWorkThatFreesSpaceGoesOnInAFullCluster(t *testing.T) {
	for name, test := range map[string]struct {
		before, after func(*cluster, inode.Ino) // the disks are full
		reclaims      bool
	}{
		"an overlay":      {before: func(c *cluster, ino inode.Ino) { c.overwrite(ino, fileSize/2) }, reclaims: true},
		"a cut":           {after: func(c *cluster, ino inode.Ino) { c.truncate(ino, fileSize/2) }, reclaims: true},
		"a cut to copies": {after: func(c *cluster, ino inode.Ino) { c.truncate(ino, 100) }, reclaims: true},
		"a cheaper code":  {after: func(c *cluster, _ inode.Ino) { c.defineRoot("", "ec(5,1)") }, reclaims: true},
		"a dearer code":   {after: func(c *cluster, _ inode.Ino) { c.defineRoot("", "ec(2,2)") }},
		"copies":          {after: func(c *cluster, _ inode.Ino) { c.defineRoot("", "2") }},
		"a small overlay on shared parts": {before: func(c *cluster, ino inode.Ino) {
			c.share(ino)
			c.overwrite(ino, fileSize/4)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c := codingCluster(t, 6, "", "ec(4,2)")
			ino := c.coded()
			if test.before != nil {
				test.before(c, ino)
			}
			if c.fillAll(100); test.after != nil {
				test.after(c, ino)
			}
			c.pass(2 * stripeDelay)
			if n := len(c.recodes); (n == 2) != test.reclaims || n == 2 && !c.recodes[1].Reclaim {
				t.Fatalf("%d orders, the last %+v", n, c.recodes[n-1])
			}
			c.fillAll(90)
			if c.pass(recallEvery + time.Second); len(c.recodes) != 2 || c.recodes[1].Reclaim != test.reclaims {
				t.Fatalf("%d orders when there is room", len(c.recodes))
			}
		})
	}
}

// Coding puts parts on servers that had no copy. It must leave them what a fold needs.
func TestCodingLeavesRoomForFolds(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	folded := c.coded()
	c.overwrite(folded, fileSize)
	c.setRootGoal(2)
	plain := c.written(fileSize)
	c.fillAll(101)
	c.giveRootClass(plain)
	c.pass(2 * stripeDelay)
	if c.wantStripe(folded, ec42); c.first(plain).Stripe != nil {
		t.Fatal("coding has taken more than half of the room")
	}
	c.fillAll(100)
	c.pass(recallEvery + time.Second)
	c.wantStripe(plain, ec42)
}

func TestCodingOfClonesIsOrdinaryWork(t *testing.T) {
	for name, event := range map[string]func(*cluster){
		"there is room":       func(c *cluster) { c.fillAll(90) },
		"the clones are gone": func(c *cluster) { c.recode = nil },
	} {
		c := codingCluster(t, 6, "", "ec(4,2)")
		c.setRootGoal(2)
		ino := c.written(fileSize)
		c.recode = func(m *wire.Recode, reply *wire.RecodeReply) {
			if m.Reclaim {
				reply.Code = uint16(wire.NoReclaim)
			}
		}
		c.fillAll(97)
		c.giveRootClass(ino)
		if c.pass(sharedFor / 2); len(c.recodes) != 1 || c.Converter.Stats().Failed > 0 {
			t.Fatalf("%s: %d orders on full disks, and %+v", name, len(c.recodes), c.Converter.Stats())
		}
		event(c)
		c.pass(2 * sharedFor)
		c.wantStripe(ino, ec42)
	}
}

func TestRestartMakesNoThirdCopiesOfWhatIsToBeCoded(t *testing.T) {
	for _, test := range []struct {
		name        string
		maintenance bool
		away        time.Duration
		most        int // copies that the others have of a chunk meanwhile
	}{
		{"in maintenance", true, 20 * time.Minute, 2},
		{"unannounced", false, 5 * time.Minute, 2},
		{"for long", false, 12 * time.Minute, 3},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := codingCluster(t, 6, "", "ec(4,2)")
			c.setRootGoal(2)
			var files []inode.Ino
			for range 12 {
				files = append(files, c.written(fileSize))
			}
			c.hold(wire.KindRecode)
			c.giveRootClass(files...)
			c.pass(time.Second)
			s := c.servers[0]
			if test.maintenance {
				s.maintain()
			}
			had := len(s.copies)
			s.die()
			c.release()
			c.pass(test.away)
			copies := 0
			for _, ino := range files {
				copies += len(c.first(ino).Replicas)
			}
			if want := test.most * len(files); copies > want || test.maintenance == (copies == want) {
				t.Fatalf("%d copies are there, and up to %d away", copies, had)
			}
			s.join()
			c.pass(2 * time.Minute)
			for _, ino := range files {
				c.wantStripe(ino, ec42)
			}
		})
	}
}
