package revoke

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// The steps for inodes without data. The simulation has those with data.
func TestSteps(t *testing.T) {
	var s caps.State
	s.Own(caps.All)
	recall := func(m wire.RecallItem) *Machine[int] { return New([]*Item[int]{Begin(0, &s, &m)}) }
	for name, c := range map[string]struct {
		m    *Machine[int]
		want []Step
	}{
		"all":      {recall(wire.RecallItem{}), []Step{Drain, Push, Forget, Invalidate, Answer}},
		"only W":   {recall(wire.RecallItem{Keep: inode.R | inode.D}), []Step{Drain, Push, Invalidate, Answer}},
		"names":    {recall(wire.RecallItem{Names: []string{"a"}}), []Step{Drain, Invalidate, Answer}},
		"nothing":  {New([]*Item[int]{}), []Step{Answer}},
		"delivery": {Deliver([]*Item[int]{{}}), []Step{Push}},
	} {
		var got []Step
		for step, items := c.m.Next(); step != Done; step, items = c.m.Next() {
			got = append(got, step)
			for _, it := range items {
				if !it.Advance(step, View{Caps: &s}) {
					t.Errorf("%s: step %d waits", name, step)
				}
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: steps %v, want %v", name, got, c.want)
		}
	}
}

func TestDrain(t *testing.T) {
	for name, c := range map[string]struct {
		keep, used inode.Rights
		view       View
		drained    bool
	}{
		"read":             {used: inode.R},
		"read that stays":  {keep: inode.R, used: inode.R, drained: true},
		"write":            {keep: inode.R, used: inode.W},
		"async attributes": {keep: inode.R, used: inode.R, view: View{Setting: true}},
		"async names":      {keep: inode.R, used: inode.R, view: View{Naming: true}},
	} {
		s := new(caps.State)
		s.Own(caps.All)
		s.Use(c.used)
		c.view.Caps = s
		if got := Begin(0, s, &wire.RecallItem{Keep: c.keep}).Advance(Drain, c.view); got != c.drained {
			t.Errorf("%s: drained is %v", name, got)
		}
	}
}
