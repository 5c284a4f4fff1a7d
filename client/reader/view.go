package reader

import "context"

// View is the bytes of a Read where they lie in the cache. They do not change, whatever becomes of the file, until Release.
// The zero value has none.
type View struct {
	Parts [][]byte // one after the other

	cache  *cache
	blocks [2]*block
}

// Empty says whether the view has no bytes.
func (v *View) Empty() bool { return v.cache == nil }

// Release ends the view.
func (v *View) Release() {
	for _, b := range v.blocks {
		if b != nil {
			v.cache.put(b)
		}
	}
	*v = View{}
}

// View is Do that spares the copy where blocks have all the bytes. Where they do not, the view is empty and the bytes are where
// Do puts them.
func (rd *Read) View(ctx context.Context) (View, error) {
	v, covered := View{cache: rd.r.cache}, 0
	for _, w := range rd.wants {
		if w.block != nil {
			covered += len(w.dst)
		}
	}
	if covered != rd.bytes || len(rd.wants) > len(v.blocks) {
		return View{}, rd.Do(ctx)
	}
	rd.start()
	for i, w := range rd.wants {
		v.blocks[i] = w.block
	}
	for _, w := range rd.wants {
		if rd.await(ctx, w) != nil {
			return View{}, rd.finish(ctx)
		}
		var zeros int
		if v.Parts, zeros = w.block.piece.appendTo(v.Parts, int(w.block.within(w.off)), len(w.dst)); zeros > 0 {
			clear(w.dst[:zeros])
			v.Parts = append(v.Parts, w.dst[:zeros])
		}
	}
	rd.r.met.bytes.Add(rd.bytes)
	return v, nil
}
