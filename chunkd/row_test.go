package chunkd

import (
	"testing"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// TestRowOfWrites: writes that come together go to the disk together, without a Sync, also when the
// last of them is refused.
func TestRowOfWrites(t *testing.T) {
	const writes = 8
	cfg := testConfig(t, newMaster(t), t.TempDir())
	cfg.Metrics = metrics.NewSet()
	s := startWith(t, cfg)
	ready(t, s)
	u := use(t, s)
	u.write(wire.Write{Chunk: 1, Create: true, Sync: true}, data(4096, 0))
	entries := cfg.Metrics.GetOrCreateCounter("varve_segment_entries_total")
	before := entries.Get()

	answers := make(chan error, writes+1)
	for i := range uint32(writes + 1) {
		m, b := wire.Write{Chunk: 1, Off: i * 8192}, data(500, uint64(i))
		if i == writes {
			m.Token = []byte("none")
		}
		u.fill(&m, b)
		u.c.Queue(&m, b, func(r *link.Reply) {
			answers <- r.Err
			r.Free()
		})
	}
	u.c.Flush()
	for i := range writes + 1 {
		if err := <-answers; (err != nil) != (i == writes) {
			t.Fatalf("write %d: %v", i, err)
		}
	}
	eventually(t, "the writes are on their way to the disk", func() bool { return entries.Get() == before+writes })
}
