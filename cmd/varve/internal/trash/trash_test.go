package trash

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestFindTrashed: what was removed is asked for at the nearest directory that is left.
func TestFindTrashed(t *testing.T) {
	root := t.TempDir()
	if err := os.MkdirAll(filepath.Join(root, "proj", ".trash"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(root, "proj", "new.c"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("proj", filepath.Join(root, "current")); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]Place{
		"current":            {Dir: "/", Rest: "current"},
		"current/a.c":        {Dir: "current", Rest: "a.c"},
		"proj":               {Dir: "proj"},
		"proj/":              {Dir: "proj"},
		"proj/gone/deep/a.c": {Dir: "proj", Rest: "gone/deep/a.c"},
		"proj/new.c":         {Dir: "proj", Rest: "new.c"},      // an older file with this name
		"proj/.trash/a.c":    {Dir: "proj/.trash", Rest: "a.c"}, // an ordinary directory
		".trash/a.c":         {Dir: "/", Rest: ".trash/a.c"},    // one that was removed
	} {
		want.Dir = filepath.Join(root, want.Dir)
		got := Find(filepath.Join(root, path))
		if got.Dir = filepath.Clean(got.Dir); got != want {
			t.Errorf("%s: %+v, want %+v", path, got, want)
		}
	}
	for path, rest := range map[string]string{"varve:/": "", "varve:/a//b/": "a/b", "varve:/.trash/a": "a", "varve:/a/.trash": "a/.trash"} {
		if got := Find(path); got != (Place{Dir: "varve:/", Rest: rest}) {
			t.Errorf("%s: %+v, want %q", path, got, rest)
		}
	}
}

// TestEmptyArguments: an unset variable of a script purges nothing.
func TestEmptyArguments(t *testing.T) {
	for _, args := range [][]string{{"purge", ""}, {"purge", "--user", "", "."}, {"restore", "--until", " ", "."}, {"list", ""}} {
		c := Command()
		c.SilenceErrors, c.SilenceUsage = true, true
		if c.SetArgs(args); !strings.Contains(fmt.Sprint(c.Execute()), "is empty") {
			t.Errorf("%q is not refused", args)
		}
	}
}
