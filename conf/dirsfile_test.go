package conf

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDirsFile(t *testing.T) {
	for _, k := range []struct{ dirs, text, want string }{
		{"", "\uFEFF# disks\r\n\r\n/mnt/a\r\n *~ /mnt/my disk [fast] \r\n</mnt/c",
			"/mnt/a|*/mnt/my disk [fast]|</mnt/c"},
		{"/own", "/mnt/a\n", "/own|/mnt/a"},
		{"", "# none\n", "names no disk"},
		{"", "/mnt/a\n/mnt/b -5GiB\n", `:2: a disk cannot have a limit of its own; remove "-5GiB"`},
		{"", "/mnt/a # old\n", ":1: a comment"},
		{"", "*\n", "no absolute path"},
	} {
		c := Default().Chunkd
		if c.DirsFile = filepath.Join(t.TempDir(), "mfshdd.cfg"); k.dirs != "" {
			c.Dirs = []string{k.dirs}
		}
		if err := os.WriteFile(c.DirsFile, []byte(k.text), 0o600); err != nil {
			t.Fatal(err)
		}
		err := c.ReadDirsFile()
		if err == nil && strings.Join(c.Dirs, "|") != k.want || err != nil && !strings.Contains(err.Error(), k.want) {
			t.Errorf("%q: %q, %v; want %s", k.text, c.Dirs, err, k.want)
		}
	}
}
