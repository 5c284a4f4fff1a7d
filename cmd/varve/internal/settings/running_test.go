package settings

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// TestToolBesideUp: a tool that is sent to the masters of other hosts does not take the key of a running 'varve up'.
func TestToolBesideUp(t *testing.T) {
	t.Setenv("XDG_RUNTIME_DIR", t.TempDir())
	config := filepath.Join(t.TempDir(), "client.toml")
	if err := os.WriteFile(config, []byte("[cluster]\nkey-file = \"/of/up\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	remove, err := RunningUp{Pid: os.Getpid(), Config: config}.LeaveNote()
	if err != nil {
		t.Fatal(err)
	}
	defer remove()
	for masters, ofUp := range map[string]bool{"127.0.0.1:9521": true, "localhost": true, "192.0.2.1": false} {
		for _, byFlag := range []bool{false, true} {
			c := &cobra.Command{}
			s := Add(c, "cluster")
			t.Setenv("VARVE_CLUSTER_MASTERS", masters)
			if byFlag {
				t.Setenv("VARVE_CLUSTER_MASTERS", "127.0.0.1")
				if err := c.Flags().Set("masters", masters); err != nil {
					t.Fatal(err)
				}
			}
			if f, err := s.LoadTool(c, ""); err != nil || (f.Cluster.KeyFile == "/of/up") != ofUp {
				t.Errorf("%s (by flag: %v): %+v, %v", masters, byFlag, f, err)
			}
		}
	}
}

// TestUpInAnotherPIDNamespace: the lock on a note decides, not whether a process has its ID here.
func TestUpInAnotherPIDNamespace(t *testing.T) {
	t.Setenv("XDG_RUNTIME_DIR", t.TempDir())
	unseen := RunningUp{Pid: 1 << 30}
	remove, err := unseen.LeaveNote()
	if err != nil {
		t.Fatal(err)
	}
	defer remove()
	stale := filepath.Join(notesDir(), "up-1.json")
	if err := os.WriteFile(stale, []byte(`{"pid":1,"locked":true}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if ups := runningUps(); len(ups) != 1 || ups[0].Pid != unseen.Pid {
		t.Errorf("running: %+v", ups)
	}
	if _, err := os.Stat(stale); err == nil {
		t.Error("the stale note stays")
	}
}

func TestHelpShowsThatSwitchesNeedValues(t *testing.T) {
	c := &cobra.Command{}
	Add(c, "chunkd")
	if help := c.Flags().FlagUsages(); !strings.Contains(help, "--zero-copy true|false ") {
		t.Error(help)
	}
}
