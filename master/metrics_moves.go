package master

import (
	"fmt"
	"math"
	"sync/atomic"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/wire"
)

// moveFigures has the progress of copying for each of wire.MoveReasons.
type moveFigures = [len(wire.MoveReasons)]wire.MoveStatus

// registerMoveGauges shows what figures holds, and no numbers while that is nil: only a leader knows them.
func registerMoveGauges(set *metrics.Set, figures *atomic.Pointer[moveFigures]) {
	for name, read := range map[string]func(*wire.MoveStatus) float64{
		"chunks_left":       func(m *wire.MoveStatus) float64 { return float64(m.Chunks) },
		"bytes_left":        func(m *wire.MoveStatus) float64 { return float64(m.Bytes) },
		"chunks_per_second": func(m *wire.MoveStatus) float64 { return m.ChunkRate },
		"bytes_per_second":  func(m *wire.MoveStatus) float64 { return float64(m.Rate) },
		"seconds_left":      secondsLeft,
	} {
		for i, reason := range wire.MoveReasons {
			set.GetOrCreateGauge(fmt.Sprintf("varve_master_copy_%s{reason=%q}", name, reason), func() float64 {
				if all := figures.Load(); all != nil {
					return read(&all[i])
				}
				return math.NaN()
			})
		}
	}
}

// secondsLeft is infinite while there is work and no progress.
func secondsLeft(m *wire.MoveStatus) float64 {
	switch {
	case m.Chunks == 0:
		return 0
	case m.Left < 0:
		return math.Inf(1)
	}
	return m.Left
}
