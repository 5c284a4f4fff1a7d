package library

import (
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

func TestCallsOnInodes(t *testing.T) {
	cluster := rig.Start(t, rig.Options{Servers: 1})
	keyFile := filepath.Join(t.TempDir(), "cluster.key")
	if err := os.WriteFile(keyFile, []byte(hex.EncodeToString(cluster.Key())+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	text, err := hello(t.Context(), cluster.Masters(), keyFile)
	if err != nil || text != "hello, world\n" {
		t.Fatalf("%q, %v", text, err)
	}
	other := cluster.Client(t)
	n, err := other.Lookup(t.Context(), other.Root(), "hello.txt")
	if err != nil || n.Attr.Size != 13 || n.Attr.Uid != 1000 {
		t.Errorf("another client finds %+v, %v", n.Attr, err)
	}
	if _, err := hello(t.Context(), cluster.Masters(), keyFile); !errors.Is(err, status.Exists) {
		t.Errorf("the second time: %v", err)
	}
}

func TestPageShowsTheExample(t *testing.T) {
	source, err := os.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../../docs/reference/library.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(page), "```go\n"+string(source)+"```\n") {
		t.Error("docs/reference/library.md does not show the code of " + program)
	}
}
