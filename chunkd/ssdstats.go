package chunkd

import "github.com/varvefs/varve/wire"

// ssdUse is the state of the SSD, with the reads since the server's start; the zero value if there is none.
func (s *Server) ssdUse() (use wire.SSDUse) {
	d := s.ssd
	if d.path == "" {
		return use
	}
	use.Path, use.Failed = d.path, d.failure() != nil
	if d.cache != nil {
		st, logs := d.cache.Stats(), d.logs.Stats()
		use.Backlog, use.LogSize, use.Written = uint64(logs.Backlog), uint64(logs.Size), st.Written+uint64(logs.Written)
		use.Cache = wire.CacheUse{
			Bytes: st.Used, Limit: st.Size,
			Hits:   s.met.set.GetOrCreateCounter("varve_segment_ssd_hits_total").Get(),
			Misses: s.met.set.GetOrCreateCounter("varve_segment_ssd_misses_total").Get(),
		}
	}
	return use
}

// publishSSD adds the metrics of an SSD.
func (s *Server) publishSSD() {
	if s.ssd.path == "" {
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
	if c := s.ssd.cache; c != nil {
		s.met.set.GetOrCreateGauge("varve_chunkd_ssd_damaged_blocks_total", func() float64 { return float64(c.Stats().Damaged) })
	}
}
