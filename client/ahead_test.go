package client

import (
	"bytes"
	"testing"

	"github.com/varvefs/varve/chunkd"
)

// TestReadAheadIsCoherent: another mount writes into what a stream has read ahead from hard disks, or has queued for them.
func TestReadAheadIsCoherent(t *testing.T) {
	t.Parallel()
	cl := newTuned(t, 2, false, func(cfg *chunkd.Config) { cfg.DiskKind = "hdd" })
	const mib = 1 << 20
	data := pattern(72*mib, 5)
	f := create(t, cl.connect(nil), "big")
	defer f.Close()
	write(t, f, data, 0)
	if err := f.Sync(bg, false); err != nil {
		t.Fatal(err)
	}
	for _, noShort := range []bool{true, false} {
		g := open(t, cl.connect(func(cfg *Config) { cfg.NoShort = noShort }), "big")
		for off := 0; off < len(data); off += mib {
			if off%(16*mib) == 12*mib {
				for at := off + 100; at < len(data); at += 9 * mib {
					data[at]++
					write(t, f, data[at:at+1], int64(at))
				}
			}
			if !bytes.Equal(read(t, g, int64(off), mib), data[off:off+mib]) {
				t.Fatalf("no short-circuit reads: %v: difference in MiB %d", noShort, off/mib)
			}
		}
		if err := g.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
