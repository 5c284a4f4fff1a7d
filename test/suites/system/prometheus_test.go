package system

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig/ports"
	"github.com/varvefs/varve/test/suites/monitoring"
)

// prometheus is a real Prometheus server that scrapes a cluster.
type prometheus struct {
	t   *testing.T
	url string
}

// watch starts Prometheus with the shipped rules, but without their "for" delays and their intervals.
func watch(c *cluster, targets map[string][]string) *prometheus {
	t := c.t
	t.Helper()
	dir := t.TempDir()
	rules, err := os.ReadFile("../../../packaging/monitoring/varve-rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	text := regexp.MustCompile(`(?m)^ +(for|interval): .*\n`).ReplaceAll(rules, nil)
	conf := "global: {scrape_interval: 1s, scrape_timeout: 1s, evaluation_interval: 1s}\nrule_files: [rules.yml]\nscrape_configs:\n- job_name: varve\n  static_configs:\n"
	for role, list := range targets {
		conf += fmt.Sprintf("  - {targets: [%s], labels: {role: %s}}\n", strings.Join(list, ", "), role)
	}
	for name, text := range map[string]string{"rules.yml": string(text), "prometheus.yml": conf} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	addr := ports.Free(t)
	c.background("prometheus", "prometheus", "--config.file="+filepath.Join(dir, "prometheus.yml"),
		"--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+addr)
	return &prometheus{t, "http://" + addr}
}

// explained checks that a daemon has a help text for each of its metrics.
func explained(t *testing.T, addr string) {
	t.Helper()
	text := get(t, "http://"+addr+"/metrics")
	metric, suffix := regexp.MustCompile(`^varve_\w+`), regexp.MustCompile(`_(bucket|sum|count)$`)
	for line := range strings.Lines(text) {
		name := metric.FindString(line)
		of := suffix.ReplaceAllString(name, "")
		if name != "" && !strings.Contains(text, "# HELP "+name+" ") && !strings.Contains(text, "# HELP "+of+" ") && !strings.Contains(text, "# HELP "+of+"_classic ") {
			t.Errorf("%s: %s is not in cmd/varve/internal/monitor/metrics.txt", addr, name)
		}
	}
}

// ask gives the labels of the series that a query has.
func (p *prometheus) ask(query string) (list []map[string]string) {
	var reply struct {
		Status string
		Data   struct {
			Result []struct{ Metric map[string]string }
		}
	}
	r, err := http.Get(p.url + "/api/v1/query?query=" + url.QueryEscape(query))
	if err != nil {
		return nil
	}
	defer r.Body.Close()
	if json.NewDecoder(r.Body).Decode(&reply) != nil || reply.Status != "success" {
		return nil
	}
	for _, r := range reply.Data.Result {
		list = append(list, r.Metric)
	}
	return list
}

// fires waits for an alert.
func (p *prometheus) fires(c *cluster, alert string) {
	p.t.Helper()
	c.until(90*time.Second, alert+" fires", func() bool { return p.ask(`ALERTS{alertname="`+alert+`",alertstate="firing"}`) != nil })
}

// TestPrometheus: every query of the dashboard has figures, and the alerts fire when their faults are caused. For
// faults that cannot be made here, as a slow disk, test/suites/monitoring has made-up figures.
func TestPrometheus(t *testing.T) {
	needTool(t, "prometheus")
	c := start(t, "--ha", "--limit", "1GiB")
	text, err := os.ReadFile(filepath.Join(c.Dir, "ports.json"))
	if err != nil {
		t.Fatal(err)
	}
	var at struct {
		HTTP, HTTP2, HTTP3 string
		Metrics            []string
	}
	if err := json.Unmarshal(text, &at); err != nil {
		t.Fatal(err)
	}
	p := watch(c, map[string][]string{"master": {at.HTTP, at.HTTP2}, "metalogger": {at.HTTP3}, "chunkserver": at.Metrics})
	c.until(time.Minute, "Prometheus has asked all daemons", func() bool { return len(p.ask("up == 1")) == 3+len(at.Metrics) })
	// Until the leader has been scraped, no master seems to lead. Alerts about speed depend on the machine.
	c.until(time.Minute, "a cluster that is well has no alerts", func() bool {
		return p.ask(`absent(ALERTS{alertname!~"VarveChangelogSlow|VarveDiskSlow|VarveMasterBusy|VarveFailover"})`) != nil
	})
	for title, red := range monitoring.RedNumbers("varve") {
		c.until(time.Minute, title+" is green", func() bool { return p.ask("absent("+red+")") != nil })
	}
	hideDirectory(c, p)
	starve(c, p) // well before the failover: the metalogger's ports pause for up to a second afterwards

	// Only its first block has this text: the copies may store their blocks in different orders.
	data := append(bytes.Repeat([]byte("All copies of this are damaged. "), 128), make([]byte, 1<<20-4096)...)
	if err := os.WriteFile(filepath.Join(c.mnt, "f"), data, 0o644); err != nil {
		t.Fatal(err)
	}
	c.sh(`sync $M/f; seq 100000 > $M/good; sync $M/good; mkdir $M/d; touch $M/d/1 $M/d/2`)
	c.varve("quota", "set", "--inodes", "1", filepath.Join(c.mnt, "d"))
	if flip(t, c.Dir, data[:4096]) == 0 {
		t.Fatal("the data is on no disk")
	}
	web := ports.Free(t)
	other := c.second("-o", "noshortcircuit", "--http", web)
	if _, err := os.ReadFile(filepath.Join(other, "f")); err == nil {
		t.Error("damaged data was read")
	}
	if _, err := os.ReadFile(filepath.Join(other, "good")); err != nil {
		t.Error(err)
	}
	guest := filepath.Join(t.TempDir(), "guest")
	c.varve("client", "add", "guest", "--path", "/", "--ro", "--expires", "3d", "--out", guest)
	c.second("--credential", guest)
	for _, alert := range []string{
		"VarveQuotaUsedUp", "VarveCredentialExpires", "VarveCopyDamaged", "VarveDataMissing",
	} {
		p.fires(c, alert)
	}
	for _, addr := range append([]string{at.HTTP, at.HTTP2, at.HTTP3, web}, at.Metrics...) {
		explained(t, addr)
	}
	for _, query := range monitoring.Queries("varve", "30s") {
		c.until(time.Minute, query+" has figures", func() bool { return p.ask(query) != nil })
	}

	if err := os.Rename(filepath.Join(c.Dir, "chunkd3"), filepath.Join(c.Dir, "pulled")); err != nil {
		t.Fatal(err)
	}
	p.fires(c, "VarveDiskFailed")
	p.fires(c, "VarveDiskAway")

	lead := c.awaitWhole()
	if err := syscall.Kill(lead.Pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	p.fires(c, "VarveFailover")
	c.stop("chunkd2")
	p.fires(c, "VarveProcessDown")
	p.fires(c, "VarveCopiesTooFew")
	c.stop("master")
	p.fires(c, "VarveNoLeader")
	for title, red := range monitoring.RedNumbers("varve") {
		if title != "Space used" { // the chunkservers still report that number
			c.until(time.Minute, title+" is red", func() bool { return p.ask(red) != nil })
		}
	}
}

// starve leaves the metalogger without file descriptors until the alert fires.
func starve(c *cluster, p *prometheus) {
	var was unix.Rlimit
	pid := c.Processes("metalogger")[0]
	limit := func(to, old *unix.Rlimit) {
		if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, to, old); err != nil {
			c.t.Fatal(err)
		}
	}
	limit(nil, &was)
	limit(&unix.Rlimit{Cur: 3, Max: was.Max}, nil)
	defer limit(&was, nil)
	p.fires(c, "VarveResourceLow")
	c.until(time.Minute, "the status says why", func() bool {
		return strings.Contains(strings.Join(c.status().Problems, ""), "out of file descriptors")
	})
}

// hideDirectory puts a file in the place of the metalogger's directory until the alert fires.
func hideDirectory(c *cluster, p *prometheus) {
	c.sh("cd " + c.Dir + "; mv metalogger hidden; touch metalogger")
	p.fires(c, "VarveBackgroundWorkFails")
	c.sh("cd " + c.Dir + "; rm metalogger; mv hidden metalogger")
}
