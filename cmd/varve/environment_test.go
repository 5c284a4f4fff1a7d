package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/varvefs/varve/internal/security/keyfile"
)

// TestInitHonoursSettings: the flag overrides the variable, and the variable the file.
func TestInitHonoursSettings(t *testing.T) {
	dir := t.TempDir()
	config := filepath.Join(dir, "varve.toml")
	if err := os.WriteFile(config, []byte("[cluster]\nkey-file = \""+dir+"/file\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	makes := func(name string, args ...string) {
		t.Helper()
		if err := run(t.Context(), root(), append([]string{"init", "--config", config}, args...)); err != nil {
			t.Fatal(err)
		}
		if _, err := keyfile.Read(filepath.Join(dir, name)); err != nil {
			t.Error(err)
		}
	}
	makes("file")
	t.Setenv("VARVE_CLUSTER_KEY_FILE", dir+"/variable")
	makes("variable")
	makes("flag", "--key-file", dir+"/flag")
}
