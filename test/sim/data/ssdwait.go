package data

import (
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// logWait models a hard disk that waits for its log after a crash. The store of its chunkserver is a view meanwhile, which
// keeps nothing.
type logWait struct {
	id    uint64
	alone *sim.Disk  // the hard disk, untouched
	whole *sim.Disk  // the same with its log; nil: the SSD is dead
	comes seed.Nanos // when the SSD is there

	calm seed.Nanos // since when it has waited in peace; 0: it has not

	forced    bool // the operator has ordered to discard the log
	discarded bool // the order has arrived
}

// awaited is what the chunkserver reports.
func (d *ssd) awaited(h *serverHost) wire.AwaitedLog {
	if d.wait == nil {
		return wire.AwaitedLog{}
	}
	return wire.AwaitedLog{ID: d.wait.id, Writer: h.id}
}

// withholdLog takes the SSD of a chunkserver away that has crashed, for a while or for good.
func (h *serverHost) withholdLog(fate ssdFate) {
	w, wait := h.w, &logWait{id: h.w.Rng.Uint64() | 1, alone: h.ssd.alone}
	h.ssd.wait, h.ssd.alone, h.ssd.absence = wait, nil, nil
	if fate == ssdMissing {
		w.stats.SSDs.Missing++
		return
	}
	longest := []seed.Nanos{500 * seed.Ms, 4000 * seed.Ms}
	if !w.plan.lateSSDs { // a site has time
		longest = append(longest, 10_000*seed.Ms, 10_000*seed.Ms, 10_000*seed.Ms, 20_000*seed.Ms)
	}
	wait.whole, wait.comes = h.disk.CrashClone(sim.Newest), w.Now+w.Between(0, pick(w, longest))
	w.stats.SSDs.Late++
}

// delaySSDs follows a power cut of all hosts. In half of them all SSDs are late.
func (w *world) delaySSDs() {
	if !w.plan.lateSSDs || w.One(2) {
		return
	}
	w.Notef("all SSDs are late")
	for _, h := range w.servers {
		if h.ssd.alone != nil {
			h.withholdLog(ssdLate)
		}
	}
}

// there reports whether the log can be read.
func (l *logWait) there(w *world) bool {
	return l.whole != nil && (w.Now >= l.comes || w.Calm && w.plan.lateSSDs)
}

// lookForLog chooses what the store of a starting chunkserver is opened on.
func (h *serverHost) lookForLog() {
	switch wait := h.ssd.wait; {
	case wait == nil:
	case wait.there(h.w):
		h.disk, h.ssd.wait = wait.whole, nil
	default:
		h.disk, wait.discarded = wait.alone.CrashClone(sim.Newest), false
	}
}

// awaitLog does for a disk that waits what package chunkd does.
func (s *server) awaitLog() {
	h, w := s.h, s.w
	wait := h.ssd.wait
	if wait == nil {
		return
	}
	for !wait.discarded && !wait.there(w) {
		if w.unwritten != nil && w.Calm {
			w.unwritten.holdsUp(h)
		}
		w.Sleep(w.Between(10*seed.Ms, 60*seed.Ms))
	}
	switch h.ssd.wait, h.ssd.lost = nil, wait.discarded; {
	case wait.forced && wait.discarded:
		w.stats.SSDs.Forced++
	case wait.discarded:
		w.stats.SSDs.Confirmed++
	default:
		epoch := s.Epoch()
		h.disk = wait.whole
		if s.store = h.openStore(); s.store.SetEpoch(epoch) != nil || s.store.SetCluster(s.cluster) != nil {
			w.Failf("%s cannot write its superblock", h)
		}
		w.stats.SSDs.Replayed++
	}
	w.Notef("%s stops waiting; its log is discarded: %t", h, wait.discarded)
	s.useSSD()
}

// Waiting implements replica.LogHost.
func (h orderHost) Waiting() []replica.WaitingDisk {
	if wait := h.h.ssd.wait; wait != nil {
		return []replica.WaitingDisk{waitingDisk{orderDisk{h.server}, wait}}
	}
	return nil
}

// waitingDisk is a view as a replica.WaitingDisk.
type waitingDisk struct {
	orderDisk
	wait *logWait
}

func (d waitingDisk) Discard(log uint64) {
	d.w.crisis()
	d.wait.discarded = d.wait.discarded || log == d.wait.id
}
