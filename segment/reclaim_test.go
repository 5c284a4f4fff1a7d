package segment

import (
	"errors"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/status"
)

// A store that writes have filled takes its chunk.ReclaimRoom, as often as that is given back, and no more.
func TestFullStoreHasRoomToReclaim(t *testing.T) {
	onDisks(t, func(t *testing.T, d engine.Disk) {
		cfg := smallConfig(d)
		cfg.Limit = 48 * 256 << 10
		s, data, next := mustOpen(t, cfg), fill(16<<10, 7), chunk.ID(1)
		fillUp := func(put func() error) (made []chunk.ID) {
			for ; ; next++ {
				if err := put(); errors.Is(err, status.NoSpace) {
					return made
				} else if err != nil {
					t.Fatal(err)
				}
				made = append(made, next)
			}
		}
		write := func(reclaim bool) error {
			_, err := s.Write(Write{Chunk: next, Version: 1, Create: true, Data: data, Reclaim: reclaim})
			return err
		}
		copyIn := func() error {
			imp, err := s.Begin(next, 1)
			if err != nil {
				return err
			}
			defer imp.Abort()
			imp.Reclaim()
			if err := imp.Write(0, data, nil); err != nil {
				return err
			}
			return imp.Commit()
		}
		old := fillUp(func() error { return write(false) })
		for round := range 6 {
			made := fillUp([]func() error{func() error { return write(true) }, copyIn}[round%2])
			sp := s.Space()
			if most := sp.Total + chunk.ReclaimRoom(sp.Total); sp.Used > most || sp.Used < most-2*uint64(len(data)) {
				t.Fatalf("round %d: after %d chunks the store has %+v", round, len(made), sp)
			}
			var gone, kept []chunk.ID
			for i, id := range old {
				if i%8 == 0 && len(gone) < len(made) {
					gone = append(gone, id)
				} else {
					kept = append(kept, id)
				}
			}
			if err := s.Delete(gone); err != nil {
				t.Fatal(err)
			}
			if old = append(kept, made...); !errors.Is(write(false), status.NoSpace) {
				t.Fatal("a write takes the room")
			}
		}
	})
}
