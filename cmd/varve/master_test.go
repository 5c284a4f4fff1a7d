package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varvefs/varve/internal/datadir"
)

func TestVoterAwaitsItsDirectory(t *testing.T) {
	for _, role := range []string{"master", "metalogger"} {
		state, settings := t.TempDir(), filepath.Join(t.TempDir(), "varve.toml")
		point, err := filepath.EvalSymlinks(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		note := datadir.MountPoints(state).File(point)
		for name, text := range map[string]string{note: "", settings: "[cluster]\nkey-file = \"" + state + "/no-key\"\n"} {
			if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		c := root()
		c.SetArgs([]string{role, "--config", settings, "--dir", filepath.Join(point, role), "--state", state})
		err = c.Execute()
		if made, _ := os.ReadDir(point); err == nil || !strings.Contains(err.Error(), note) || len(made) > 0 {
			t.Errorf("%s: %v; below the mount point is %v", role, err, made)
		}
	}
}
