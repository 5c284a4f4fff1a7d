package reconcile

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/state"
)

// Outdated compares the copies of a chunk whose lease has ended in order, of which some are doubted: see wire.Audit. It
// returns those that are outdated, and of these the ones that have provably missed writes. Copies that cannot be
// compared are left as they are.
//
// The copy with most writes is right. One that is not doubted may lack some, too: it was trusted while the others were
// away. But it wins where counts say nothing: if it is a new copy, which counts none, or the master has trimmed it.
func Outdated(c *state.ChunkInfo, answers []digest) (outdated, behind []chunk.Server) {
	answers = slices.DeleteFunc(slices.Clone(answers), func(a digest) bool {
		return a.Err != nil || a.Reply.Damaged || a.Reply.Version != c.Version
	})
	trusted := slices.DeleteFunc(slices.Clone(answers), func(a digest) bool { return a.Reply.Doubted })
	best, cut := bestOf(answers, c.Version), c.Valid < chunk.Size
	if first := bestOf(trusted, c.Version); first != nil && (cut || first.Reply.Writes == 0 || first.Reply.Writes == best.Reply.Writes) {
		best = first
	}
	for i := range answers {
		a := &answers[i]
		if !a.Reply.Doubted && !best.Reply.Doubted || same(a, best) && (!c.Coded || a.Reply.Runs == best.Reply.Runs) {
			continue
		}
		outdated = append(outdated, a.Server)
		if !cut && a.Reply.Writes < best.Reply.Writes && (a.Reply.Doubted || a.Reply.Writes > 0) {
			behind = append(behind, a.Server)
		}
	}
	return outdated, behind
}
