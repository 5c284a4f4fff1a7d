package main

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "write testdata/golden.txt")

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// TestPagesAgree holds the README and the chart to BENCHMARKS.md.
func TestPagesAgree(t *testing.T) {
	const remedy = "differs from BENCHMARKS.md; run 'go run ./perf/figures'"
	t.Chdir("../..")
	s, err := summarize(read(t, benchmarksFile), parts)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"ratios": s.ratios(), "peers": s.peers, "failover": s.failover} {
		if _, got, _, err := cutSection(read(t, readmeFile), name); got != want {
			t.Error("the README's section", name, remedy, err)
		}
	}
	if read(t, chartFile) != chart(s.groups) {
		t.Error(chartFile, remedy)
	}
}

// samples are what each part's commands print. Rows a, b and c are a headline, a gain and a loss.
var samples = map[string][]string{
	"ssd": {`{"rows": [
		{"name": "a", "unit": "MB/s", "value": 300, "machine_cpu": 4, "beside": [{"value": 200, "machine_cpu": 12}]},
		{"name": "b", "unit": "IOPS", "value": 9990, "machine_cpu": 80, "beside": [{"value": 1000, "machine_cpu": 700}]},
		{"name": "c", "unit": "IOPS", "value": 98, "machine_cpu": 900, "beside": [{"value": 100, "machine_cpu": 800}]}]}`},
	"programs": {`[
		{"rows": [{"name": "a", "value": 30}, {"name": "b", "value": 5}, {"name": "c", "value": 8}, {"name": "round_trip", "value": 1.01}]},
		{"rows": [{"name": "a", "value": 300}, {"name": "b", "value": 10}, {"name": "c", "value": 4}, {"name": "round_trip", "value": 0.99}]},
		{"rows": [{"name": "a", "value": 20}, {"name": "b", "value": 5}, {"name": "c", "value": 2}, {"name": "round_trip", "value": 0.05}]},
		{"rows": [{"name": "a", "value": 36}, {"name": "b", "value": 5}, {"name": "c", "value": 14}, {"name": "round_trip", "value": 2}]}]`},
	"mounts": {`Varve
{"rows": [{"name": "a", "unit": "MB/s", "value": 99.9, "max_us": 8000}, {"name": "b", "value": 2}, {"name": "c", "value": 1}]}
MooseFS
{"rows": [{"name": "c", "value": 6}, {"name": "b", "value": 1}, {"name": "a", "value": 100, "max_us": 2000}]}`},
	"hdd": {`{"systems": [
		{"rows": [{"name": "a", "value": 380, "total": {"seconds": 6.5}}, {"name": "b", "value": 2}, {"name": "c", "value": 4}]},
		{"rows": [{"name": "a", "value": 10, "total": {"seconds": 25}}, {"name": "b", "value": 1}, {"name": "c", "value": 1000}]}]}`},
	"peers": {`# Varve 1.0
{"rows": [{"name": "a", "unit": "MB/s", "value": 300}, {"name": "b", "value": 8}, {"name": "c", "value": 5}]}
# First 2.0
{"rows": [{"name": "a", "value": 200}, {"name": "b", "value": 1}, {"name": "c", "value": 5}]}
# Second is left out: its run has failed.
# Third 3.1 with Store 4.2
{"rows": [{"name": "c", "value": 20}, {"name": "b", "value": 8}, {"name": "a", "value": 100}]}
# Fourth is left out: its program is not in PATH.
`},
	"stages": {`{"rows": [
		{"name": "a", "unit": "MB/s", "one_file": {"ceiling": 2500, "stage": "inode"}, "one_mount": {"ceiling": 90000, "stage": "table"},
			"mount_locks": 12, "stages": [{"name": "inode", "one_for": "file", "ceiling": 2500},
			{"name": "table", "one_for": "mount", "ceiling": 90000, "taken": 2}, {"name": "far", "ceiling": 30000}]},
		{"name": "b", "unit": "IOPS", "one_file": {"ceiling": 512345, "stage": "node"}, "one_mount": {"ceiling": 1.2e6, "stage": "table"},
			"mount_locks": 3, "stages": [{"name": "node", "one_for": "file", "ceiling": 512345, "taken": 3},
			{"name": "table", "one_for": "mount", "ceiling": 1.2e6, "taken": 1}, {"name": "idle"}]},
		{"name": "c", "unit": "IOPS", "one_file": {"ceiling": 9000, "stage": "loop"}, "one_mount": {"ceiling": 9000, "stage": "loop"},
			"mount_locks": 0.01, "stages": [{"name": "loop", "one_for": "loop", "ceiling": 560}]}]}`},
	"failover": {`{"stall_ms": 3000, "back_ms": 3100, "sessions": 20}
		{"stall_ms": 1000, "back_ms": 4000, "sessions": 20}
		{"stall_ms": 2000, "back_ms": 2100, "sessions": 20}`, `{"stall_ms": 500, "back_ms": 1500, "sessions": 20}`},
}

func sampleParts() (list []part) {
	for _, p := range parts {
		p.commands = []string{"suite"}
		if p.name != "failover" {
			p.rows = []row{{"a", "headline", true}, {"b", "gain", false}, {"c", "loss <&>", false}}
		}
		list = append(list, p.with("--option"))
	}
	return list
}

func samplePage(t *testing.T) (page string) {
	for _, p := range sampleParts() {
		text, err := p.section("Versions, date.\nMachine.\n", samples[p.name])
		if err != nil {
			t.Fatal(p.name, err)
		}
		page += fmt.Sprintf("<!-- make figures: %s -->\n%s\n<!-- end of %[1]s -->\n", p.name, text)
	}
	return page
}

func TestGolden(t *testing.T) {
	const golden = "testdata/golden.txt"
	page := samplePage(t)
	s, err := summarize(page, sampleParts())
	if err != nil {
		t.Fatal(err)
	}
	got := strings.Join([]string{page, s.ratios(), s.peers, s.failover, chart(s.groups)}, "\n")
	if *rewrite {
		if err := os.WriteFile(golden, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got != read(t, golden) {
		t.Errorf("this differs from %s, which -rewrite renews:\n%s", golden, got)
	}
}

func TestHolesAreRefused(t *testing.T) {
	holes := strings.NewReplacer(`"name": "b"`, `"name": "other"`, `"back_ms": 4000`, `"back_ms": 0`)
	for _, p := range sampleParts() {
		for _, out := range []string{"", holes.Replace(samples[p.name][0])} {
			if text, err := p.section("", []string{out, out}); err == nil {
				t.Errorf("%s accepts %q:\n%s", p.name, out, text)
			}
		}
	}
	for _, lost := range []string{"headline", "0.98", "0.25", "make figures: hdd", "end of ssd"} {
		if _, err := summarize(strings.Replace(samplePage(t), lost, "", 1), sampleParts()); err == nil {
			t.Errorf("a page without %q is accepted", lost)
		}
	}
}

func TestPeersNeedBothSides(t *testing.T) {
	const rows = `{"rows": [{"name": "a", "value": 1}]}` + "\n"
	for _, out := range []string{
		"# Varve 1.0\n" + rows + "# First is left out.\n",
		"# Varve is left out.\n# First 2.0\n" + rows + "# Second 3.0\n" + rows,
	} {
		if table, err := peersTable([]row{{key: "a"}}, []string{out}); err == nil {
			t.Errorf("%q gives %q", out, table)
		}
	}
}
