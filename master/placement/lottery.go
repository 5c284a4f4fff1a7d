package placement

import (
	"math"
	"slices"

	"github.com/varvefs/varve/chunk"
)

// lottery is all chance in placement. The same seed gives the same draws.
type lottery struct{ seed uint64 }

// In a cluster of more than twice so many servers a draw is among sampleSize of them, taken at random. It looks at all
// only if none of those will do.
const sampleSize = 32

// sample fills room with servers taken at random, and returns them; none in a small cluster.
func (l *lottery) sample(all []*server, room *[sampleSize]*server) []*server {
	if len(all) <= 2*sampleSize {
		return nil
	}
	for i := range room {
		room[i] = all[l.random(uint64(len(all)))]
	}
	return room[:]
}

// pick draws one of the servers that are up and that ok allows; free space is their chance. nil: there is none.
func (l *lottery) pick(all []*server, ok func(*server) bool) *server {
	var room [sampleSize]*server
	if srv := l.pickAmong(l.sample(all, &room), ok); srv != nil {
		return srv
	}
	return l.pickAmong(all, ok)
}

func (l *lottery) pickAmong(servers []*server, ok func(*server) bool) (found *server) {
	var sum uint64
	for _, s := range servers {
		if !s.up || !ok(s) {
			continue
		}
		w := s.room()>>20 + 1
		sum += w
		if l.random(sum) < w {
			found = s
		}
	}
	return found
}

// race draws one of the servers that ok allows; nil: there is none.
func (l *lottery) race(all []*server, beside []chunk.Server, ok func(*server) bool) *server {
	var room [sampleSize]*server
	if srv := l.raceAmong(l.sample(all, &room), beside, ok); srv != nil {
		return srv
	}
	return l.raceAmong(all, beside, ok)
}

func (l *lottery) raceAmong(servers []*server, beside []chunk.Server, ok func(*server) bool) (first *server) {
	least := math.Inf(1)
	for _, s := range servers {
		load, room := s.given+float64(s.queued)/queuedChunk, float64(s.room()>>20+1)
		if slices.Contains(beside, s.info.ID) {
			load++
		}
		if loadWeight*load/room >= least || !ok(s) {
			continue
		}
		const steps = 1 << 52
		x := -math.Log(float64(l.random(steps)+1) / steps)
		if took := (x + loadWeight*load) / room; took < least {
			first, least = s, took
		}
	}
	return first
}

// random returns a number below n (splitmix64; its bias does not matter here).
func (l *lottery) random(n uint64) uint64 {
	l.seed += 0x9e3779b97f4a7c15
	return mix(l.seed) % n
}
