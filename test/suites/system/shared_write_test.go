package system

import (
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/seeds"
)

// used is how many bytes the chunkservers have in all.
func (c *cluster) used() (sum uint64) {
	for _, s := range c.status().Servers {
		sum += s.Used
	}
	return sum
}

// TestFirstWriteToSharedChunk writes 4 KiB in turn to chunks that a snapshot shares, and to others. The former must
// take no more space. The times are only logged.
func TestFirstWriteToSharedChunk(t *testing.T) {
	chunks := seeds.Count(1, 3)
	c := start(t)
	var files []*os.File
	for i, name := range []string{"shared", "other"} {
		f, err := os.OpenFile(filepath.Join(c.mnt, name), os.O_RDWR|os.O_CREATE, 0o644)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if _, err := io.CopyN(f, rand.NewChaCha8([32]byte{byte(i)}), int64(chunks)*chunk.Size); err != nil {
			t.Fatal(err)
		}
		if err := f.Sync(); err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	all := uint64(2 * 2 * chunks * chunk.Size) // two files with two copies
	c.until(time.Minute, "the chunkservers tell what they have", func() bool { return c.used() >= all })
	var took [2][]time.Duration
	share := func(round int) { // also ends the leases on the other file
		c.sh(fmt.Sprintf("%s snapshot $M/shared $M/copy%d; %[1]s snapshot $M/other $M/gone; %[1]s rmsnapshot $M/gone", program, round))
	}
	write := func(round int) {
		for i := range chunks {
			for k, f := range files {
				begun := time.Now()
				if _, err := f.WriteAt(make([]byte, 4096), int64(i)*chunk.Size+int64(round)<<20); err != nil {
					t.Fatal(err)
				}
				if err := f.Sync(); err != nil {
					t.Fatal(err)
				}
				took[k] = append(took[k], time.Since(begun))
			}
		}
	}
	share(0)
	before, written := c.used(), uint64(2*2*chunks*4096)
	write(0)
	c.until(time.Minute, "the chunkservers tell of the writes", func() bool { return c.used() >= before+written })
	more := c.used() - before
	t.Logf("%d bytes were written, and %d more are used", written, more)
	if more > chunk.Size/8 {
		t.Errorf("%d bytes were written, and %d more are used", written, more)
	}
	if !latency.Enforced() {
		return
	}
	took = [2][]time.Duration{} // discard the first times, which include connecting
	for round := range 10 {
		share(round + 1)
		write(round + 1)
	}
	for k := range took {
		slices.Sort(took[k])
	}
	middle := len(took[0]) / 2
	t.Logf("a write took %v where the chunk was shared, and %v elsewhere (medians of %d)", took[0][middle], took[1][middle], len(took[0]))
}
