package monitor

import (
	_ "embed"
	"fmt"
	"strings"
	"sync"
)

// metricsText says what each metric is: a name and a sentence on every line.
//
//go:embed metrics.txt
var metricsText string

var metricsHelp = sync.OnceValue(func() map[string]string {
	help := map[string]string{}
	for line := range strings.Lines(metricsText) {
		name, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		help[name] = text
	}
	return help
})

// helpWriter writes what Prometheus shows beside metrics: their meaning and type, before the first value of each.
// The library's own histograms are no type of Prometheus and get none.
type helpWriter struct{ last string }

// before gives the lines that belong before a line with a value.
func (h *helpWriter) before(line string) string {
	name := line[:strings.IndexAny(line, "{ ")]
	kind := "gauge"
	if strings.HasSuffix(name, "_total") {
		kind = "counter"
	} else if of, isSum := strings.CutSuffix(name, "_sum"); isSum { // those of histograms come behind their buckets
		name, kind = of, "summary"
	} else if strings.Contains(line, `{quantile="`) || strings.Contains(line, `",quantile="`) {
		kind = "summary"
	}
	text, known := metricsHelp()[name]
	if !known || name == h.last {
		return ""
	}
	h.last = name
	return fmt.Sprintf("# HELP %s %s\n# TYPE %s %s\n", name, text, name, kind)
}
