package placement

import (
	"math"
	"slices"

	"github.com/varvefs/varve/chunk"
)

// lottery is all chance in placement. The same seed gives the same draws.
type lottery struct {
	seed  uint64
	spots []*spot // of the last call of entrants
}

// Where tiers have more than sampleAbove spots, a draw is among a sample of them. It takes a larger one, and at last
// all spots, only if none will do. Each spot costs some misses of the processor's cache.
const (
	sampleAbove = 64
	smallSample = 4
	largeSample = 12
	everySpot   = 0
)

// entrants returns a sample of the spots of some tiers, none if there are not many; or everySpot. The result is good
// until the next call.
func (l *lottery) entrants(tiers []tier, held []site, sample int) []*spot {
	l.spots = l.spots[:0]
	enter := func(t *tier, sp *spot) {
		if sp.site.beside(held) == t.site {
			l.spots = append(l.spots, sp)
		}
	}
	total := 0
	for i := range tiers {
		total += len(tiers[i].among)
	}
	switch {
	case sample == everySpot:
		for i := range tiers {
			for _, sp := range tiers[i].among {
				enter(&tiers[i], sp)
			}
		}
	case total > sampleAbove:
		for range sample {
			i, n := 0, int(l.random(uint64(total)))
			for ; n >= len(tiers[i].among); i++ {
				n -= len(tiers[i].among)
			}
			enter(&tiers[i], tiers[i].among[n])
		}
	}
	return l.spots
}

// pick draws one of the spots that ok allows; free space is their chance. nil: there is none.
func (l *lottery) pick(spots []*spot, ok func(*spot) bool) (found *spot) {
	var sum uint64
	for _, sp := range spots {
		if !ok(sp) {
			continue
		}
		w := sp.room()>>20 + 1
		sum += w
		if l.random(sum) < w {
			found = sp
		}
	}
	return found
}

// race draws one of the spots that ok allows, by free space and load; nil: there is none.
func (l *lottery) race(spots []*spot, beside []chunk.Server, ok func(*spot) bool) (first *spot) {
	least := math.Inf(1)
	for _, sp := range spots {
		load, room := sp.srv.given+float64(sp.srv.queued)/queuedChunk, float64(sp.room()>>20+1)
		if slices.Contains(beside, sp.srv.info.ID) {
			load++
		}
		if loadWeight*load/room >= least || !ok(sp) {
			continue
		}
		const steps = 1 << 52
		x := -math.Log(float64(l.random(steps)+1) / steps)
		if took := (x + loadWeight*load) / room; took < least {
			first, least = sp, took
		}
	}
	return first
}

// random returns a number below n (splitmix64; its bias does not matter here).
func (l *lottery) random(n uint64) uint64 {
	l.seed += 0x9e3779b97f4a7c15
	return mix(l.seed) % n
}
