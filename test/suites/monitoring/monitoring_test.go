package monitoring

import (
	"bytes"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/varvefs/varve/test/rig/process"
)

const files = "../../../packaging/monitoring/"

// TestDashboard checks that the stored dashboard equals what Dashboard generates. VARVE_UPDATE=1 rewrites the file.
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
		t.Errorf("grafana.json is not what the table of panels makes (%v): VARVE_UPDATE=1 go test ./test/suites/monitoring", err)
	}
}

// TestRules has Prometheus judge the rules by made-up figures: which alerts fire, when, and what they say.
func TestRules(t *testing.T) {
	process.Need(t, "promtool")
	t.Setenv("GOGC", "400") // promtool makes much garbage, and keeps little
	for _, args := range [][]string{{"check", "config", files + "prometheus.yml"}, {"test", "rules", "testdata/alerts.yml"}} {
		if out, err := exec.Command("promtool", args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %v: %v\n%s", args, err, out)
		}
	}
}

func read(t *testing.T, name string) string {
	text, err := os.ReadFile(files + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestFitsAnyPrometheus checks that nothing shipped depends on Prometheus's section "global", which the operator sets.
func TestFitsAnyPrometheus(t *testing.T) {
	config, rules := read(t, "prometheus.yml"), read(t, "varve-rules.yml")
	if strings.Contains(config, "global:") || !strings.Contains(config, "    scrape_interval:") {
		t.Error("the job does not have its own interval")
	}
	if timed := regexp.MustCompile(`- name: .*\n +interval: \d+s`).FindAllString(rules, -1); len(timed) != strings.Count(rules, "- name: ") {
		t.Errorf("only these groups have their own interval: %q", timed)
	}
	for _, alert := range regexp.MustCompile(`alert: .*\n`).FindAllString(rules, -1) {
		if strings.Count(rules, alert) > 1 {
			t.Errorf("there is more than one %s", alert)
		}
	}
	for _, target := range regexp.MustCompile(`(\w+):94\d\d[],]`).FindAllStringSubmatch(config, -1) {
		if !strings.Contains(read(t, "../six-machines/hosts"), " "+target[1]+"\n") {
			t.Errorf("%s is no host of the six-machine plan", target[1])
		}
	}
}
