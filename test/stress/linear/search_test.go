package linear

import (
	"math/rand/v2"
	"testing"

	"github.com/anishathalye/porcupine"

	"github.com/varvefs/varve/test/rig/seeds"
)

// TestSearchAgreesWithPorcupine compares the verdicts on histories in which some calls are out of their order.
func TestSearchAgreesWithPorcupine(t *testing.T) {
	model := porcupine.Model{
		Init: func() any { return state{} },
		Step: func(s, c, _ any) (bool, any) { return s.(state).step(c.(call)) },
	}
	kinds := []kind{appendCall, write, write, truncate, punch, allocate, read, read, read, readDirect, stat}
	verdicts := map[bool]int{}
	for seed := range seeds.Of(t, 2000) {
		random, now := rand.New(rand.NewPCG(seed, 0)), state{}
		s := search{limit: 1 << 30, visited: map[position]bool{}}
		var theirs []porcupine.Operation
		for i := range int64(16) {
			c := call{kind: kinds[random.IntN(len(kinds))], at: random.IntN(3)}
			switch c.kind {
			case appendCall, stat:
				c.at, c.mark = len(now.records), mark(i+1)
			case write:
				c.mark = mark(i + 1)
			case read, readDirect:
				c.mark = now.record(c.at)
			}
			_, now = now.step(c)
			from := i + random.Int64N(7)
			op := operation{c, from, from + random.Int64N(5)}
			s.ops, theirs = append(s.ops, op), append(theirs, porcupine.Operation{Input: c, Call: op.from, Return: op.until})
		}
		legal := s.completes(state{}, make([]byte, len(s.ops)), nil)
		if verdicts[legal]++; legal != porcupine.CheckOperations(model, theirs) {
			t.Errorf("only the search says %v of %v", legal, s.ops)
		}
	}
	if min(verdicts[true], verdicts[false]) < 100 && !seeds.Replay() {
		t.Error("too few of one verdict:", verdicts)
	}
}
