package segment

import (
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/status"
)

// starving is a disk whose process may have no descriptors left.
type starving struct {
	engine.Disk
	on atomic.Bool
}

func (d *starving) Create(name string, size int64) (engine.File, error) {
	if d.on.Load() {
		return nil, syscall.EMFILE
	}
	return d.Disk.Create(name, size)
}

// TestNoDescriptors: a write that needs a container which cannot be opened is refused, the disk does not count as full,
// and all goes on when there are descriptors again.
func TestNoDescriptors(t *testing.T) {
	d := &starving{Disk: sim.New(sim.Config{})}
	cfg := smallConfig(d)
	cfg.Limit *= 4
	s := mustOpen(t, cfg)
	defer func() { _ = s.Close() }()
	total, next := s.Space().Total, chunk.ID(0)
	write := func() error {
		next++
		ticket, err := s.Write(Write{Chunk: next, Version: 1, Create: true, Data: fill(100_000, 1)})
		if err != nil {
			return err
		}
		return ticket.Wait()
	}
	d.on.Store(true)
	var err error
	for err == nil {
		err = write()
	}
	if status.CodeOf(err) != status.Busy || s.Space().Total != total {
		t.Fatalf("%v; %d bytes of %d are left as the disk's size", err, s.Space().Total, total)
	}
	d.on.Store(false)
	for deadline := time.Now().Add(time.Minute); write() != nil; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("writes are still refused")
		}
	}
}
