package report

import (
	"fmt"

	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/wire"
)

// stripes returns the counts of stripes, also where there are none.
func (l *Leader) stripes() wire.StripeStatus {
	if l.Chunks.Stripes == nil {
		return wire.StripeStatus{}
	}
	return *l.Chunks.Stripes
}

// missingText says that so many chunks cannot be read.
func (l *Leader) missingText(n uint64) string {
	switch lost := l.stripes().Lost; {
	case lost == 0:
		return fmt.Sprintf("%d chunks have no complete copy.", n)
	case lost < n:
		return fmt.Sprintf("%d chunks have no complete copy, and %d stripes have too few parts to be read.", n-lost, lost)
	}
	return fmt.Sprintf("%d stripes have too few parts to be read.", n)
}

// mayRebuild reports whether stripes lack parts, and not every erasure code in use has more parts than there are
// chunkservers: none gets two parts of a stripe. If so, a conversion that is under way may still make copies of them.
func (l *Leader) mayRebuild(up int) bool {
	if l.stripes().Degraded == 0 {
		return l.stripes().Weak > 0
	}
	tooWide := false
	for i := range l.Classes {
		for _, s := range l.Classes[i].States {
			if code, err := class.Parse(s.Code); err == nil && l.Classes[i].Coded > 0 {
				if code.Code().Parts() <= up {
					return true
				}
				tooWide = true
			}
		}
	}
	return !tooWide || l.stripes().Converting > 0
}

// stripes reports stripes that lack parts or have them in the wrong place, and what keeps chunks from being coded.
func (f *findings) stripes() {
	l := f.Leader
	t := l.stripes()
	if t.Degraded > 0 {
		p := wire.Problem{
			Kind: "stripes-degraded", Level: wire.LevelNote,
			Text: fmt.Sprintf("%d stripes lack parts, and are read more slowly; %d are being rebuilt.", t.Degraded,
				t.Rebuilding),
		}
		if t.Endangered > 0 {
			p.Level = wire.LevelRisk
			p.Remedy = fmt.Sprintf("%d of them cannot lose another part. Stop no chunkserver and take out no disk "+
				"until all are rebuilt, or have become copies.", t.Endangered)
		}
		f.addLack(p, t.Rebuilding)
	}
	if t.Weak > 0 {
		f.addLack(wire.Problem{
			Kind: "stripes-weak", Level: wire.LevelNote,
			Text: fmt.Sprintf("%d stripes survive fewer losses than their class now asks for. They count as under goal "+
				"until they are converted, which needs room for the new form.", t.Weak),
		}, t.Converting)
	}
	if t.Misplaced > 0 && l.Complete {
		f.add(wire.Problem{
			Kind: "misplaced-parts", Level: wire.LevelWarning,
			Text: fmt.Sprintf("%d parts of stripes share a host with another part, are too many in one rack or zone, or "+
				"lack the labels of their class. Such a stripe may survive fewer losses than its code says.", t.Misplaced),
			Remedy: "They are moved as soon as a place of their own has room. The command says whether a class lacks " +
				"hosts for that.",
			Command: "varve class list",
		})
	}
	if t.Uneven > 0 && l.Complete {
		f.add(wire.Problem{
			Kind: "stripes-uneven", Level: wire.LevelNote,
			Text:   fmt.Sprintf("%d stripes have more parts in one rack than they can lose.", t.Uneven),
			Remedy: "Parts are moved, within the limits for moves, as far as the hosts of other racks are up and have room.",
		})
	}
	if t.Waiting > 0 && l.CodingBlocked != nil {
		f.add(wire.Problem{
			Kind: "coding-blocked", Level: wire.LevelWarning,
			Text:   fmt.Sprintf("%d chunks wait to be coded: %v.", t.Waiting, l.CodingBlocked),
			Remedy: "They are as safe meanwhile, but take more space.",
		})
	}
}
