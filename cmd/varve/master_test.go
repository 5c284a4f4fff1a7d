package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/internal/daemon/datadir"
	"github.com/varvefs/varve/master"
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

func TestMasterRefusesNewerChangelog(t *testing.T) {
	file, write := settingsFile(t)
	write("[master]\ndir = 'DIR/m'\nstate = ''\nhttp = ''\nclients = '127.0.0.1:0'\nchunkservers = '127.0.0.1:0'")
	m, err := master.Start(master.Config{
		Dir: filepath.Dir(file) + "/m", Key: make([]byte, 32), ClientAddr: "127.0.0.1:0", ServerAddr: "127.0.0.1:0",
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := m.Log().Propose(append([]byte{0xff, 0x3f}, make([]byte, 32)...), nil); err != nil {
		t.Fatal(err)
	}
	<-m.Done()
	err = execute(t.Context(), "master", "--config", file)
	if !errors.As(err, &daemon.Refusal{}) || !strings.Contains(err.Error(), "written by a newer release") {
		t.Error(err)
	}
}
