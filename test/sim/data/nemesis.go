package data

import (
	"slices"

	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/test/sim/seed"
)

// fault does something bad, and comes back.
func (w *world) fault() {
	if w.Calm {
		return
	}
	w.After(w.Between(0, 2*w.plan.pause), w.fault)
	if len(w.files) == 0 {
		return // the masters have taken long to elect one
	}
	total := 0
	for _, f := range faults {
		total += f.weight
	}
	k := w.Rng.IntN(total)
	for _, f := range faults {
		if k -= f.weight; k < 0 {
			f.do(w)
			if w.One(w.plan.pairs) {
				w.soon()
			}
			return
		}
	}
}

// soon has one more thing fail, while the others deal with what has failed just now.
func (w *world) soon() {
	do := []func(*world){
		(*world).killServer, (*world).cutServer, (*world).killMount, (*world).killMaster, (*world).cutMaster, (*world).split, (*world).exclude,
	}[w.Rng.IntN(7)]
	w.After(w.Between(0, []seed.Nanos{1 * seed.Ms, 50 * seed.Ms, 1000 * seed.Ms}[w.Rng.IntN(3)]), func() {
		if !w.Calm {
			do(w)
		}
	})
}

// crisis is called when somebody makes up for a fault.
func (w *world) crisis() {
	if !w.Calm && w.One(w.plan.crisis) {
		w.soon()
	}
}

// faults are what the nemesis can do, with the odds.
var faults = []struct {
	weight int
	do     func(*world)
}{
	{6, (*world).killServer},
	{5, (*world).cutServer},
	{5, (*world).killMount},
	{2, (*world).stopSomebody},
	{5, (*world).killMaster},
	{2, (*world).cutMaster},
	{1, (*world).blackout},
	{4, (*world).split},
	{4, (*world).exclude},
	{6, (*world).mend},
	{8, (*world).sicken},
}

// moment is called when something has just been promised: fsync has returned, another mount may
// read, the master has cut a file. That is when faults do harm.
func (w *world) moment() {
	if w.Calm || !w.One(w.plan.moment) {
		return
	}
	do := []func(*world){(*world).blackout, (*world).blackout, (*world).killMount, (*world).cutServer, (*world).killMaster}[w.Rng.IntN(5)]
	w.After(w.Between(0, []seed.Nanos{100 * seed.Us, 5 * seed.Ms}[w.Rng.IntN(2)]), func() { do(w) })
}

// copied is called when a chunkserver is about to say that it has made a copy, for which the master may delete another.
func (w *world) copied(h *serverHost) {
	odds := w.plan.crisis + 2
	if w.plan.disk > 0 { // the answer would overtake a write that it has not waited for
		odds = 3
	}
	if w.operator != nil && !w.Calm && w.One(odds) {
		w.After(w.Between(0, 2*seed.Ms), func() { w.cutMachine(h.machine()) })
	}
}

// later brings something back after a while.
func (w *world) later(do func()) {
	w.After(w.Between(20*seed.Ms, []seed.Nanos{100 * seed.Ms, 600 * seed.Ms, 2500 * seed.Ms}[w.Rng.IntN(3)]), do)
}

func (w *world) killServer() {
	h := w.anyServer()
	w.kill(h, func() { w.later(h.start) })
}

// kill ends the process of a chunkserver, if there is one, and then calls restart.
func (w *world) kill(h *serverHost, restart func()) {
	if h.run != nil {
		w.stats.Kills++
		w.Notef("%s is killed", h)
		h.end(sim.Newest)
		restart()
	}
}

func (w *world) cutServer() { w.cutMachine(w.anyServer().machine()) }

func (w *world) cutMachine(machine int) {
	for _, h := range w.servers {
		if !h.power || h.machine() != machine {
			continue
		}
		w.stats.PowerCuts++
		w.Notef("%s loses power", h)
		h.cutPower()
		w.later(h.powerOn)
	}
}

func (w *world) killMount() {
	i := w.Rng.IntN(len(w.mounts))
	m := w.mounts[i]
	if !m.Dead() && len(w.files) > 0 {
		w.stats.Kills++
		w.Notef("%s is killed", m.host)
		if slices.ContainsFunc(m.sorted(), func(f *file) bool { return f.caps.Shared() }) {
			w.stats.Shared.Killed++
		}
		m.kill()
		w.later(func() { w.mounts[i] = w.newMount(m.host, i) })
	}
}

func (w *world) stopSomebody() {
	h := w.hosts[w.Rng.IntN(len(w.hosts))]
	if h.proc != nil {
		d := w.Between(10*seed.Ms, []seed.Nanos{100 * seed.Ms, 3000 * seed.Ms}[w.Rng.IntN(2)])
		w.stats.Pauses++
		w.Notef("%s is stopped for %v", h, d)
		h.proc.Stop(d)
	}
}

func (w *world) killMaster() {
	h := w.masters[w.Rng.IntN(len(w.masters))]
	if h.run != nil {
		w.stats.Kills++
		w.Notef("%s is killed", h)
		h.end()
		w.later(h.start)
	}
}

func (w *world) cutMaster() {
	if h := w.masters[w.Rng.IntN(len(w.masters))]; h.power {
		w.stats.PowerCuts++
		w.Notef("%s loses power", h)
		h.cutPower()
		w.later(h.powerOn)
	}
}

// blackout takes the power from all at once.
func (w *world) blackout() {
	w.Notef("blackout")
	w.stats.Blackouts++
	for _, h := range w.servers {
		if h.power {
			h.cutPower()
			w.later(h.powerOn)
		}
	}
	w.delaySSDs()
	for _, h := range w.masters {
		if h.power {
			h.cutPower()
			w.later(h.powerOn)
		}
	}
	for i, m := range w.mounts {
		if !m.Dead() {
			m.host.power = false
			m.kill()
			w.later(func() {
				m.host.power = true
				w.mounts[i] = w.newMount(m.host, i)
			})
		}
	}
}

func (w *world) split() {
	a, b := w.hosts[w.Rng.IntN(len(w.hosts))], w.hosts[w.Rng.IntN(len(w.hosts))]
	w.Notef("nothing gets from %s to %s or back", a, b)
	w.stats.Cuts++
	w.isolate(a, b)
}

// exclude cuts a mount off from all masters, or from everybody, for about as long as masters wait for one.
func (w *world) exclude() {
	m, all := w.mounts[w.Rng.IntN(len(w.mounts))].host, w.One(2)
	w.Notef("no master hears of %s; no chunkserver: %v", m, all)
	w.stats.Cuts++
	var from []*host
	for _, h := range w.masters {
		from = append(from, h.host)
	}
	for _, h := range w.servers {
		if all {
			from = append(from, h.host)
		}
	}
	for _, h := range from {
		w.isolate(m, h)
	}
	w.After(w.Between(sessionLease/2, 4*sessionLease), func() {
		for _, h := range from {
			delete(w.cuts, [2]int{m.n, h.n})
			delete(w.cuts, [2]int{h.n, m.n})
		}
	})
}

func (w *world) mend() {
	if len(w.cuts) > 0 {
		w.Notef("the network is mended")
		clear(w.cuts)
	}
}
