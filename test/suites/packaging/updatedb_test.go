package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// TestUpdatedbPrune: updatedb refuses a file that sets PRUNEFS twice.
func TestUpdatedbPrune(t *testing.T) {
	for conf, want := range map[string]string{
		"PRUNEPATHS=\"/tmp\"\nPRUNEFS=\"NFS afs\"\n": "PRUNEPATHS=\"/tmp\"\nPRUNEFS=\"fuse.varve NFS afs\"\n", // Debian
		"PRUNEFS = \"9p afs\"\n":                     "PRUNEFS = \"fuse.varve 9p afs\"\n",                     // RHEL
		"# PRUNEFS=\"nfs\"":                          "# PRUNEFS=\"nfs\"\nPRUNEFS=\"fuse.varve\"\n",
	} {
		from, to := filepath.Join(t.TempDir(), "from"), filepath.Join(t.TempDir(), "to")
		if err := os.WriteFile(from, []byte(conf), 0o644); err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command("sh", "../../../packaging/updatedb/prune.sh", from, to).CombinedOutput()
		if got, _ := os.ReadFile(to); err != nil || string(got) != want {
			t.Errorf("%q became %q: %v: %s", conf, got, err, out)
		}
	}
}
