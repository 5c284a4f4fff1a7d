package chunkd

import (
	"fmt"

	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/wire"
)

// ssdUse is the state of the SSD, with the reads since the server's start; the zero value if there is none.
func (s *Server) ssdUse() wire.SSDUse {
	if s.ssd == nil {
		return wire.SSDUse{}
	}
	state, cache, logs := s.ssd.Health().State, s.ssd.Cache.Stats(), s.ssd.Logs.Stats()
	return wire.SSDUse{
		Path: s.cfg.SSD, State: state, Failed: state.Faulty(),
		Backlog: uint64(logs.Backlog), LogSize: uint64(logs.Size), Written: cache.Written + uint64(logs.Written),
		Cache: wire.CacheUse{
			Bytes: cache.Used, Limit: cache.Size,
			Hits:   s.met.set.GetOrCreateCounter("varve_segment_ssd_hits_total").Get(),
			Misses: s.met.set.GetOrCreateCounter("varve_segment_ssd_misses_total").Get(),
		},
	}
}

// publishSSD adds the metrics of an SSD.
func (s *Server) publishSSD() {
	if s.ssd == nil {
		return
	}
	for name, of := range map[string]func(wire.SSDUse) uint64{
		"varve_chunkd_ssd_cache_bytes":         func(u wire.SSDUse) uint64 { return u.Cache.Bytes },
		"varve_chunkd_ssd_cache_limit_bytes":   func(u wire.SSDUse) uint64 { return u.Cache.Limit },
		"varve_chunkd_ssd_written_bytes_total": func(u wire.SSDUse) uint64 { return u.Written },
		"varve_chunkd_ssd_log_backlog_bytes":   func(u wire.SSDUse) uint64 { return u.Backlog },
		"varve_chunkd_ssd_log_limit_bytes":     func(u wire.SSDUse) uint64 { return u.LogSize },
	} {
		s.met.set.GetOrCreateGauge(name, func() float64 { return float64(of(s.ssdUse())) })
	}
	s.met.set.GetOrCreateGauge("varve_chunkd_ssd_damaged_blocks_total", func() float64 { return float64(s.ssd.Cache.Stats().Damaged) })
	for _, state := range checks.SSDStates {
		s.met.set.GetOrCreateGauge(fmt.Sprintf("varve_chunkd_ssd_state{state=%q}", state), func() float64 {
			return float64(oneIf(s.ssd.Health().State == state))
		})
	}
}
