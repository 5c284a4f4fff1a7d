package chunks

import (
	"math/rand/v2"
	"testing"

	"github.com/varvefs/varve/test/rig/seeds"
)

func TestArraysAgreeWithMaps(t *testing.T) {
	seeds.Run(t, func(t *testing.T, seed uint64) {
		const places, values = 3 * pageLen, 1000
		var array interned[int]
		var set dirtySet
		rng, want := rand.New(rand.NewPCG(seed, 0)), map[uint32]int{}
		for range 4 * places {
			i := rng.Uint32N(places) * 31
			want[i] = rng.IntN(values)
			array.put(i, want[i])
			set.add(i)
		}
		for set.len > 0 {
			i := set.take()
			if v, ok := want[i]; !ok || *array.at(i) != v {
				t.Fatalf("place %d has %d, want %d; it was in the set: %t", i, *array.at(i), v, ok)
			}
			array.put(i, 0)
			delete(want, i)
		}
		if len(want)+len(array.numbers) > 0 || len(array.values) > values {
			t.Errorf("%d places and %d of %d values are left", len(want), len(array.numbers), len(array.values))
		}
	})
}
