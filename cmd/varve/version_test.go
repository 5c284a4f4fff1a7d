package main

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"testing"
)

func TestVersionOfBuild(t *testing.T) {
	commit := []debug.BuildSetting{{Key: "vcs.revision", Value: "5b11716c"}, {Key: "vcs.modified", Value: "true"}}
	for _, c := range []struct {
		info *debug.BuildInfo
		want string
	}{
		{nil, "unknown"},
		{&debug.BuildInfo{Main: debug.Module{Version: "v1.2.0"}}, "v1.2.0"},
		{&debug.BuildInfo{Main: debug.Module{Version: "(devel)"}, Settings: commit}, "5b11716c+dirty"},
		{&debug.BuildInfo{Main: debug.Module{Version: "(devel)"}, Settings: commit[:1]}, "5b11716c"},
		{&debug.BuildInfo{}, "unknown"},
	} {
		if got := versionOf(c.info); got != c.want {
			t.Errorf("%+v: got %s, want %s", c.info, got, c.want)
		}
	}
}

// TestPages: each name that packages link to the binary is a command, with a manual page.
func TestPages(t *testing.T) {
	dir := t.TempDir()
	c := root()
	c.SetArgs([]string{"man", dir})
	if err := c.Execute(); err != nil {
		t.Fatal(err)
	}
	for _, name := range append([]string{"varve", "varve-goal-set"}, linkNames()...) {
		pages, err := filepath.Glob(filepath.Join(dir, "man[18]", name+".[18]"))
		if err != nil || len(pages) != 1 {
			t.Errorf("pages of %s: %v, %v", name, pages, err)
			continue
		}
		if text, err := os.ReadFile(pages[0]); err != nil || len(text) < 200 {
			t.Errorf("%s: %q, %v", pages[0], text, err)
		}
	}
}
