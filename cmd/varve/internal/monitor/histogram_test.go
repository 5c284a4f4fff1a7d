package monitor

import (
	"bytes"
	"math"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/VictoriaMetrics/metrics"
)

// quantile computes what Prometheus's histogram_quantile does of the buckets of one histogram:
// it finds the bucket and interpolates in it.
func quantile(t *testing.T, q float64, page, name, labels string) float64 {
	t.Helper()
	re := regexp.MustCompile(`(?m)^` + name + `_bucket\{` + regexp.QuoteMeta(labels) + `le="([^"]+)"\} (\d+)$`)
	var les, counts []float64
	for _, m := range re.FindAllStringSubmatch(page, -1) {
		le, err1 := strconv.ParseFloat(m[1], 64)
		n, err2 := strconv.ParseFloat(m[2], 64)
		if err1 != nil || err2 != nil {
			t.Fatal(m[0])
		}
		les, counts = append(les, le), append(counts, n)
	}
	if len(les) < 2 || !math.IsInf(les[len(les)-1], 1) {
		t.Fatalf("%s{%s} has the buckets %v", name, labels, les)
	}
	rank, low, below := q*counts[len(counts)-1], 0.0, 0.0
	for i, n := range counts {
		if n < below || i > 0 && les[i] <= les[i-1] {
			t.Fatalf("%s{%s}: buckets %v with %v", name, labels, les, counts)
		}
		if n >= rank {
			return low + (les[i]-low)*(rank-below)/(n-below)
		}
		low, below = les[i], n
	}
	return math.NaN()
}

func TestClassicHistograms(t *testing.T) {
	set := metrics.NewSet()
	for i := range 1000 {
		set.GetOrCreateHistogram(`a_seconds{op="read"}`).Update(float64(i+1) / 1000)
		set.GetOrCreateHistogram(`a_seconds{op="}\" 1",x="y"}`).Update(1e-5)
		set.GetOrCreateHistogram("b_entries").Update(float64(i % 10))
	}
	set.GetOrCreateHistogram("b_entries").Update(1e30)
	set.GetOrCreateHistogram("never_seconds")
	set.GetOrCreateSummary("c_seconds").Update(1)
	set.GetOrCreateGauge("known", func() float64 { return 1 })
	set.GetOrCreateGauge("not_known", func() float64 { return math.NaN() })
	var own bytes.Buffer
	set.WritePrometheus(&own)
	page := string(metricsPage(set))
	for _, line := range strings.Split(strings.TrimSpace(own.String()), "\n") {
		if !strings.HasPrefix(line, "not_known") && !strings.Contains(page, line+"\n") {
			t.Errorf("%q is missing", line)
		}
	}
	if strings.Contains(page, "NaN") || strings.Contains(page, "never") {
		t.Error("what is not known is there")
	}
	for _, c := range []struct {
		name, labels   string
		q, least, most float64
	}{
		{"a_seconds_classic", `op="read",`, 0.5, 0.45, 0.55},
		{"a_seconds_classic", `op="read",`, 0.99, 0.95, 1},
		{"a_seconds_classic", `op="}\" 1",x="y",`, 0.5, 4.6e-6, 1e-5},
		{"b_entries_classic", "", 0.5, 3, 6},
	} {
		if got := quantile(t, c.q, page, c.name, c.labels); got < c.least || got > c.most {
			t.Errorf("quantile %v of %s{%s} is %v, not %v to %v", c.q, c.name, c.labels, got, c.least, c.most)
		}
	}
	for _, line := range []string{`b_entries_classic_bucket{le="1e+06"} 1000`, `b_entries_classic_bucket{le="+Inf"} 1001`, "b_entries_classic_count 1001",
		`a_seconds_classic_sum{op="read"} 500.5`, "# TYPE a_seconds_classic histogram"} {
		if n := strings.Count(page, line); n != 1 {
			t.Errorf("%d times %q", n, line)
		}
	}
	if t.Failed() {
		t.Log(page)
	}
}

// A summary has its type with and without quantiles, of which an idle one has none.
func TestTypeOfSummaries(t *testing.T) {
	set := metrics.NewSet()
	set.NewSummary("varve_journal_write_seconds").Update(1)
	set.NewSummaryExt("varve_journal_sync_seconds", time.Minute, nil).Update(1)
	page := string(metricsPage(set))
	for _, name := range []string{"varve_journal_write_seconds", "varve_journal_sync_seconds"} {
		if !strings.Contains(page, "# TYPE "+name+" summary\n") || strings.Count(page, "# TYPE "+name) != 1 {
			t.Errorf("%s is not a summary in\n%s", name, page)
		}
	}
}
