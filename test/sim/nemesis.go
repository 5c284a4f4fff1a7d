package sim

import (
	"github.com/varvefs/varve/master/journal"
)

// fault does something bad, and comes back.
func (w *world) fault() {
	if w.Calm {
		return
	}
	w.After(w.Between(0, 2*w.plan.pause), w.fault)
	h := w.hosts[w.Rng.IntN(len(w.hosts))]
	if w.One(2) { // most is to be seen where the leader is
		for _, o := range w.hosts {
			if o.proc != nil && o.proc.helm.Leading() {
				h = o
			}
		}
	}
	total := 0
	for _, f := range faults {
		total += f.weight
	}
	k := w.Rng.IntN(total)
	for _, f := range faults {
		if k -= f.weight; k < 0 {
			f.do(w, h)
			return
		}
	}
}

// faults are what a nemesis can do to a host, with the odds.
var faults = []struct {
	weight int
	do     func(*world, *host)
}{
	{6, (*world).kill},
	{3, (*world).killBoth},
	{4, (*world).cutPower},
	{1, (*world).blackout},
	{6, (*world).stopMaster},
	{3, (*world).stopBoth},
	{2, (*world).stopSupervisor},
	{4, (*world).stall},
	{6, (*world).cutOneWay},
	{5, (*world).cutOff},
	{9, (*world).mend},
	{2, (*world).setWallClock},
	{3, (*world).slowDisk},
	{5, (*world).order},
	{3, (*world).leave},
	{2, (*world).campaign},
	{2, (*world).wipe},
	{4, (*world).loseFiles},
	{5, (*world).resize},
	{3, (*world).hangDisk},
	{5, (*world).cutOffAndHang},
}

func (w *world) kill(h *host) {
	w.stats.Kills++
	h.endProcess()
}

// killBoth ends supervisor and master at once; the init system starts them again.
func (w *world) killBoth(h *host) {
	w.stats.Kills++
	w.Notef("%v: supervisor and master are killed", h)
	h.endSupervisor()
	h.endProcess()
	w.After(w.Between(50*ms, 1500*ms), h.supervise)
}

func (w *world) cutPower(h *host) {
	if h.power && h.mayForget() {
		h.powerCut()
		h.bootLater()
	}
}

func (h *host) bootLater() {
	h.w.After(h.w.Between(50*ms, 3000*ms), func() {
		if !h.power {
			h.boot()
		}
	})
}

// blackout takes the power from all.
func (w *world) blackout(*host) {
	if w.mode != journal.SyncFsync {
		return
	}
	w.Notef("blackout")
	for _, h := range w.hosts {
		w.cutPower(h)
	}
}

// lightsOut takes the power from all in quorum mode, which may lose what was
// acknowledged last: the world forgets with them what was said so far, but not who
// has led which term. They must agree again on what is left.
func (w *world) lightsOut() {
	w.Notef("the lights go out")
	for _, h := range w.hosts {
		if h.power {
			h.powerCut()
			h.bootLater()
		}
	}
	leaders, served := w.ledger.leaders, w.ledger.served
	w.ledger = ledger{w: w, leaders: leaders, served: served}
	w.ledger.begin()
	for i, c := range w.client {
		c.stop, c.gone = true, true
		c.open = nil
		w.client[i] = newClient(w, i+10*len(w.client))
		w.After(w.Between(0, 500*ms), w.client[i].begin)
	}
}

func (w *world) span() nanos {
	return w.Between(1*ms, []nanos{20 * ms, 300 * ms, 700 * ms, 3000 * ms}[w.Rng.IntN(4)])
}

func (w *world) stopMaster(h *host) {
	if p := h.proc; p != nil {
		d := w.span()
		w.stats.Pauses++
		w.Notef("%v: the master is stopped for %v", h, d)
		p.stopped = max(p.stopped, w.Now+d)
	}
}

func (w *world) stopSupervisor(h *host) {
	if h.sup != nil {
		d := w.span()
		w.Notef("%v: the supervisor is stopped for %v", h, d)
		h.sup.stopped = max(h.sup.stopped, w.Now+d)
	}
}

