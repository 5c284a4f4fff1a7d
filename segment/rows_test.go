package segment

import (
	"testing"

	"github.com/varvefs/varve/engine"
)

// Also for a new directory, a checkpoint takes only the rows that have changed while it keeps writes waiting.
func TestCheckpointBeginsWithDirtyRows(t *testing.T) {
	p := newSpindle(t, engine.HDD)
	for len(p.segs) < 3*rowsAtOnce {
		p.free.putSpare(p.addContainer(nil)...)
	}
	c := &p.checkpoints
	p.must(c.take(false))
	a := c.begin(nil, nil)
	var clean directoryCount
	for _, records := range a.clean {
		d := decoder{b: records, segments: a.count, segSize: p.segSize}
		p.must(d.records(&clean))
	}
	if !a.whole || len(a.segments) > 2*c.resident.segments || clean.segments+len(a.segments) != len(p.segs) {
		t.Errorf("of %d rows %d are taken at once, and %d before", len(p.segs), len(a.segments), clean.segments)
	}
}
