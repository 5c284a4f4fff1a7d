package master

import (
	"fmt"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/master/internal/report"
	"github.com/varvefs/varve/wire"
)

// gaugeSet has series that come and go. It belongs to the loop.
type gaugeSet struct {
	set   *metrics.Set
	shown map[string]float64
}

// replace shows these series, and no others.
func (g *gaugeSet) replace(values map[string]float64) {
	for series, value := range values {
		g.set.GetOrCreateGauge(series, nil).Set(value)
	}
	for series := range g.shown {
		if _, stays := values[series]; !stays {
			g.set.UnregisterMetric(series)
		}
	}
	g.shown = values
}

// labelled names a series whose label may have any bytes.
func labelled(metric, label, value string) string {
	if !utf8.ValidString(value) { // the whole scrape would fail
		value = strconv.Quote(value)
	}
	return fmt.Sprintf(`%s{%s="%s"}`, metric, label, labelEscaper.Replace(value))
}

// showMirrors has series for each mirror of this cluster, and for each that pulls from it. Only a leader has any.
func (g *gaugeSet) showMirrors(mirrors []wire.Mirror, snaps *wire.SnapStatus, now time.Time) {
	values := map[string]float64{}
	put := func(name, label, of string, value float64) {
		values[labelled("varve_master_mirror_"+name, label, of)] = value
	}
	for i := range mirrors {
		m := &mirrors[i]
		put("age_seconds", "path", m.Path, float64(m.Age))
		put("late", "path", m.Path, oneIf(m.Late))
		if m.Newest != nil {
			put("lost_files", "path", m.Path, float64(m.Newest.Lost))
		}
		if v := m.Verified; v != nil {
			put("verification_age_seconds", "path", m.Path, float64(max(0, now.UnixNano()-v.Time)/1e9))
			put("differences", "path", m.Path, float64(v.Differences))
		}
		put("unverified", "path", m.Path, oneIf(report.Unverified(m, now.UnixNano())))
	}
	if snaps != nil {
		for _, h := range snaps.Mirrors {
			put("hold_age_seconds", "credential", h.Credential, float64(h.Age))
		}
	}
	g.replace(values)
}
