package activity

import (
	"time"

	"github.com/varvefs/varve/wire"
)

// watchFor is how long the mounts count by user and file after a tool has asked for the busiest.
const watchFor = 20 * time.Second

// Meter measures the loop in intervals of about a second. Its methods are called by the loop only.
type Meter struct {
	begun                   time.Time // of this interval
	reads, changes, batches uint64
	slept                   time.Time // when the loop last began to wait
	idle                    time.Duration

	rates          wire.RateStatus // of the last interval
	due, committed uint64          // the commit index at the beginning and at the end of the last interval

	watched time.Time // when a tool last asked for the busiest
}

// Start begins the first interval.
func (m *Meter) Start(now time.Time) { m.begun = now }

// CountRead counts a request that reads metadata.
func (m *Meter) CountRead() { m.reads++ }

// CountChanges counts operations that were applied.
func (m *Meter) CountChanges(n int) { m.changes += uint64(n) }

// CountBatch counts an entry that was proposed to the changelog.
func (m *Meter) CountBatch() { m.batches++ }

// Sleep is called before the loop waits.
func (m *Meter) Sleep(now time.Time) { m.slept = now }

// Wake is called when the wait is over.
func (m *Meter) Wake(now time.Time) { m.idle += now.Sub(m.slept) }

// Elapsed is the length of the present interval.
func (m *Meter) Elapsed(now time.Time) time.Duration { return now.Sub(m.begun) }

// Roll ends the interval, at the given commit index of the changelog. It returns the share of the interval in which
// the loop was working, from 0 to 1.
func (m *Meter) Roll(now time.Time, committed uint64) (busy float64) {
	total := m.Elapsed(now)
	if total > 0 && m.idle < total {
		busy = 1 - float64(m.idle)/float64(total)
	}
	rate := func(n uint64) uint64 { return uint64(float64(n)/total.Seconds() + 0.5) }
	m.rates = wire.RateStatus{Reads: rate(m.reads), Changes: rate(m.changes), Batches: rate(m.batches)}
	m.begun, m.reads, m.changes, m.batches, m.idle = now, 0, 0, 0, 0
	m.due, m.committed = m.committed, committed
	return busy
}

// Rates are those of the last interval.
func (m *Meter) Rates() wire.RateStatus { return m.rates }

// Due is the index that was committed at least one interval ago: a master that keeps up has applied it. 0: unknown.
func (m *Meter) Due() uint64 { return m.due }

// Watch has the mounts count by user and file for a while.
func (m *Meter) Watch(now time.Time) { m.watched = now }

// WatchLeft is how much longer they are to do so.
func (m *Meter) WatchLeft(now time.Time) time.Duration { return max(watchFor-now.Sub(m.watched), 0) }
