package state

import (
	"maps"

	"github.com/varvefs/varve/internal/class"
)

// classSizes has the sizes of the files that users and groups have in each named class. Sums of owners leave the real
// size of those files out, since it changes with the class. No size in it is 0. It is not in images.
type classSizes map[QuotaOf]map[uint8]uint64

// fixedCopies is the copies of a class for a sum that is kept: none for a named class, whose sizes are in a classSizes.
func fixedCopies(number uint8) uint8 {
	if number >= FirstNamedClass {
		return 0
	}
	return number
}

// change adds to the size that an owner has in a class, and takes from it.
func (z classSizes) change(of QuotaOf, number uint8, more, less uint64) {
	if number < FirstNamedClass || more == less {
		return
	}
	sizes := z[of]
	if sizes == nil {
		sizes = map[uint8]uint64{}
		z[of] = sizes
	}
	if sizes[number] += more - less; sizes[number] == 0 {
		delete(sizes, number)
	}
	if len(sizes) == 0 {
		delete(z, of)
	}
}

// add adds all of other.
func (z classSizes) add(other classSizes) {
	for of, sizes := range other {
		for number, size := range sizes {
			z.change(of, number, size, 0)
		}
	}
}

// real is the real size of what an owner has in named classes.
func (z classSizes) real(of QuotaOf, t *classTable) (sum uint64) {
	for number, size := range z[of] {
		sum += class.Of(t.charged(number)).Cost(size)
	}
	return sum
}

func (z classSizes) equal(other classSizes) bool { return maps.EqualFunc(z, other, maps.Equal) }
