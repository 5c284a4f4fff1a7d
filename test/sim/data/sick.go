package data

import (
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
)

// Parts that are sick, but not dead. Each function begins a fault and returns what ends it.

// largePacket is the most that passes a link which drops large packets, in bytes.
const largePacket = 1000

// sickness is a kind of such a fault.
type sickness struct {
	name  string
	begin func(*world) (end func())
}

var sicknesses = []sickness{
	{"servers apart", (*world).serversApart},
	{"one direction", (*world).loseOneWay},
	{"large packets", func(w *world) func() { return w.dropLarge(w.anyServer().host) }},
	{"large packets of a mount", func(w *world) func() { return w.dropLarge(w.mounts[w.Rng.IntN(len(w.mounts))].host) }},
	{"stalled disk", (*world).stallDisk},
	{"slow server", (*world).slowServer},
	{"flapping server", (*world).flapServer},
}

// sicken is the nemesis's: some part is sick for a while.
func (w *world) sicken() {
	w.stats.Sick++
	end := sicknesses[w.Rng.IntN(len(sicknesses))].begin(w)
	w.After(w.Between(100*seed.Ms, 3000*seed.Ms), end)
}

func (w *world) anyServer() *serverHost { return w.servers[w.Rng.IntN(len(w.servers))] }

func (w *world) serversApart() (end func()) {
	w.Notef("the chunkservers do not reach each other")
	pairs := func(do func(a, b *host)) {
		for _, a := range w.servers {
			for _, b := range w.servers {
				do(a.host, b.host)
			}
		}
	}
	pairs(w.isolate)
	return func() { pairs(func(a, b *host) { delete(w.cuts, [2]int{a.n, b.n}) }) }
}

func (w *world) loseOneWay() (end func()) {
	from, to := w.mounts[w.Rng.IntN(len(w.mounts))].host, w.anyServer().host
	if w.One(2) {
		from, to = to, from
	}
	w.Notef("nothing gets from %s to %s", from, to)
	w.cuts[[2]int{from.n, to.n}] = true
	w.silenceBetween(from, to)
	return func() { delete(w.cuts, [2]int{from.n, to.n}) }
}

// dropLarge loses the large packets that a host sends to mounts and chunkservers, or those that it gets from them.
func (w *world) dropLarge(h *host) (end func()) {
	out := w.One(2)
	w.Notef("large packets of %s are lost; outgoing: %v", h, out)
	var ways [][2]int
	for _, o := range w.hosts[len(w.masters):] {
		if out {
			ways = append(ways, [2]int{h.n, o.n})
		} else {
			ways = append(ways, [2]int{o.n, h.n})
		}
	}
	for _, way := range ways {
		w.narrow[way] = true
	}
	return func() {
		for _, way := range ways {
			delete(w.narrow, way)
		}
	}
}

// narrowed tells whether large packets are lost on their way from one host to another.
func (w *world) narrowed(from, to *host) bool { return !w.Calm && w.narrow[[2]int{from.n, to.n}] }

// jammed tells whether what e has sent is stuck behind a large packet. The other side hears nothing then, and resets
// the connection after a while.
func (e *end) jammed() bool {
	w, to := e.p.w, e.other
	if len(e.sent) <= largePacket || !w.narrowed(e.p.host, to.p.host) {
		e.giveUp = 0
		return false
	}
	if e.giveUp == 0 {
		e.giveUp = w.Now + w.silence()
	} else if w.Now > e.giveUp {
		e.sent = nil
		to.finish(status.Errorf(status.Timeout, "%s has said nothing", e.p.host))
		to.tell()
	}
	return true
}

func (w *world) stallDisk() (end func()) {
	h := w.anyServer()
	w.Notef("the disk of %s stalls", h)
	h.stalled = true
	return func() { h.stalled = false }
}

// whenDiskMoves runs f, which needs the disk, now or behind all that waits for it. What waits is carried out even when
// its connection has ended meanwhile.
func (s *server) whenDiskMoves(f func()) {
	if len(s.held) == 0 && (!s.h.stalled || s.w.Calm) {
		f()
		return
	}
	if s.held = append(s.held, f); len(s.held) == 1 {
		s.After(10*seed.Ms, s.release)
	}
}

// release carries out what has waited for the disk, when that moves again.
func (s *server) release() {
	if s.h.stalled && !s.w.Calm {
		s.After(10*seed.Ms, s.release)
		return
	}
	for len(s.held) > 0 {
		s.held[0]()
		s.held = s.held[1:]
	}
}

func (w *world) slowServer() (end func()) {
	h := w.anyServer()
	w.Notef("%s is slow", h)
	h.delay = w.Between(20*seed.Ms, 100*seed.Ms)
	return func() { h.delay = 0 }
}

// delayed is how much longer a message between two hosts travels because one of them is slow.
func (w *world) delayed(a, b *host) seed.Nanos {
	if w.Calm {
		return 0
	}
	return a.delay + b.delay
}

func (w *world) flapServer() (end func()) {
	h, over := w.anyServer(), false
	w.Notef("%s comes and goes", h)
	var flap func()
	flap = func() {
		if over || w.Calm {
			return
		}
		w.kill(h, func() { w.After(w.Between(10*seed.Ms, 100*seed.Ms), h.start) })
		w.After(w.Between(300*seed.Ms, 800*seed.Ms), flap)
	}
	flap()
	return func() { over = true }
}
