package monitoring

import (
	"bytes"
	"os"
	"os/exec"
	"testing"

	"github.com/varvefs/varve/test/process"
)

const files = "../../packaging/monitoring/"

// TestDashboard: the stored file is what the table makes. VARVE_UPDATE=1 writes it.
func TestDashboard(t *testing.T) {
	want, err := Dashboard()
	if err != nil {
		t.Fatal(err)
	}
	if os.Getenv("VARVE_UPDATE") != "" {
		if err := os.WriteFile(files+"grafana.json", want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	have, err := os.ReadFile(files + "grafana.json")
	if err != nil || !bytes.Equal(have, want) {
		t.Errorf("grafana.json is not what the table of panels makes (%v): VARVE_UPDATE=1 go test ./test/monitoring", err)
	}
}

// TestRules has Prometheus judge the rules by made-up figures: which alerts fire, when, and what they say.
func TestRules(t *testing.T) {
	process.Need(t, "promtool")
	t.Setenv("GOGC", "400") // it makes much garbage, and keeps little
	for _, args := range [][]string{{"check", "config", files + "prometheus.yml"}, {"test", "rules", "testdata/alerts.yml"}} {
		if out, err := exec.Command("promtool", args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %v: %v\n%s", args, err, out)
		}
	}
}
