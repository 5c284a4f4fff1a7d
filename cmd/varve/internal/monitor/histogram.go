package monitor

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/VictoriaMetrics/metrics"
)

// The metrics library writes a histogram as buckets with the label vmrange, of which only
// VictoriaMetrics computes quantiles. What is written here beside them are the same counts as
// a classic histogram of Prometheus, with cumulative buckets and the label le. It has a name of
// its own, NAME_classic: VictoriaMetrics would count buckets of both kinds under one name twice.

var (
	rangeLine = regexp.MustCompile(`^(\w+)_bucket\{(.*?),?vmrange="[^"]*\.\.\.([^"]*)"\} (\d+)$`)
	sumLine   = regexp.MustCompile(`^(\w+)_sum(?:\{(.*)\})? (\S+)$`)
)

// bucket is how many values are not above le, and above the bucket before.
type bucket struct {
	le float64
	n  uint64
}

// metricsPage is the set as text, with a classic histogram for each of the library's own.
// Gauges that are not a number now are left out: that is how a figure is given that only the
// leading master knows.
func metricsPage(set *metrics.Set) []byte {
	var own, page, classic bytes.Buffer
	set.WritePrometheus(&own)
	var buckets []bucket // of the histogram that is being read
	last := ""           // family that was written last
	var help helpWriter
	for line := range strings.Lines(own.String()) {
		text := strings.TrimSuffix(line, "\n")
		if strings.HasSuffix(text, " NaN") {
			continue
		}
		if len(buckets) == 0 && !rangeLine.MatchString(text) {
			page.WriteString(help.before(text))
		}
		page.WriteString(line)
		if m := rangeLine.FindStringSubmatch(text); m != nil {
			le, err1 := strconv.ParseFloat(m[3], 64)
			n, err2 := strconv.ParseUint(m[4], 10, 64)
			if err1 != nil || err2 != nil {
				panic("BUG: the metrics library wrote " + text)
			}
			buckets = append(buckets, bucket{le, n})
		} else if m := sumLine.FindStringSubmatch(text); m != nil && len(buckets) > 0 { // it follows the buckets
			name := m[1] + "_classic"
			if name != last {
				last = name
				fmt.Fprintf(&classic, "# HELP %s %s\n# TYPE %s histogram\n", name, cmp.Or(metricsHelp()[m[1]], "The values of "+m[1]+"."), name)
			}
			writeClassic(&classic, name, m[2], m[3], buckets)
			buckets = nil
		}
	}
	return append(page.Bytes(), classic.Bytes()...)
}

// writeClassic writes one histogram. Its bounds are always the same, and some of the library's.
func writeClassic(w *bytes.Buffer, name, labels, sum string, buckets []bucket) {
	first, last := 0, 6 // powers of ten: a count, of entries for example
	if strings.HasSuffix(name, "_seconds_classic") {
		first, last = -6, 2
	}
	comma, braced := "", ""
	if labels != "" {
		comma, braced = ",", "{"+labels+"}"
	}
	var total uint64
	line := func(le float64) {
		for len(buckets) > 0 && buckets[0].le <= le {
			total += buckets[0].n
			buckets = buckets[1:]
		}
		text := "+Inf"
		if !math.IsInf(le, 1) {
			text = strconv.FormatFloat(le, 'g', -1, 64)
		}
		fmt.Fprintf(w, "%s_bucket{%s%sle=%q} %d\n", name, labels, comma, text, total)
	}
	for third := 3 * first; third <= 3*last; third++ {
		le, err := strconv.ParseFloat(fmt.Sprintf("%.3e", math.Pow(10, float64(third)/3)), 64) // as the library rounds
		if err != nil {
			panic("BUG: " + err.Error())
		}
		line(le)
	}
	line(math.Inf(1))
	fmt.Fprintf(w, "%s_sum%s %s\n%s_count%s %d\n", name, braced, sum, name, braced, total)
}
