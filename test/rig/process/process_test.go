package process

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestMain(m *testing.M) { os.Exit(Isolate(m)) }

const endVariable = "VARVE_TEST_END"

// TestVictim passes, fails or panics, as TestIsolateReportsFailures selects through the environment.
func TestVictim(t *testing.T) {
	switch how := os.Getenv(endVariable); how {
	case "an error":
		t.Error(how)
	case "a panic":
		panic(how)
	}
}

func TestIsolateReportsFailures(t *testing.T) {
	for _, how := range []string{"", "an error", "a panic"} {
		cmd := exec.Command(os.Args[0], "-test.v", "-test.run=Victim/(a|Isolate)|Kill")
		cmd.Env = append(os.Environ(), isolatedVariable+"=", endVariable+"="+how)
		out, err := cmd.CombinedOutput()
		said := string(out)
		if (err == nil) != (how == "") || !strings.Contains(said, how) || strings.Count(said, "PASS: TestKill") != 1 {
			t.Errorf("with %q: %v\n%s", how, err, said)
		}
	}
}

func TestKill(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	for range 2 { // the second process must not see the first one's output in the shared log
		p, err := Start(nil, log, exec.Command("sh", "-c", "sleep 1000 & echo ready; wait"))
		if err == nil {
			err = p.AwaitLog("ready")
		}
		if err != nil {
			t.Fatal(err)
		}
		child := p.Child()
		if p.Kill(); child == 0 || !Ended(child) || p.AwaitLog("more") == nil || p.Log() != "ready\n" {
			t.Errorf("child %d, log %q", child, p.Log())
		}
	}
}
