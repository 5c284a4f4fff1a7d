package segment

import (
	"testing"

	"github.com/varvefs/varve/engine"
)

// A small read waits for the job that has the disk, so beside small reads a stream's runs are read in halves.
func TestRunsAreShortBesideSmallReads(t *testing.T) {
	p := newSpindle(t, engine.HDD)
	p.streams(1, 2*spindleRun)
	p.mu.Lock()
	p.sched.queue.Request(p.sched.now(), true)
	p.mu.Unlock()
	first := p.ops(func() { p.get(1, spindleRun, spindlePart) })
	rest := p.ops(func() {
		for part := 1; part < runParts; part++ {
			p.get(1, spindleRun+part*spindlePart, spindlePart)
		}
	})
	if first.BytesRead > spindleRun*3/4 || first.Reads+rest.Reads > 3 {
		t.Errorf("the first part of a run is read with %+v, and the others with %+v", first, rest)
	}
}
