package writeback

import (
	"testing"

	"github.com/varvefs/varve/wire"
)

func TestWhatCloseWaitsFor(t *testing.T) {
	for _, c := range []struct {
		had     uint64
		written int
		light   bool
	}{{0, 512 << 10, true}, {0, 512<<10 + 1, false}, {1, 64 << 10, true}, {1, 64<<10 + 1, false}} {
		f := New(&Config{Memory: &pool{}, Patience: 1 << 62, MaxDirty: 1e9}, 1, c.had, 0)
		if f.Write(1, 0, make([]byte, c.written), false); f.Light() != c.light {
			t.Errorf("%+v: it is the other way round", c)
		}
		if f.chunks[0].notes.sent = []wire.Note{{Size: 1}}; f.Light() != (c.written <= 64<<10) {
			t.Errorf("%+v: a file whose size the replicas have counts as new", c)
		}
	}
}
