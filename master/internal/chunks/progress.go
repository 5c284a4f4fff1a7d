package chunks

import (
	"log/slog"
	"time"
)

// Speed is how fast copies are made.
type Speed struct {
	Copies, Bytes float64 // in a second
}

// Left is the seconds that some chunks take at this speed, or without a number of chunks some bytes; -1: it is not
// known. Chunks are counted, while the bytes of a copy are estimated.
func (s Speed) Left(chunks, bytes uint64) float64 {
	switch {
	case chunks > 0 && s.Copies > 0:
		return float64(chunks) / s.Copies
	case chunks == 0 && s.Bytes > 0:
		return float64(bytes) / s.Bytes
	}
	return -1
}

// work is copies that were made within some time.
type work struct {
	copies, bytes, seconds float64
}

func (w work) plus(o work) work {
	return work{w.copies + o.copies, w.bytes + o.bytes, w.seconds + o.seconds}
}

func (w work) times(f float64) work { return work{w.copies * f, w.bytes * f, w.seconds * f} }

const (
	speedKept = 0.9 // of the weight of an interval, from one to the next
	logEvery  = 60  // seconds between two lines about the copies made
	pauseMost = 3   // seconds without a copy in flight after which a repair counts as over
)

// progress measures the copies that are made for one reason, and sums them up for the log.
type progress struct {
	interval work // since the last call of measure
	recent   work // since the repair began, the later the weightier
	unlogged work
	pause    float64 // seconds
}

func (p *progress) copied(bytes uint32) {
	p.interval.copies++
	p.interval.bytes += float64(bytes)
}

// measure ends an interval. copying: orders are in flight, or a limit holds them back.
func (p *progress) measure(log *slog.Logger, seconds float64, copying bool) {
	last := p.interval
	p.interval, last.seconds = work{}, seconds
	if copying || last.copies > 0 {
		p.recent, p.unlogged, p.pause = p.recent.times(speedKept).plus(last), p.unlogged.plus(last), 0
	} else {
		p.pause += seconds
	}
	over := p.pause >= pauseMost
	if over {
		p.recent = work{}
	}
	if w := p.unlogged; over || w.seconds >= logEvery {
		if p.unlogged = (work{}); w.copies > 0 {
			log.Info("copies made", "chunks", uint64(w.copies), "bytes", uint64(w.bytes),
				"within", time.Duration(w.seconds*float64(time.Second)).Round(time.Second))
		}
	}
}

// speed is an average over some ten intervals. The time before the repair began does not count.
func (p *progress) speed() Speed {
	if p.recent.seconds == 0 {
		return Speed{}
	}
	return Speed{Copies: p.recent.copies / p.recent.seconds, Bytes: p.recent.bytes / p.recent.seconds}
}