func (w *world) stopBoth(h *host) {
	w.stopMaster(h)
	w.stopSupervisor(h)
}

// stall keeps one goroutine of a master from running.
func (w *world) stall(h *host) {
	if p := h.proc; p != nil {
		d := w.span()
		k := w.Rng.IntN(4)
		w.Notef("%v: the %s is held up for %v", h, []string{"driver", "writer", "loop", "runner"}[k], d)
		[]*actor{p.driver, p.writer, p.loop, p.runner}[k].delay(d)
	}
}

func (w *world) cutOneWay(h *host) {
	o := w.hosts[w.Rng.IntN(len(w.hosts))]
	if o != h {
		w.stats.Cuts++
		w.Notef("nothing gets from %v to %v", h, o)
		w.net.cut[[2]int{h.n, o.n}] = true
	}
}

func (w *world) cutOff(h *host) {
	w.stats.Cuts++
	w.Notef("%v is cut off", h)
	w.net.isolate(h.n)
}

func (w *world) mend(*host) {
	if len(w.net.cut) > 0 {
		w.Notef("the network is mended")
		clear(w.net.cut)
	}
}

func (w *world) setWallClock(h *host) {
	h.wall = w.Between(-3600_000*ms, 3600_000*ms)
	w.Notef("%v: the wall clock is set, %v off", h, h.wall)
}

func (w *world) slowDisk(h *host) {
	h.slow = w.Between(0, []nanos{1 * ms, 20 * ms, 300 * ms}[w.Rng.IntN(3)])
	w.Notef("%v: the disk takes %v longer", h, h.slow)
	w.After(w.Between(100*ms, 2000*ms), func() { h.slow = 0 })
}

// hangDisk keeps a write from ending, so that what follows gathers in one batch. One of the next writes may fail.
func (w *world) hangDisk(h *host) { w.hang(h, w.span()) }

func (w *world) hang(h *host, d nanos) {
	w.stats.Hangs++
	h.hung, h.doomed = w.Now+d, w.Rng.IntN(6)
	w.Notef("%v: the disk hangs for %v, and then fails write %d", h, d, h.doomed)
}

// cutOffAndHang lets a leader take entries that the next one replaces, before or after they are written.
func (w *world) cutOffAndHang(h *host) {
	d := w.Between(800*ms, 1500*ms)
	w.cutOff(h)
	w.After(w.Between(0, w.plan.think), func() { w.hang(h, d+300*ms) })
	w.After(d, func() { w.mend(h) })
}

// order is an operator's hand-over.
func (w *world) order(*host) {
	for _, h := range w.hosts {
		p := h.proc
		if p == nil || p.stopped > w.Now || !p.helm.Ready() {
			continue
		}
		for _, k := range p.log.Status().Peers {
			if o := w.voter(k.ID); o != nil && o.master && k.Active && !k.Learner {
				w.stats.Handovers++
				w.Notef("an operator has %v hand over to %v", h, o)
				p.log.Transfer(k.ID)
				p.wakeDriver()
				return
			}
		}
	}
}

// leave stops a master by SIGTERM: it hands over first if it leads.
func (w *world) leave(h *host) {
	p := h.proc
	if p == nil || p.leaving {
		return
	}
	w.Notef("%v: the master is told to end", h)
	p.leaving = true
	p.runner.post(func() {
		p.mach.Stop()
		p.hurry()
		p.stepRunner()
	})
	end := w.Now + 3000*ms
	var look func()
	look = func() {
		if p.dead {
			return
		}
		s := p.log.Status()
		if p.stopped <= w.Now && s.Writing == 0 && (s.Leader != p.id && !(p.mach.Leaving() && s.Leader != 0) || w.Now > end) {
			p.dead = true
			w.Notef("%v: the master ends", h)
			if err := p.log.End(); err != nil {
				p.log.Kill()
				h.disk.Die()
				p.buried()
				p.diskFailed(err)
				return
			}
			p.buried()
			return
		}
		w.After(5*ms, look)
	}
	w.After(5*ms, look)
}

func (w *world) campaign(h *host) {
	if p := h.proc; p != nil && p.stopped <= w.Now {
		p.log.Campaign()
		p.wakeDriver()
	}
}
