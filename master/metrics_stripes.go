package master

import (
	"math"
	"sync/atomic"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/master/internal/chunks"
	"github.com/varvefs/varve/wire"
)

// stripeFigures is what is erasure-coded, and what was done for that since this master leads.
type stripeFigures struct {
	now  wire.StripeStatus
	done chunks.CodingStats
}

// registerStripeGauges shows what figures holds, and no numbers while that is nil: only a leader knows them.
func registerStripeGauges(set *metrics.Set, figures *atomic.Pointer[stripeFigures]) {
	for name, read := range map[string]func(*stripeFigures) uint64{
		"chunks_coded":                     func(f *stripeFigures) uint64 { return f.now.Chunks },
		"chunks_to_convert":                func(f *stripeFigures) uint64 { return f.now.Waiting },
		`chunks_misplaced{cause="stripe"}`: func(f *stripeFigures) uint64 { return f.now.Misplaced },
		"stripe_parts":                     func(f *stripeFigures) uint64 { return f.now.Parts },
		"stripes_degraded":                 func(f *stripeFigures) uint64 { return f.now.Degraded },
		"stripes_endangered":               func(f *stripeFigures) uint64 { return f.now.Endangered },
		"stripes_lost":                     func(f *stripeFigures) uint64 { return f.now.Lost },
		`conversions_total{kind="code"}`:   func(f *stripeFigures) uint64 { return f.done.Coded },
		`conversions_total{kind="fold"}`:   func(f *stripeFigures) uint64 { return f.done.Folded },
		`conversions_total{kind="decode"}`: func(f *stripeFigures) uint64 { return f.done.Uncoded },
		"rebuilt_parts_total":              func(f *stripeFigures) uint64 { return f.done.Rebuilt },
		"coding_failures_total":            func(f *stripeFigures) uint64 { return f.done.Failed },
	} {
		set.GetOrCreateGauge("varve_master_"+name, func() float64 {
			if f := figures.Load(); f != nil {
				return float64(read(f))
			}
			return math.NaN()
		})
	}
}
