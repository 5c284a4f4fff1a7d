package reader

import (
	"slices"
	"testing"
)

// TestView: reads across blocks and behind the valid bytes are right, and a view outlives the capability. Of a file that is larger
// than the cache nothing stays behind the stream.
func TestView(t *testing.T) {
	data := random(12 * blockSize)
	r, f := newTestReader(t, func(cfg *Config) { cfg.NoShort = true }, startServer(t, data))
	r.Limit(Limits{Cache: 11 * blockSize, Ahead: 2 * blockSize})
	f.loc.Valid = 10*blockSize + 5
	want := slices.Concat(data[:f.loc.Valid], make([]byte, len(data)-int(f.loc.Valid)))
	for _, forget := range []bool{false, true} {
		s := new(Stream)
		for off := 0; off < len(data); off += 3 * blockSize / 4 {
			f.Lock()
			rd := r.Plan(f, s, make([]byte, 3*blockSize/4), int64(off))
			f.Unlock()
			v, err := rd.View(bg)
			if err != nil || v.Empty() {
				t.Fatalf("no view at %d: %v", off, err)
			}
			if forget && off == 3*blockSize {
				r.Forget(f)
			}
			same(t, slices.Concat(v.Parts...), want[off:][:3*blockSize/4])
			v.Release()
		}
		eventually(t, "the cache is empty", func() bool { return forget || r.cache.size() == 0 })
	}
}
