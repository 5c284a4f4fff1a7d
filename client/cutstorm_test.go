package client

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/varvefs/varve/test/rig/seeds"
)

// TestCutsAndKills truncates, writes and syncs files while chunkservers are killed. Every call
// must come back, and what is read must be what was written.
func TestCutsAndKills(t *testing.T) { seeds.Run(t, testCutsAndKills) }

func testCutsAndKills(t *testing.T, seed uint64) {
	if testing.Short() {
		t.Skip("starts processes; not with -short")
	}
	cl := startCluster(t, 3, true)
	a := cl.connect(nil)
	plan := stormPlan{seed: seed, workers: 4, rounds: seeds.Count(6, 30), steps: 3, disturb: cl.bounce}
	if n, err := strconv.Atoi(os.Getenv("VARVE_CUTS")); err == nil {
		plan.rounds = 3 * n // about n seconds
	}
	var files atomic.Int64
	plan.run(t, func(_ int, rnd *rand.Rand) error { return cutAndWrite(t, a, rnd, fmt.Sprint("f", files.Add(1))) })
	t.Logf("%d files", files.Load())
}

// cutAndWrite does random things to one file and compares it with a model.
func cutAndWrite(t *testing.T, c *Client, rnd *rand.Rand, name string) error {
	const most = 300000
	f := create(t, c, name)
	defer f.Close()
	var model []byte
	grow := func(n int) { model = append(model, make([]byte, max(0, n-len(model)))...) }
	for range 40 {
		switch off := rnd.IntN(most); rnd.IntN(6) {
		case 0, 1:
			truncate(t, c, f.Ino(), uint64(off))
			grow(off)
			model = model[:off]
		case 2:
			if err := f.Sync(bg, rnd.IntN(2) == 0); err != nil {
				return err
			}
		default:
			p := pattern(8+rnd.IntN(1<<rnd.IntN(16)), rnd.Uint64())
			if _, err := f.WriteAt(bg, p, int64(off), WriteFlags{Sync: rnd.IntN(3) == 0}); err != nil {
				return err
			}
			grow(off + len(p))
			copy(model[off:], p)
		}
	}
	if got := read(t, f, 0, len(model)+1); !bytes.Equal(got, model) {
		return fmt.Errorf("%s: what is read is not what was written", name)
	}
	return nil
}
