package bench

import (
	"strings"
	"testing"
)

// TestBounds: a workload that cannot be measured is refused before it begins.
func TestBounds(t *testing.T) {
	dir := t.TempDir()
	for line, want := range map[string]string{
		"engine --size 1MiB --dir":    "--size wants at least 16MiB",
		"segment --rounds 0 --dir":    "--rounds and --extents more than 0",
		"master --clients 0 --dir":    "--clients and --duration more than 0",
		"stages --duration 0s --dir":  "--duration whole seconds",
		"files --part none":           "--part none: there are",
		"cluster --dir":               "name the hosts",
		"cluster --hosts a,-oX --dir": `"-oX" is no host`,
		"failover --workers 1 --dir":  `"record" not set`,
	} {
		c := Command()
		c.SilenceErrors, c.SilenceUsage = true, true
		c.SetArgs(append(strings.Fields(line), dir))
		if err := c.ExecuteContext(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want ...%s...", line, err, want)
		}
	}
}
