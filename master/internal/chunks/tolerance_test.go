package chunks

import (
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// setRacks puts each chunkserver into the rack that a letter names.
func (c *cluster) setRacks(racks string) {
	for i, s := range c.servers {
		s.relabel(racks[i:i+1], "")
	}
}

func (c *cluster) wantSurvives(class uint8, want *wire.Survives) {
	c.t.Helper()
	if got := c.ClassCensus.Survives(class); (got == nil) != (want == nil) || got != nil && *got != *want {
		c.t.Fatalf("class %d survives %+v, want %+v", class, got, want)
	}
}

func TestClassSurvivesWhatItsChunksDo(t *testing.T) {
	const cold = state.FirstNamedClass
	c := codingCluster(t, 6, "", "ec(4,2)")
	c.pass(time.Second)
	c.wantSurvives(cold, nil)
	ino := c.coded()
	c.wantSurvives(cold, &wire.Survives{Hosts: 2})

	c.Replicas.plan.Layout().SetRack(1, "a")
	c.wantSurvives(cold, nil)
	c.setRacks("aabbcc")
	c.pass(time.Second)
	c.wantSurvives(cold, &wire.Survives{Hosts: 2, Rack: true})

	// The figures fall without a walk, also for the class of a file that only shares the chunk.
	c.follow(&state.SetAttr{Ino: c.share(ino), Valid: inode.SetGoal, Goal: 1})
	c.lose(c.first(ino).Stripe.Parts[3].Loc())
	c.wantSurvives(cold, &wire.Survives{Hosts: 1})
	c.wantSurvives(1, &wire.Survives{Hosts: 1})
	c.pass(time.Second)
	c.wantSurvives(cold, &wire.Survives{Hosts: 2, Rack: true})

	c.servers[0].die()
	c.wantSurvives(cold, nil)
	c.Census.Recount()
	c.wantSurvives(cold, &wire.Survives{Hosts: 1})
}

func TestGoalSurvivesWhatItsChunksDo(t *testing.T) {
	c := newCluster(t, 2)
	c.setRacks("ab")
	c.written(1)
	c.pass(time.Second)
	c.wantSurvives(2, &wire.Survives{Hosts: 1, Rack: true})
	c.servers[0].die()
	c.Census.Recount()
	c.wantSurvives(2, &wire.Survives{})
	c.servers[0].join()
	c.pass(time.Second)
	c.wantSurvives(2, &wire.Survives{Hosts: 1, Rack: true})
}
