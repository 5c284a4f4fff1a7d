package system

import (
	"errors"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/suites/monitoring"
)

// scrape fetches the metrics of a daemon on a host; "": it does not answer.
func (m machine) scrape(port string) string { return m.get(port, "/metrics") }

// get returns the head and the body of a page; "" if there is no answer.
func (m machine) get(port, path string) string {
	var conn net.Conn
	if m.Do(func() (err error) { conn, err = net.Dial("tcp4", "127.0.0.1:"+port); return err }) != nil {
		return ""
	}
	defer conn.Close()
	_, err := io.WriteString(conn, "GET "+path+" HTTP/1.0\r\n\r\n")
	text, readErr := io.ReadAll(conn)
	if errors.Join(err, readErr) != nil {
		return ""
	}
	return string(text)
}

var (
	metricName = regexp.MustCompile(`\b(?:varve|process)_\w+`)
	labelUse   = regexp.MustCompile(`\$labels\.(\w+)|by \(([\w, ]+)\)`)
)

// unexported lists the metrics and labels that a rule or query uses, but that are missing from the scraped text.
func unexported(query, scraped string) (list []string) {
	labels := `job="instance="role="` // Prometheus adds these
	for _, name := range metricName.FindAllString(query, -1) {
		series := regexp.MustCompile(`(?m)^` + name + `[{ ].*`).FindString(scraped)
		if labels += series; series == "" {
			list = append(list, name)
		}
	}
	for _, m := range labelUse.FindAllStringSubmatch(query, -1) {
		for label := range strings.SplitSeq(m[1]+m[2], ", ") {
			if !strings.Contains(labels, label+`="`) {
				list = append(list, "label "+label)
			}
		}
	}
	return list
}

// shippedQueries returns the queries of the alerts and the dashboard: either those about mirrors, which have series
// only where there is a mirror, or all others.
func shippedQueries(t testing.TB, ofMirrors bool) []string {
	rules, err := os.ReadFile("../../../packaging/monitoring/varve-rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	queries := append(regexp.MustCompile(`- (?:alert|record):`).Split(string(rules), -1)[1:], monitoring.Queries("varve", "1m")...)
	return slices.DeleteFunc(queries, func(q string) bool { return strings.Contains(q, "varve_master_mirror_") != ofMirrors })
}

// TestRulesHaveTheirMetrics: the daemons of a cluster on three hosts export every metric and label that an alert or the
// dashboard asks for. The counter of VarveAddressClaimed, which is the supervisor's, rises when another host takes the
// address.
func TestRulesHaveTheirMetrics(t *testing.T) {
	a, b, c := machines(t)
	const voters = "1=10.77.2.1:9419,2=10.77.2.2:9419"
	a.daemon("master", "--voters", voters, "--vip", "10.77.2.10/32")
	b.daemon("metalogger", "--voters", voters)
	b.daemon("chunkd")
	b.await(1)
	b.daemon("changes", "record", "--to", "/feed")
	c.mount("--http", "127.0.0.1:9429")
	c.sh("cd /mnt/varve; seq 100000 >f; sync f")
	a.mount()
	a.sh("md5sum /mnt/varve/f") // histograms have no series before their first value

	queries := shippedQueries(t, false)
	await := func(problems func() []string) {
		t.Helper()
		for end := time.Now().Add(latency.Bound(time.Minute)); ; time.Sleep(time.Second) {
			list := problems()
			if len(list) == 0 {
				return
			}
			if time.Now().After(end) {
				t.Fatal(strings.Join(list, "\n"))
			}
		}
	}
	await(func() (list []string) {
		scraped := a.scrape("9425") + b.scrape("9427") + b.scrape("9428") + c.scrape("9429")
		for _, query := range queries {
			if missing := unexported(query, scraped); missing != nil {
				list = append(list, strings.Join(missing, ", ")+" is not exported: "+query)
			}
		}
		return list
	})

	claims := func(value string) func() []string {
		return func() []string {
			if text := a.scrape("9425"); !regexp.MustCompile(`(?m)^varve_vip_foreign_claims_total ` + value).MatchString(text) {
				return []string{"the claims of other hosts are not " + value}
			}
			return nil
		}
	}
	await(claims("0"))
	c.sh("ip addr add 10.77.2.10/32 dev eth0")
	await(claims("[1-9]"))
}
