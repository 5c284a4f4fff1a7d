package segment

import (
	"github.com/VictoriaMetrics/metrics"
)

// stats are the figures that a store publishes. Stores that share a set add up.
type stats struct {
	frames, entries, written, moved, merged, cleaned, corrupt, failures, lost, again, checkpoints *metrics.Counter
	scrubbed, scrubErrors, slowTicks, mapReads, indexErrors, trimmed, defragmented                *metrics.Counter

	cacheHits, cacheMisses, ssdHits, ssdMisses *metrics.Counter
}

func newStats(set *metrics.Set) *stats {
	return &stats{
		cacheHits:    set.GetOrCreateCounter("varve_segment_cache_hits_total"),
		cacheMisses:  set.GetOrCreateCounter("varve_segment_cache_misses_total"),
		ssdHits:      set.GetOrCreateCounter("varve_segment_ssd_hits_total"),
		ssdMisses:    set.GetOrCreateCounter("varve_segment_ssd_misses_total"),
		frames:       set.GetOrCreateCounter("varve_segment_frames_total"),
		entries:      set.GetOrCreateCounter("varve_segment_entries_total"),
		written:      set.GetOrCreateCounter("varve_segment_written_bytes_total"),
		moved:        set.GetOrCreateCounter("varve_segment_moved_bytes_total"),
		merged:       set.GetOrCreateCounter("varve_segment_merged_extents_total"),
		cleaned:      set.GetOrCreateCounter("varve_segment_cleaned_segments_total"),
		corrupt:      set.GetOrCreateCounter("varve_segment_corrupt_reads_total"),
		failures:     set.GetOrCreateCounter("varve_segment_write_errors_total"),
		checkpoints:  set.GetOrCreateCounter("varve_segment_checkpoints_total"),
		again:        set.GetOrCreateCounter("varve_segment_reads_again_total"),
		scrubbed:     set.GetOrCreateCounter("varve_segment_scrubbed_bytes_total"),
		lost:         set.GetOrCreateCounter("varve_segment_lost_frames_total"),
		scrubErrors:  set.GetOrCreateCounter("varve_segment_scrub_errors_total"),
		mapReads:     set.GetOrCreateCounter("varve_segment_map_reads_total"),
		indexErrors:  set.GetOrCreateCounter("varve_segment_index_errors_total"),
		trimmed:      set.GetOrCreateCounter("varve_segment_trimmed_segments_total"),
		defragmented: set.GetOrCreateCounter("varve_segment_defragmented_chunks_total"),
		slowTicks:    set.GetOrCreateCounter("varve_segment_slow_seconds_total"),
	}
}

// lookedUp counts a client's read of a hard disk. It is a hit if it starts no read of the disk or the SSD.
func (s *stats) lookedUp(hit bool) {
	if hit {
		s.cacheHits.Inc()
	} else {
		s.cacheMisses.Inc()
	}
}

// lookedUpSSD counts a miss of lookedUp on a server with an SSD. It is a hit if it starts no read of the hard disk.
func (s *stats) lookedUpSSD(hit bool) {
	if hit {
		s.ssdHits.Inc()
	} else {
		s.ssdMisses.Inc()
	}
}
