package segment

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/internal/daemon/checks"
)

// readOnlyDirectory is a disk on which no file can be made.
type readOnlyDirectory struct{ engine.Disk }

func (readOnlyDirectory) Create(string, int64) (engine.File, error) { return nil, syscall.EIO }

func TestFailingWorkIsReported(t *testing.T) {
	for kind, work := range map[checks.Kind]func(*Store){
		checks.Checkpoint: func(s *Store) { s.checkpoints.urgent = true; s.checkpoints.takeIfDue() },
		checks.Superblock: func(s *Store) { _ = s.changeSuper(func(*super) {}) },
		checks.Container:  func(s *Store) { _ = s.grow() },
		checks.Prepare:    func(s *Store) { s.prepareOne() },
		checks.Clean: func(s *Store) {
			for _, g := range s.segs {
				if g.emptiable() {
					s.picker.evict(g)
				}
			}
			s.cleaner.clean()
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, string(kind), 1, blockSize)
			for id := range chunk.ID(22) {
				w.must(w.write(Write{Chunk: id + 1, Version: 1, Create: true, Data: w.fill(int(w.s.partMax))}))
				w.disk.Drain()
			}
			w.must(w.s.grow())
			w.s.checks, w.s.disk = new(checks.Set), readOnlyDirectory{w.s.disk}
			fault := sim.Fault{Effect: sim.Fail}
			if kind == checks.Clean { // failed writes would take the whole disk out
				fault.Kinds = []engine.Kind{engine.Read}
			}
			w.disk.Inject(fault)
			for range 5 {
				work(w.s)
				time.Sleep(time.Minute)
			}
			named := func(f checks.Failure) bool { return f.Kind == kind && strings.Contains(f.Cause, "input/output") }
			if list := w.s.checks.Failures(); !slices.ContainsFunc(list, named) {
				t.Errorf("%s is not among %v", kind, list)
			}
		})
	}
}
