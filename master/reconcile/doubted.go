package reconcile

import (
	"slices"

	"github.com/varvefs/varve/chunk"
)

// Outdated compares the copies of a chunk whose lease has ended in order at a version, of which some are doubted: see
// wire.Audit. It returns those of the doubted that differ from a copy which is not, or else from the one with most
// writes, and of these the ones that have taken fewer writes. Copies that cannot be compared are left as they are.
func Outdated(version chunk.Version, coded bool, answers []digest) (differ, behind []chunk.Server) {
	answers = slices.DeleteFunc(slices.Clone(answers), func(a digest) bool {
		return a.Err != nil || a.Reply.Damaged || a.Reply.Version != version
	})
	best := bestOf(answers, version)
	if i := slices.IndexFunc(answers, func(a digest) bool { return !a.Reply.Doubted }); i >= 0 {
		best = &answers[i]
	}
	for i := range answers {
		a := &answers[i]
		if !a.Reply.Doubted || same(a, best) && (!coded || a.Reply.Runs == best.Reply.Runs) {
			continue
		}
		if differ = append(differ, a.Server); a.Reply.Writes < best.Reply.Writes {
			behind = append(behind, a.Server)
		}
	}
	return differ, behind
}
