package client

import (
	"context"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/client/caller"
)

// gauges shows what is in memory now.
func (c *Client) gauges(s *metrics.Set) {
	gauge := func(name string, f func() float64) { s.GetOrCreateGauge("varve_client_"+name, f) }
	gauge("unwritten_bytes", func() float64 { return float64(c.budget.inUse()) })
	gauge("inodes", func() float64 { return float64(c.table.size()) })
	gauge("names", func() float64 { return float64(c.table.names.Load()) })
	gauge("inactive_entries", func() float64 { return float64(c.table.inactive.size()) })
	gauge("background_files", func() float64 {
		c.taskMu.Lock()
		defer c.taskMu.Unlock()
		return float64(len(c.tasks))
	})
	gauge("unanswered_requests", func() float64 { return float64(c.ses.Waiting()) })
}

// counters are the client's metrics.
type counters struct {
	set                   *metrics.Set
	recalls, glimpses     *metrics.Counter
	returned, revalidated *metrics.Counter
	chunkRecalls          *metrics.Counter
	early, spoilt         *metrics.Counter
	writes, writeBytes    *metrics.Counter
	syncs, commits        *metrics.Counter
	committed, resent     *metrics.Counter
	stripes               *metrics.Counter
	dropped, lost         *metrics.Counter
	entryHits, attrHits   *metrics.Counter
	entryMiss, attrMisses *metrics.Counter

	prefetchedEntries, prefetchedW *metrics.Counter
}

func newCounters(s *metrics.Set) *counters {
	c := func(name string) *metrics.Counter { return s.GetOrCreateCounter("varve_client_" + name) }
	return &counters{
		set: s, recalls: c("recalled_rights_total"), glimpses: c("glimpses_total"),
		chunkRecalls: c("recalled_chunks_total"), returned: c("returned_rights_total"),
		writes: c("chunk_writes_total"), writeBytes: c("chunk_written_bytes_total"),
		syncs: c("chunk_syncs_total"), commits: c("commits_total"), committed: c("committed_files_total"),
		early: c("early_changes_total"), spoilt: c("lost_early_changes_total"),
		resent: c("resent_writes_total"), dropped: c("dropped_replicas_total"), lost: c("lost_bytes_total"),
		revalidated: c("revalidated_inodes_total"),
		stripes:     c("coded_stripes_total"),
		entryHits:   c("entry_hits_total"), entryMiss: c("entry_misses_total"),
		attrHits: c("attr_hits_total"), attrMisses: c("attr_misses_total"),
		prefetchedEntries: c("prefetched_entries_total"), prefetchedW: c("prefetched_rights_total"),
	}
}

// waits counts that a program waits until the master knows early changes.
func (m *counters) waits(ctx context.Context) {
	if caller.Of(ctx) != nil {
		m.set.GetOrCreateCounter(`varve_client_program_waits_total{for="early changes"}`).Inc()
	}
}
