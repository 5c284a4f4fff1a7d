package state

import "iter"

// item is a key of a tree and its value; value 0: there is none.
type item struct {
	key   uint64
	value uint32
}

// ceiling returns the first item from a key on.
func (f *forest) ceiling(t *tree, from uint64) (found item) {
	f.ascend(t, from, ^uint64(0), func(key uint64, value uint32) bool {
		found = item{key, value}
		return false
	})
	return found
}

// lower returns the last item below a bound.
func (f *forest) lower(t *tree, bound uint64) (found item) {
	f.descend(t, bound, func(key uint64, value uint32) bool {
		found = item{key, value}
		return false
	})
	return found
}

// ascendAll yields the keys of several trees from one on, each with its value in the first tree that has it.
func (f *forest) ascendAll(trees []tree, from uint64) iter.Seq2[uint64, uint32] {
	return mergeTrees(trees, from-1, func(t *tree, last uint64) item { return f.ceiling(t, last+1) },
		func(a, b uint64) bool { return a < b })
}

// descendAll is ascendAll for the keys below a bound, in descending order.
func (f *forest) descendAll(trees []tree, bound uint64) iter.Seq2[uint64, uint32] {
	return mergeTrees(trees, bound, f.lower, func(a, b uint64) bool { return a > b })
}

// mergeTrees yields the items behind start. next finds the one that follows a key in a tree.
func mergeTrees(trees []tree, start uint64, next func(*tree, uint64) item, precedes func(a, b uint64) bool) iter.Seq2[uint64, uint32] {
	return func(yield func(uint64, uint32) bool) {
		heads := make([]item, len(trees))
		for i := range trees {
			heads[i] = next(&trees[i], start)
		}
		for {
			var best item
			for _, h := range heads {
				if h.value != 0 && (best.value == 0 || precedes(h.key, best.key)) {
					best = h
				}
			}
			if best.value == 0 || !yield(best.key, best.value) {
				return
			}
			for i, h := range heads {
				if h.value != 0 && h.key == best.key {
					heads[i] = next(&trees[i], h.key)
				}
			}
		}
	}
}
