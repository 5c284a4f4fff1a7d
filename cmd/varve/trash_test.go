package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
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
	for path, want := range map[string]trashPlace{
		"current":            {dir: "/", rest: "current"},
		"current/a.c":        {dir: "current", rest: "a.c"},
		"proj":               {dir: "proj"},
		"proj/":              {dir: "proj"},
		"proj/gone/deep/a.c": {dir: "proj", rest: "gone/deep/a.c"},
		"proj/new.c":         {dir: "proj", rest: "new.c"},      // an older file with this name
		"proj/.trash/a.c":    {dir: "proj/.trash", rest: "a.c"}, // an ordinary directory
		".trash/a.c":         {dir: "/", rest: ".trash/a.c"},    // one that was removed
	} {
		want.dir = filepath.Join(root, want.dir)
		got := findTrashed(filepath.Join(root, path))
		if got.dir = filepath.Clean(got.dir); got != want {
			t.Errorf("%s: %+v, want %+v", path, got, want)
		}
	}
	for path, rest := range map[string]string{"varve:/": "", "varve:/a//b/": "a/b", "varve:/.trash/a": "a", "varve:/a/.trash": "a/.trash"} {
		if got := findTrashed(path); got != (trashPlace{dir: "varve:/", rest: rest}) {
			t.Errorf("%s: %+v, want %q", path, got, rest)
		}
	}
}

// TestEmptyArguments: an unset variable of a script purges nothing.
func TestEmptyArguments(t *testing.T) {
	for _, args := range [][]string{{"purge", ""}, {"purge", "--user", "", "."}, {"restore", "--until", " ", "."}, {"list", ""}} {
		c := trashCommand()
		c.SilenceErrors, c.SilenceUsage = true, true
		if c.SetArgs(args); !strings.Contains(fmt.Sprint(c.Execute()), "is empty") {
			t.Errorf("%q is not refused", args)
		}
	}
}

// TestTopLevel: like ls, a list without options has what lies directly in a directory.
func TestTopLevel(t *testing.T) {
	list := []wire.TrashEntry{
		{Ino: 1, Path: "proj/a.c", Kind: "file", Size: 1, Removed: 5},
		{Ino: 2, Path: "proj/sub/b.c", Kind: "file", Size: 2, Removed: 9},
		{Ino: 3, Path: "proj/sub/deep/c.c", Kind: "file", Size: 3, Removed: 7},
	}
	got := topLevel(list, "proj")
	want := []wire.TrashEntry{list[0], {Path: "proj/sub", Kind: "directory", Size: 5, Removed: 9}}
	if !slices.Equal(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestOneOfSame(t *testing.T) {
	list := []wire.TrashEntry{
		{Ino: 1, Path: "d/main (1).c", Was: "main.c", Removed: 5}, {Ino: 2, Path: "d/main.c", Removed: 9}, {Ino: 3, Path: "d/other", Removed: 1},
	}
	for which, want := range map[string][]uint64{"A": {1, 2, 3}, "e": {1, 3}, "L": {2, 3}, "N": {3}} {
		var got []uint64
		for _, e := range oneOfSame(slices.Clone(list), which) {
			got = append(got, e.Ino)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", which, got, want)
		}
	}
}

func TestReadInodes(t *testing.T) {
	if got, err := readInodes(strings.NewReader("2\n7\n4294967297\n")); err != nil || !slices.Equal(got, []uint64{7, 4294967297}) {
		t.Errorf("%v, %v", got, err)
	}
	for _, text := range []string{"", "2\n7\n", "1\nx\n"} {
		if got, err := readInodes(strings.NewReader(text)); err == nil {
			t.Errorf("%q is taken for %v", text, got)
		}
	}
}
