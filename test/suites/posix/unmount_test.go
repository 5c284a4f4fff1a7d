package posix_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig"
)

// TestUnmountLeavesNoLeases: the reply to a create has a lease on the first chunk, and may arrive after the file was
// removed. No such lease may be left after the unmount.
func TestUnmountLeavesNoLeases(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1, Trash: time.Hour})
	m := c.MountWith(t, rig.MountOptions{})
	dir := filepath.Join(m.Dir, "tmp")
	must(t, os.Mkdir(dir, 0o755))
	for i := range 200 {
		name := filepath.Join(dir, fmt.Sprint(i))
		write(t, name, "")
		if i%2 == 0 {
			must(t, os.Remove(name))
		} else {
			must(t, os.Rename(name, filepath.Join(dir, "last")))
		}
	}
	rig.Eventually(t, "only the file that is left may have a chunk", func() bool { return c.Status().Chunks.Total <= 1 })
	m.Stop()
	wantNoWarnings(t, c)
}

// TestUnwrittenChunksAreNoWarning: a killed mount leaves the chunk leases of its empty files, which must cause no
// warning.
func TestUnwrittenChunksAreNoWarning(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	m := c.MountWith(t, rig.MountOptions{})
	for i := range 20 {
		open(t, filepath.Join(m.Dir, fmt.Sprint(i)), os.O_WRONLY|os.O_CREATE)
	}
	rig.Eventually(t, "the files have chunks", func() bool { return c.Status().Chunks.Total > 0 })
	m.Kill()
	m.Start()
	rig.Eventually(t, "the leases have ended", func() bool { return c.Status().Chunks.Total == 0 })
	wantNoWarnings(t, c)
}

// wantNoWarnings checks that the logs of the first chunkserver and the first mount have no warning.
func wantNoWarnings(t *testing.T, c *rig.Cluster) {
	t.Helper()
	for _, name := range []string{"chunkd0.log", "mount0.log"} {
		text, err := os.ReadFile(filepath.Join(c.Dir(), name))
		must(t, err)
		if n := strings.Count(string(text), "order failed") + strings.Count(string(text), "not closed"); n > 0 {
			t.Errorf("%s has %d warnings", name, n)
		}
	}
}
