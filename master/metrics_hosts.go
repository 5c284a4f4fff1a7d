package master

import (
	"fmt"
	"iter"
	"strings"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/master/internal/chunks"
)

// hostGauges has one series for each connected chunkserver, whose labels say where it is. It belongs to the loop.
type hostGauges struct {
	set   *metrics.Set
	shown map[serverLabels]bool
}

type serverLabels struct{ server, addr, host, name, rack, labels string }

var labelEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

func (l serverLabels) series() string {
	q := labelEscaper.Replace
	return fmt.Sprintf(`varve_master_chunkserver_info{server="%s",addr="%s",name="%s",rack="%s",labels="%s",host="%s"}`,
		l.server, q(l.addr), q(l.name), q(l.rack), q(l.labels), q(l.host))
}

// show replaces the series. Only a leader knows hosts.
func (g *hostGauges) show(servers iter.Seq[chunks.Server]) {
	now := make(map[serverLabels]bool, len(g.shown))
	for s := range servers {
		if s.Connected && s.Host != "" {
			now[serverLabels{s.ID.String(), s.Addr, s.Host, s.Name, s.Rack, s.Labels.String()}] = true
		}
	}
	for l := range g.shown {
		if !now[l] {
			g.set.UnregisterMetric(l.series())
		}
	}
	for l := range now {
		if !g.shown[l] {
			g.set.GetOrCreateGauge(l.series(), nil).Set(1)
		}
	}
	g.shown = now
}
