package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// advisedCommand is a command that the master advises in its status.
var advisedCommand = regexp.MustCompile(`\bCommand\b[^"\n]*"(varve [^"]*)"`)

// TestAdvisedCommands: what the master tells operators to run is a command of this program, with arguments that it takes.
func TestAdvisedCommands(t *testing.T) {
	files, err := filepath.Glob("../../master/*.go")
	if err != nil {
		t.Fatal(err)
	}
	inner, err := filepath.Glob("../../master/internal/*/*.go")
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for _, name := range append(files, inner...) {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		for _, m := range advisedCommand.FindAllStringSubmatch(string(text), -1) {
			found++
			line := strings.ReplaceAll(m[1], "%d", "2")
			if strings.HasSuffix(line, " ") {
				line += "0123456789abcdef" // a chunkserver
			}
			c, args, err := root().Find(strings.Fields(line)[1:])
			if err == nil {
				err = c.ParseFlags(args)
			}
			if err == nil {
				err = c.ValidateArgs(c.Flags().Args())
			}
			if err != nil || !c.Runnable() {
				t.Errorf("%s advises %q: %v", name, line, err)
			}
		}
	}
	if found < 5 {
		t.Errorf("only %d commands were found", found)
	}
}
