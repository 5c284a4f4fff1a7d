package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/cmd/varve/internal/moosefs"
)

// TestMissingMooseTools: a script must not take it for success that a tool does not exist.
func TestMissingMooseTools(t *testing.T) {
	names := []string{"mfsnosuchtool"}
	for _, tool := range moosefs.Tools() {
		if !tool.Implemented() {
			names = append(names, tool.Name)
		}
	}
	for _, name := range names {
		for _, args := range [][]string{{}, {"-h"}, {"-?"}, {"--help"}, {"--version"}, {"completion", "bash"}, {"help"}, {"-r", "/mnt/d"}} {
			err := run(t.Context(), rootFor(name), args)
			if err == nil || !strings.HasPrefix(err.Error(), "this tool is not there yet; see ") {
				t.Errorf("%s %q: %v", name, args, err)
			}
		}
	}
}

// TestMooseNames: each name is in the table once, and its command is called by it.
func TestMooseNames(t *testing.T) {
	var names []string
	for _, tool := range moosefs.Tools() {
		if slices.Contains(names, tool.Name) {
			t.Errorf("%s is in the table twice", tool.Name)
		}
		names = append(names, tool.Name)
		if c := rootFor(tool.Name); c.Name() != tool.Name {
			t.Errorf("%s is called %s", tool.Name, c.Name())
		}
	}
}
