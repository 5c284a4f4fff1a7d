package state

import (
	"maps"

	"github.com/varvefs/varve/internal/data/class"
)

// sizes is the bytes that files have, and those of them that lie in short chunks.
type sizes struct{ all, short uint64 }

func (w *weight) sizes() sizes { return sizes{w.filled(), w.short} }

func (z sizes) real(price class.Price) uint64 { return price.Of(z.all, z.short) }

// classSizes has the sizes of the files that users and groups have in each named class. Sums of owners leave the real
// size of those files out, since it changes with the class. No size in it is 0. It is not in images.
type classSizes map[QuotaOf]map[uint8]sizes

// fixedPrice is the price of a class for a sum that is kept: none for a named class, whose sizes are in a classSizes.
func fixedPrice(number uint8) class.Price {
	if number >= FirstNamedClass {
		return class.Price{}
	}
	return class.Of(number).Price()
}

// change adds to the size that an owner has in a class, and takes from it.
func (z classSizes) change(of QuotaOf, number uint8, more, less sizes) {
	if number < FirstNamedClass || more == less {
		return
	}
	byClass := z[of]
	if byClass == nil {
		byClass = map[uint8]sizes{}
		z[of] = byClass
	}
	sum := byClass[number]
	sum.all, sum.short = sum.all+more.all-less.all, sum.short+more.short-less.short
	if byClass[number] = sum; sum == (sizes{}) {
		delete(byClass, number)
	}
	if len(byClass) == 0 {
		delete(z, of)
	}
}

// add adds all of other.
func (z classSizes) add(other classSizes) {
	for of, byClass := range other {
		for number, size := range byClass {
			z.change(of, number, size, sizes{})
		}
	}
}

// real is the real size of what an owner has in named classes.
func (z classSizes) real(of QuotaOf, t *classTable) (sum uint64) {
	for number, size := range z[of] {
		sum += size.real(t.price(number))
	}
	return sum
}

func (z classSizes) equal(other classSizes) bool { return maps.EqualFunc(z, other, maps.Equal) }
