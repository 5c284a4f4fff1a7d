package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/spf13/cobra"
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
		if _, err := readKey(filepath.Join(dir, name)); err != nil {
			t.Error(err)
		}
	}
	makes("file")
	t.Setenv("VARVE_CLUSTER_KEY_FILE", dir+"/variable")
	makes("variable")
	makes("flag", "--key-file", dir+"/flag")
}

// TestUpKeepsToItsCluster: its daemons get nothing that leads to another cluster, or that overrides a flag.
func TestUpKeepsToItsCluster(t *testing.T) {
	kept := []string{"PATH=/bin", "VARVE_MASTER_TRASH_TIME=0", "VARVE_CHUNKD_BACKEND=posix"}
	environ := append([]string{
		"VARVE_CLUSTER_KEY_FILE=/k", "VARVE_MASTER_DIR=/m", "VARVE_CHUNKD_MASTERS=elsewhere", "VARVE_MASTER_VIP=192.0.2.1/32", "VARVE_CHUNKD_LIMIT=1T",
	}, kept...)
	if got := childEnviron(environ, func(flag string) bool { return flag == "limit" }); !slices.Equal(got, kept) {
		t.Errorf("%v", got)
	}
}

// TestToolBesideUp: a tool that is sent to the masters of other hosts does not take the key of a running 'varve up'.
func TestToolBesideUp(t *testing.T) {
	t.Setenv("XDG_RUNTIME_DIR", t.TempDir())
	config := filepath.Join(t.TempDir(), "client.toml")
	if err := os.WriteFile(config, []byte("[cluster]\nkey-file = \"/of/up\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := (runningUp{Pid: os.Getpid(), Config: config}).leaveNote(); err != nil {
		t.Fatal(err)
	}
	for masters, ofUp := range map[string]bool{"127.0.0.1:9521": true, "localhost": true, "192.0.2.1": false} {
		for _, byFlag := range []bool{false, true} {
			c := &cobra.Command{}
			s := addSettings(c, "cluster")
			t.Setenv("VARVE_CLUSTER_MASTERS", masters)
			if byFlag {
				t.Setenv("VARVE_CLUSTER_MASTERS", "127.0.0.1")
				if err := c.Flags().Set("masters", masters); err != nil {
					t.Fatal(err)
				}
			}
			if f, err := s.loadTool(c, ""); err != nil || (f.Cluster.KeyFile == "/of/up") != ofUp {
				t.Errorf("%s (by flag: %v): %+v, %v", masters, byFlag, f, err)
			}
		}
	}
}
