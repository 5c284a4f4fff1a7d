package main

import (
	"go/parser"
	"go/token"
	"strings"
	"testing"
)

// TestOverlay: the edits fit the installed Go and the monitor. Building with them would take minutes.
func TestOverlay(t *testing.T) {
	t.Chdir("../../..")
	files, err := overlay()
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		if _, err := parser.ParseFile(token.NewFileSet(), name, text, 0); err != nil {
			t.Error(err)
		}
	}
}

func TestChangedSource(t *testing.T) {
	for _, text := range []string{"other", "old old"} {
		err := apply(map[string]string{"dir/a.go": text}, "dir", []edit{{"a.go", "old", "new"}})
		if err == nil || !strings.Contains(err.Error(), "dir/a.go has changed") {
			t.Errorf("%q: %v", text, err)
		}
	}
}
