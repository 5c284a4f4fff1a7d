package data

import (
	"io"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/sim/seed"
)

// A new leader knows the least of mounts that have closed their files and rest, or that do not come. In the other worlds
// programs keep their files open and never rest, and a mount seldom fails together with the leader.

// WarmStats counts what failovers have met.
type WarmStats struct {
	Unlisted int // capabilities that mounts have kept without naming them
	Returned int // that they have given back unasked
	Presumed int // leaders that have not waited for a mount
	Together int // mounts that were lost with a leader
}

// RunWarm is a run with keys or credentials whose mounts have caches, and are lost or return during failovers.
func RunWarm(n uint64, trace io.Writer) (Stats, error) {
	return play(n, trace, func(w *world) {
		w.draw(1)
		p := &w.plan
		if p.mounts = 2 + w.Rng.IntN(3); n%3 == 1 {
			w.drawAccess()
		}
		if n%6 == 2 {
			p.far, p.others = true, 6
		}
		p.files, p.length, p.pause = 2+w.Rng.IntN(5), w.Between(6000*seed.Ms, 10000*seed.Ms), 4*p.pause
		p.rests, p.moment = pick(w, []int{4, 15, 60}), 100_000
		if w.start(); w.access != nil {
			w.access.start(w)
		}
		w.After(w.Between(1500*seed.Ms, 3000*seed.Ms), w.loseLeader)
	})
}

// restProgram has a program do nothing for a while, mostly with its files closed.
func (m *mount) restProgram(opened map[inode.Ino]*open) {
	w := m.w
	for _, ino := range w.files {
		if f := opened[ino]; f != nil && !w.One(4) {
			f.close()
			delete(opened, ino)
		}
	}
	w.Sleep(w.Between(0, pick(w, []seed.Nanos{sessionLease / 4, sessionLease, 3 * sessionLease})))
}

// giveBack returns R and D on some of the closed files, again and again.
func (m *mount) giveBack() {
	w := m.w
	for !w.Calm {
		w.Sleep(w.Between(0, 2*sessionLease))
		m.returnIdle(func() bool { return !w.One(2) })
		if w.Sleep(w.Between(0, sessionLease/4)); w.One(2) {
			_ = m.revalidate(w.files) // else each file asks by itself
		}
	}
}

// servedWithout counts the leaders that serve although a mount is missing.
func (w *world) servedWithout() {
	for _, h := range w.masters {
		if h.run != nil && h.run.m.Presumes() {
			w.stats.Warm.Presumed++
		}
	}
}

// loseLeader ends the master that leads, mostly with a mount at about the same time, and comes back.
func (w *world) loseLeader() {
	if w.Calm {
		return
	}
	w.After(w.Between(sessionLease/4, 3*sessionLease), w.loseLeader)
	if len(w.files) == 0 {
		return
	}
	w.After(sessionLease*3/4, w.servedWithout)
	if !w.One(4) {
		w.stats.Warm.Together++
		w.After(w.Between(0, pick(w, []seed.Nanos{seed.Us, 20 * seed.Ms, 300 * seed.Ms})), func() {
			if !w.Calm {
				pick(w, []func(){w.exclude, w.exclude, w.delayMount, w.delayMount, w.killMount})()
			}
		})
	}
	for _, h := range w.masters {
		if h.run != nil && h.run.m.Ready() {
			w.stats.Failovers++
			w.Notef("%s is killed as the leader", h)
			h.end()
			w.After(w.Between(10*seed.Ms, 200*seed.Ms), h.start)
		}
	}
}

// delayMount cuts a mount off from the masters for less than its lease.
func (w *world) delayMount() {
	m := pick(w, w.mounts).host
	w.Notef("no master hears of %s for a moment", m)
	for _, h := range w.masters {
		w.isolate(m, h.host)
	}
	w.After(w.Between(sessionLease/10, sessionLease), func() {
		for _, h := range w.masters {
			delete(w.cuts, [2]int{m.n, h.n})
			delete(w.cuts, [2]int{h.n, m.n})
		}
	})
}
