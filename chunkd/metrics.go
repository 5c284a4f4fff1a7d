package chunkd

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
)

// meters are the server's metrics and the counts from which its beats make rates.
type meters struct {
	set                             *metrics.Set
	read, write, writeSync, forward *metrics.Histogram // seconds
	sync, replicate, recode         *metrics.Histogram
	readBytes, writeBytes           *metrics.Counter
	copyBytes, hopFailures          *metrics.Counter
	places, lent                    *metrics.Counter
	moved, movedBytes               *metrics.Counter // between disks
	codedBytes, decodedBytes        *metrics.Counter
	rebuiltBytes, wrongParts        *metrics.Counter
	rebalancing                     atomic.Int64 // disks
	reads, writes, errors           atomic.Uint64
	queue                           atomic.Int64 // requests under way
	byCode                          sync.Map     // status.Code -> *metrics.Counter
}

func newMeters(set *metrics.Set) *meters {
	h := set.GetOrCreateHistogram
	m := &meters{
		set:  set,
		read: h("varve_chunkd_read_seconds"), write: h(`varve_chunkd_write_seconds{ack="accepted"}`), writeSync: h(`varve_chunkd_write_seconds{ack="durable"}`),
		forward: h("varve_chunkd_forward_seconds"), sync: h("varve_chunkd_sync_seconds"), replicate: h("varve_chunkd_replicate_seconds"),
		readBytes: set.GetOrCreateCounter("varve_chunkd_read_bytes_total"), writeBytes: set.GetOrCreateCounter("varve_chunkd_write_bytes_total"),
		copyBytes: set.GetOrCreateCounter("varve_chunkd_replicated_bytes_total"), hopFailures: set.GetOrCreateCounter("varve_chunkd_hop_failures_total"),
	}
	m.places, m.lent = set.GetOrCreateCounter("varve_chunkd_places_total"), set.GetOrCreateCounter("varve_chunkd_lent_files_total")
	m.moved = set.GetOrCreateCounter("varve_chunkd_moved_chunks_total")
	m.movedBytes = set.GetOrCreateCounter("varve_chunkd_moved_bytes_total")
	m.recode = h("varve_chunkd_recode_seconds")
	m.codedBytes = set.GetOrCreateCounter("varve_chunkd_coded_bytes_total")
	m.decodedBytes = set.GetOrCreateCounter("varve_chunkd_decoded_bytes_total")
	m.rebuiltBytes = set.GetOrCreateCounter("varve_chunkd_rebuilt_bytes_total")
	m.wrongParts = set.GetOrCreateCounter("varve_chunkd_wrong_parts_total")
	set.GetOrCreateGauge("varve_chunkd_rebalancing_disks", func() float64 { return float64(m.rebalancing.Load()) })
	set.GetOrCreateGauge("varve_chunkd_queue_requests", func() float64 { return float64(m.queue.Load()) })
	return m
}

// diskGauges are what each disk has a gauge of.
var diskGauges = map[string]func(*disk) float64{
	"total_bytes":         func(d *disk) float64 { return float64(d.state().Total) },
	"used_bytes":          func(d *disk) float64 { return float64(d.state().Used) },
	"free_bytes":          func(d *disk) float64 { return float64(d.state().Free) },
	"chunks":              func(d *disk) float64 { return float64(d.state().Chunks) },
	"damaged_chunks":      func(d *disk) float64 { return float64(d.bad.Load()) },
	"draining":            func(d *disk) float64 { return oneIf(d.admission.get().draining()) },
	"failed":              func(d *disk) float64 { return oneIf(!d.ok() && !d.opening()) },
	"slow":                func(d *disk) float64 { return oneIf(d.state().Slow) },
	"amplification_ratio": func(d *disk) float64 { return float64(d.state().Amplification) / 100 },
	"held_by_cleaning":    func(d *disk) float64 { return oneIf(d.state().Held) },
	"scrub_passes":        func(d *disk) float64 { return float64(d.state().Scrub.Passes) },
	"scrub_ratio":         func(d *disk) float64 { sc := d.state().Scrub; return float64(sc.Done) / max(1, float64(sc.All)) },
	"scrub_damages":       func(d *disk) float64 { return float64(d.state().Scrub.Found) },
	"scrub_end_seconds":   func(d *disk) float64 { return float64(d.state().Scrub.Finished) / 1e9 },
}

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func diskGauge(name, dir string) string {
	return fmt.Sprintf("varve_chunkd_disk_%s{dir=%q}", name, dir)
}

// addDisk adds the gauges of whichever disk is in a directory's place.
func (m *meters) addDisk(s *shelf, dir string) {
	for name, of := range diskGauges {
		m.set.GetOrCreateGauge(diskGauge(name, dir), func() float64 {
			if d := s.at(dir); d != nil {
				return of(d)
			}
			return 0
		})
	}
}

func (m *meters) removeDisk(dir string) {
	for name := range diskGauges {
		m.set.UnregisterMetric(diskGauge(name, dir))
	}
}

// failed counts a request that was answered with an error. Refusals that belong
// to daily life, such as another version after a lease, are no errors of ours.
func (m *meters) failed(from *link.Conn, err error) {
	code := status.CodeOf(err)
	switch code {
	case status.StaleVersion, status.NoChunk, status.OldEpoch, status.NoLease, status.Busy, status.BadToken:
	case status.TooBig: // the caller asks for less
	case status.LockedOut, status.Access: // whoever reaches the port can have these
	default:
		if !provoked(from, err) {
			m.errors.Add(1)
		}
	}
	c, ok := m.byCode.Load(code)
	if !ok {
		c, _ = m.byCode.LoadOrStore(code, m.set.GetOrCreateCounter(fmt.Sprintf("varve_chunkd_errors_total{code=%q}", code)))
	}
	c.(*metrics.Counter).Inc()
}

func since(h *metrics.Histogram, begin time.Time) { h.Update(time.Since(begin).Seconds()) }
