package recode

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/wire"
)

func TestVerify(t *testing.T) {
	for name, c := range map[string]struct {
		harm  func(*scene)
		wrong []int
	}{
		"none":                      {func(*scene) {}, nil},
		"a lost part":               {func(s *scene) { s.lose(1) }, nil},
		"data":                      {func(s *scene) { s.spoil(1, 70000) }, []int{1}},
		"parity that is not needed": {func(s *scene) { s.spoil(4, 2*stripe.Unit) }, []int{4}},
		"parity beside a lost part": {func(s *scene) { s.lose(0); s.spoil(3, 0) }, []int{3}},
		"a table":                   {func(s *scene) { s.spoil(3, ec32.PartSize()+5) }, []int{3}},
	} {
		s := codedScene(t, ec32, 7*stripe.Unit+100)
		c.harm(s)
		reply := Run(s.cluster, &wire.Recode{What: wire.RecodeNothing, From: s.loc}, s.cfg).Reply
		if reply.Code != 0 || !slices.Equal(reply.Wrong, s.ids(c.wrong...)) || s.held != 0 {
			t.Errorf("%s: %+v, want the wrong parts %v; %d bytes are left", name, reply, s.ids(c.wrong...), s.held)
		}
	}
}
