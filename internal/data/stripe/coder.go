package stripe

import (
	"errors"
	"sync"

	"github.com/klauspost/reedsolomon"
)

// ErrTooFew says that fewer than K parts are there.
var ErrTooFew = errors.New("too few parts of the stripe are left")

// coders has a coder for each geometry, made at its first use. Coders are safe for concurrent use.
var coders = func() (all [MaxK + 1][MaxM + 1]func() reedsolomon.Encoder) {
	for k := MinK; k <= MaxK; k++ {
		for m := MinM; m <= MaxM; m++ {
			all[k][m] = sync.OnceValue(func() reedsolomon.Encoder {
				coder, err := reedsolomon.New(k, m, reedsolomon.WithCauchyMatrix(), reedsolomon.WithMaxGoroutines(1))
				must(err)
				return coder
			})
		}
	}
	return all
}()

func must(err error) {
	if err != nil {
		panic("BUG: " + err.Error())
	}
}

// Encode computes parity. shards has the same range of each part, all of one length that is not 0: those of the data
// parts are read, and the others are overwritten. g must be Valid.
func (g Geometry) Encode(shards [][]byte) { must(coders[g.K][g.M]().Encode(shards)) }

// Decode computes the missing data parts. shards is as for Encode, with length 0 for each part that is missing; such a
// shard's capacity is used if it suffices. The result is to be checked against the Sums.
func (g Geometry) Decode(shards [][]byte) error {
	present := 0
	for _, s := range shards {
		present += min(len(s), 1)
	}
	if present < int(g.K) {
		return ErrTooFew
	}
	must(coders[g.K][g.M]().ReconstructData(shards))
	return nil
}
