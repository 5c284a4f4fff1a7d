// Package backlog estimates how much dirty data a mount's line carries in a few seconds. It is pure: the write buffer of
// package client owns a Gauge, guards it, and reports each write to a chunkserver with the time.
package backlog

// Times are in nanoseconds.
const (
	// Horizon is the time in which the line is to carry what is dirty.
	Horizon = 3e9
	// Least is the bound on the slowest line, and before the first answer.
	Least = 4 << 20

	shortest = 20e6 // a sample counts as at least so long: a burst says little about a line
	longest  = 1e9  // a sample of this length can lower the rate, and half of it is forgotten
)

// Gauge measures the rate at which chunkservers accept writes. It counts only the time in which writes are in flight, so
// programs that pause do not lower the rate, and neither do syncs of hard disks. The zero value knows no rate.
type Gauge struct {
	flying int
	began  int64 // the sample
	bytes  int64 // accepted in it
	rate   int64 // bytes a second
	prompt bool
}

// Sent notes a write that leaves.
func (g *Gauge) Sent(now int64) {
	if g.flying++; g.flying == 1 {
		g.began, g.bytes = now, 0
	}
}

// Failed notes the end of a write that was not accepted.
func (g *Gauge) Failed() { g.flying-- }

// Accepted notes the answer to a write of so many bytes that had left at sent.
func (g *Gauge) Accepted(now, sent, bytes int64) {
	g.flying--
	g.bytes += bytes
	g.prompt = now-sent < longest/2
	took := now - g.began
	rate := int64(float64(g.bytes) * 1e9 / float64(max(took, shortest)))
	if took < longest {
		g.rate = max(g.rate, rate)
		return
	}
	g.rate, g.began, g.bytes = rate, now-took/2, g.bytes/2
}

// Bound is how many bytes may be dirty.
func (g *Gauge) Bound() int64 { return max(Least, g.rate*(Horizon/1e9)) }

// Idle reports whether no write is in flight.
func (g *Gauge) Idle() bool { return g.flying == 0 }

// Prompt reports whether the last write was accepted without a long wait: the line is not full.
func (g *Gauge) Prompt() bool { return g.prompt }

// Slow reports whether the line has been seen to be full.
func (g *Gauge) Slow() bool { return g.rate > 0 && !g.prompt }
