package health

import (
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// A probe is slow when it takes slowFactor times as long as at the peers, and at least slowFloor: a hard disk beside
// flash is not sick.
const (
	slowFactor = 20
	slowFloor  = 200 * time.Millisecond
	slowFor    = 2 * time.Second  // all probes must have been slow for so long
	examLimit  = 10 * time.Second // an examination ends undecided after this time
)

// The work per second from which a disk or a link counts as busy, not as unhealthy. A hard disk can do several times
// that.
const (
	busyOps     = 20
	busyBytes   = 5 << 20
	busyTraffic = 10 << 20
)

// SlowAfter returns the duration from which a probe counts as slow, if it takes usual at the peers.
func SlowAfter(usual time.Duration) time.Duration { return max(slowFloor, slowFactor*usual) }

// Busy reports whether a disk that has done ops and bytes within the time in has enough load to explain a long queue.
func Busy(ops, bytes uint64, in time.Duration) bool {
	return float64(ops) >= busyOps*in.Seconds() || float64(bytes) >= busyBytes*in.Seconds()
}

// sample is one timed probe of a chunkserver.
type sample struct {
	server   chunk.Server
	link     time.Duration // the probe's duration, without the wait for disks
	answered bool          // if false, link is the time after which the probe was given up
	traffic  uint64
	disks    []wire.DiskProbe
}

// part is a disk, or with disk 0 a chunkserver's link and processors.
type part struct {
	server chunk.Server
	disk   uint64
}

// reading is what a sample says of one part.
type reading struct {
	part
	took       time.Duration
	done       bool // if false, the probe has not finished within took
	flagged    bool // the disk's own chunkserver reports it as slow
	counted    bool // ops and bytes are known
	ops, bytes uint64
}

func readings(samples []sample) (list []reading) {
	for _, s := range samples {
		list = append(list, reading{part: part{server: s.server}, took: s.link, done: s.answered, counted: s.answered, bytes: s.traffic})
		for _, d := range s.disks {
			list = append(list, reading{
				part: part{s.server, d.ID}, took: time.Duration(d.Took), done: d.Done, flagged: d.Slow, counted: true, ops: d.Ops, bytes: d.Bytes,
			})
		}
	}
	return list
}

// usual returns the median probe time of the links, or of the disks if p is one, on other chunkservers; false: there
// are none, or most of them have not answered either.
func usual(p part, all []reading) (time.Duration, bool) {
	var took []time.Duration
	peers := 0
	for _, r := range all {
		if r.server != p.server && (r.disk == 0) == (p.disk == 0) {
			if peers++; r.done {
				took = append(took, r.took)
			}
		}
	}
	slices.Sort(took)
	if middle := (peers - 1) / 2; middle < len(took) {
		return took[middle], true
	}
	return 0, false
}

// verdict says that a disk or a chunkserver's link is slow.
type verdict struct {
	part
	took, usual time.Duration
}

// exam evaluates rounds of probes. A disk or link counts as slow if it is slow in every round.
type exam struct {
	known func(part) bool // reports whether a part was found slow recently, so that one round is enough

	first   map[part]sighting
	cleared map[part]bool
}

// sighting is the first reading of a part.
type sighting struct {
	reading
	at time.Duration
}

// round evaluates the samples of one round, which finished at time ended since the examination began. more: there is no
// verdict yet, but another round may bring one.
func (e *exam) round(ended time.Duration, samples []sample) (slow []verdict, more bool) {
	if e.first == nil {
		e.first, e.cleared = map[part]sighting{}, map[part]bool{}
	}
	all := readings(samples)
	for _, r := range all {
		first, again := e.first[r.part]
		if !again {
			e.first[r.part] = sighting{r, ended}
		}
		norm, ok := usual(r.part, all)
		late := ok && r.took >= SlowAfter(norm)
		if !ok || r.done && !late || again && busy(&first.reading, &r, ended-first.at) {
			e.cleared[r.part] = true
		}
		switch {
		case e.cleared[r.part]:
		case late && (e.known(r.part) || again && (r.flagged || ended >= slowFor)):
			slow = append(slow, verdict{r.part, r.took, norm})
		default:
			more = true
		}
	}
	return slow, more && len(slow) == 0 && ended < examLimit
}

// suspects reports whether a disk or link was probed, and has not been cleared.
func (e *exam) suspects(p part) bool {
	_, probed := e.first[p]
	return probed && !e.cleared[p]
}

// busy reports whether a disk or link has done enough between two readings to explain that it answers late.
func busy(before, now *reading, in time.Duration) bool {
	switch {
	case !before.counted || !now.counted:
		return false
	case now.disk == 0:
		return float64(now.bytes-before.bytes) >= busyTraffic*in.Seconds()
	}
	return Busy(now.ops-before.ops, now.bytes-before.bytes, in)
}
