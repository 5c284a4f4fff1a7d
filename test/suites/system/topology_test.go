package system

import (
	"path/filepath"
	"testing"
)

// TestLoadOfLargeMap: the master parses a large topology map outside its loop, and answers once the map is in force.
func TestLoadOfLargeMap(t *testing.T) {
	c := start(t, "--servers", "1", "--goal", "1", "--limit", "256MiB")
	file := filepath.Join(t.TempDir(), "mfstopology.cfg")
	c.sh(`for i in $(seq 0 7999); do echo 127.$((i/256)).$((i%256)).0/24 r$i; done > ` + file)
	c.says("rules loaded: 8000", "topology", "load", file)
	c.says("r0 (map)", "server", "list")
}
