package up

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// TestFreshUntilGoal: a 'varve up' whose first start was interrupted still sets the goal at the next one.
func TestFreshUntilGoal(t *testing.T) {
	dir := t.TempDir()
	for range 2 {
		if fresh, err := prepareKey(dir); !fresh || err != nil {
			t.Fatalf("before the goal is set: fresh %t, %v", fresh, err)
		}
	}
	if err := os.Remove(filepath.Join(dir, freshMark)); err != nil {
		t.Fatal(err)
	}
	if fresh, err := prepareKey(dir); fresh || err != nil {
		t.Fatalf("after it: fresh %t, %v", fresh, err)
	}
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
