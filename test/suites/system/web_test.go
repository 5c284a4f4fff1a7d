package system

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/varvefs/varve/test/suites/page"
)

// webAddr is where the cluster's page is, as 'varve up' prints it.
func (c *cluster) webAddr() string {
	_, rest, _ := strings.Cut(c.Supervisor.Log(), "web page")
	return strings.TrimSuffix(strings.Fields(rest)[0], "/")
}

// TestWebPage opens views of the cluster's page in a browser and reads what they show. test/suites/page has more about
// the page itself.
func TestWebPage(t *testing.T) {
	needTool(t, "chromium")
	c := start(t, "--ha")
	c.sh(`head -c 1000000 /dev/urandom > $M/x && sync $M/x`)
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	// process.Isolate removes the browser's directory, after the last process has ended.
	browser, end, err := page.Browser(ctx, filepath.Join(os.TempDir(), "browser"))
	c.must(err)
	defer end()
	st := c.status()
	for view, wants := range map[string][]string{
		"overview": {"All data is safe", st.Cluster, "leads", c.mnt, "connected"},
		"disks":    {st.Servers[0].Addr, filepath.Join(c.Dir, "chunkd1")},
		"masters":  {"leader", "standby", "metalogger", "votes took"},
	} {
		// The query differs for each view, so that the browser loads the page again.
		c.must(chromedp.Do(browser, chromedp.Navigate(c.webAddr()+"/?"+view+"#"+view)))
		var dom string
		shown := c.Await(10*time.Second, fmt.Sprintf("%s shows %q", view, wants), func() bool {
			dom, err = chromedp.Run(browser, chromedp.Evaluate[string]("document.documentElement.outerHTML"))
			c.must(err)
			return !slices.ContainsFunc(wants, func(want string) bool { return !strings.Contains(dom, want) })
		})
		if shown != nil {
			t.Fatalf("%v\n%s", shown, dom)
		}
	}
}

// TestMonitors checks the HTTP endpoints of each daemon.
func TestMonitors(t *testing.T) {
	c := start(t)
	c.sh(`head -c 1000000 /dev/urandom > $M/x && sync $M/x && cat $M/x | wc -c`)
	for path, want := range map[string]string{"/healthz": "ok", "/readyz": "ok", "/metrics": "varve_master_op_seconds_classic_bucket{", "/debug/pprof/": "goroutine"} {
		if text := get(t, c.webAddr()+path); !strings.Contains(text, want) {
			t.Errorf("master %s has no %q:\n%.2000s", path, want, text)
		}
	}
	for _, s := range c.status().Servers {
		text := get(t, "http://"+s.HTTP+"/metrics")
		for _, want := range []string{"varve_chunkd_", "varve_segment_", "process_resident_memory_bytes"} {
			if !strings.Contains(text, want) {
				t.Errorf("chunkserver %s has no %s", s.HTTP, want)
			}
		}
	}
}

// TestWebToken: without the token, no HTTP port of any daemon reveals a file name or a user, even for files that are in
// use, locked, under a quota or in the trash. With the token both masters show them.
func TestWebToken(t *testing.T) {
	file := filepath.Join(t.TempDir(), "http.token")
	t.Setenv("VARVE_MASTER_HTTP_TOKEN_FILE", file)
	if out, err := exec.Command(program, "init", "--http-token").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	token, _ := os.ReadFile(file)
	c := start(t, "--ha", "--servers", "1", "--goal", "1")
	c.tools(`mkdir hidden; seq 1000 | tee hidden/a > hidden/b; chown -R 7654321:7654321 hidden; sync hidden/*
flock hidden/a cat hidden/a > /dev/null; rm hidden/b
varve quota set --inodes 1 hidden; varve quota set --user 7654321 --inodes 1 .`)
	var ports struct {
		HTTP, HTTP2, HTTP3 string
		Metrics            []string
	}
	if text, _ := os.ReadFile(filepath.Join(c.Dir, "ports.json")); json.Unmarshal(text, &ports) != nil {
		t.Fatalf("ports.json: %s", text)
	}
	ask := func(addr, path, header, value string) (int, string) {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+path, nil)
		req.Header.Set(header, value)
		r, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = r.Body.Close() }()
		text, _ := io.ReadAll(r.Body)
		return r.StatusCode, string(text)
	}
	bearer := "Bearer " + strings.TrimSpace(string(token))
	for _, addr := range []string{ports.HTTP, ports.HTTP2} {
		c.until(10*time.Second, addr+" shows the quota to a bearer", func() bool {
			_, text := ask(addr, "/api/quotas", "Authorization", bearer)
			return strings.Contains(text, "/hidden") && strings.Contains(text, "7654321")
		})
	}
	names := regexp.MustCompile(`.*(hidden|"7654321"|[{,](user|uid|group|gid|path|file)=).*`)
	for _, addr := range append(ports.Metrics, ports.HTTP, ports.HTTP2, ports.HTTP3) {
		for path, want := range map[string][]int{
			"/metrics": {200}, "/healthz": {200}, "/readyz": {200, 503}, "/debug/pprof/goroutine": {403},
			"/debug/vars": {404}, "/api/quotas": {401, 404}, "/api/status": {401, 404},
		} {
			code, text := ask(addr, path, "X-Forwarded-For", "192.0.2.1")
			if line := names.FindString(text); !slices.Contains(want, code) || line != "" {
				t.Errorf("%s%s: %d, %s", addr, path, code, line)
			}
		}
	}
	if strings.Contains(c.Logs(), strings.TrimSpace(string(token))) {
		t.Error("the token is in a log")
	}
}

func get(t *testing.T, url string) string {
	t.Helper()
	r, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	b, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s, %v", url, r.Status, err)
	}
	return string(b)
}
