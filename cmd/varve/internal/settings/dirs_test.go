package settings

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDropDir(t *testing.T) {
	const inList = "[chunkd]\ndirs-file = 'LIST'\n"
	for _, c := range []struct{ settings, list, want string }{
		{"[chunkd]\n# dirs = [\"/a\"]\ndirs = [\"/a\", '/ab'] # two\n", "", "[chunkd]\n# dirs = [\"/a\"]\ndirs = ['/ab'] # two\n"},
		{"\uFEFF[chunkd]\r\nssd = \"/a\"\r\ndirs = [\r\n\"/b\",\r\n\"*/a/ [fast]\"]\r\n", "",
			"\uFEFF[chunkd]\r\nssd = \"/a\"\r\ndirs = [\r\n\"/b\",\r\n]\r\n"},
		{"[chunkd]\ndirs = ['/a', '/b', '/a/']\n", "", "[chunkd]\ndirs = ['/b', ]\n"},
		{"[chunkd]\ndirs = ['/b']\n", "", "[chunkd]\ndirs = ['/b']\n"},
		{inList, "# /a\r\n/b/a\r\n *~ /a \r\n/c", "# /a\r\n/b/a\r\n/c"},
		{inList, "/a\n", "by hand"},
		{"[chunkd]\ndirs = [\"/\\u0061\", '/b']\n", "", "by hand"},
	} {
		dir := t.TempDir()
		settings, list := filepath.Join(dir, "varve.toml"), filepath.Join(dir, "list")
		edited := map[bool]string{false: settings, true: list}[c.list != ""]
		for name, text := range map[string]string{settings: strings.Replace(c.settings, "LIST", list, 1), list: c.list} {
			if err := os.WriteFile(name, []byte(text), 0o640); err != nil {
				t.Fatal(err)
			}
		}
		before, _ := os.Stat(edited)
		_, err := DropDir(settings, "/a")
		got, _ := os.ReadFile(edited)
		after, _ := os.Stat(edited)
		left, _ := os.ReadDir(dir)
		if string(got) != c.want && (err == nil || !strings.HasSuffix(err.Error(), c.want)) ||
			after.Mode() != before.Mode() || len(left) != 2 {
			t.Errorf("%q %q: %q, %v, %v, %v; want %q", c.settings, c.list, got, err, after.Mode(), left, c.want)
		}
	}
}
