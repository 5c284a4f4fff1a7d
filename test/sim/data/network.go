package data

import (
	"fmt"
	"net"
	"slices"

	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// process is a master, a chunkserver or a mount, as the network sees it. What it does
// ends with its life.
type process struct {
	*seed.Life
	w      *world
	host   *host
	role   wire.Role
	accept func(from wire.Role) link.Handler // nil: nobody can connect
	ends   []*end
	key    *auth.PrivateKey // of its credential; nil: it has the cluster key

	era era // when that was sent which has arrived last
}

// host is a machine on the network.
type host struct {
	w     *world
	n     int
	name  string
	at    string
	power bool
	proc  *process      // nil: none
	delay seed.Nanos    // of all that it sends and gets
	lacks wire.Features // it plays an earlier release on the connections that it makes
}

func (h *host) String() string { return h.name }

// addr is where the process on the host listens.
func (h *host) addr() string { return h.at }

func (w *world) newHost(name string) *host {
	h := &host{w: w, n: len(w.hosts), name: name, at: fmt.Sprintf("10.0.0.%d:9000", len(w.hosts)+1), power: true}
	w.hosts = append(w.hosts, h)
	return h
}

// newProcess begins the process of a host.
func (h *host) newProcess(role wire.Role) *process {
	h.proc = &process{Life: h.w.NewLife(), w: h.w, host: h, role: role}
	return h.proc
}

// kill ends a process. The kernel of a host that has power tells the others.
func (p *process) kill() {
	if p.Dead() {
		return
	}
	p.Kill()
	if p.host.proc == p {
		p.host.proc = nil
	}
	for _, e := range p.ends {
		if !e.over {
			e.over = true
			e.tell()
		}
	}
}

// end is one side of a connection. What it is given is on its way, in order, until
// one of both processes ends or the network is cut for too long.
type end struct {
	net.Conn // nil: link uses only what is below
	p        *process
	other    *end
	conn     *link.Manual
	sent     []byte // on its way to the other side
	era      era    // when that was sent: see noteDemands
	moving   bool
	giveUp   seed.Nanos // when the other side resets the connection, while it is jammed
	over     bool       // nothing arrives here or leaves any more
}

// dial connects a process to whatever listens at an address. It waits.
func (p *process) dial(addr string, h link.Handler) (*link.Conn, error) {
	w := p.w
	w.Sleep(w.latency())
	i := slices.IndexFunc(w.hosts, func(o *host) bool { return o.addr() == addr })
	if i < 0 {
		w.Failf("%s dials %s, where no host is", p.host, addr)
	}
	to := w.hosts[i]
	q := to.proc
	switch {
	case !to.power, w.cut(p.host, to), w.cut(to, p.host), q != nil && q.Stopped() > w.Now:
		w.Sleep(w.Between(100*seed.Ms, 300*seed.Ms))
		return nil, status.Errorf(status.Timeout, "dial %s", to)
	case q == nil || q.accept == nil:
		return nil, status.Errorf(status.Closed, "%s refuses connections", to)
	}
	a, b := &end{p: p}, &end{p: q}
	a.other, b.other = b, a
	p.join(a)
	q.join(b)
	cfg := link.Config{Log: w.Log, Metrics: set, Credential: p.key, Omit: p.host.lacks}
	if q.role == wire.RoleChunkd {
		cfg.HeadRoom = segment.HeadRoom
	}
	b.conn = link.NewManual(b, p.role, cfg, q.accept(p.role))
	cfg.HeadRoom, cfg.Credential = 0, nil
	a.conn = link.NewManual(a, q.role, cfg, h)
	return a.conn.Conn, nil
}

// join notes a connection and forgets those that are over.
func (p *process) join(e *end) {
	p.ends = append(slices.DeleteFunc(p.ends, func(e *end) bool { return e.over }), e)
}

// LocalAddr implements net.Conn.
func (e *end) LocalAddr() net.Addr { return address(e.p.host.addr()) }

// RemoteAddr implements net.Conn.
func (e *end) RemoteAddr() net.Addr { return address(e.other.p.host.addr()) }

type address string

func (a address) Network() string { return "sim" }
func (a address) String() string  { return string(a) }

// Write implements net.Conn.
func (e *end) Write(b []byte) (int, error) {
	if !e.over {
		e.sent = appendPooled(e.sent, b)
		e.noteDemands()
		e.move(e.p.w.latency() + e.p.w.delayed(e.p.host, e.other.p.host))
	}
	return len(b), nil
}

// move brings what was sent to the other side after a while.
func (e *end) move(after seed.Nanos) {
	if e.moving || e.other.over {
		return
	}
	e.moving = true
	w := e.p.w
	w.After(after, func() {
		e.moving = false
		to := e.other
		switch {
		case to.over || len(e.sent) == 0:
		case w.cut(e.p.host, to.p.host), e.jammed():
			e.move(20 * seed.Ms) // the kernel tries again
		case to.p.Stopped() > w.Now:
			e.move(to.p.Stopped() - w.Now)
		default:
			e.deliver()
		}
	})
}

// deliver gives the other side what was sent.
func (e *end) deliver() {
	b := e.sent
	e.other.p.era, e.sent, e.era = e.era, nil, 0
	e.other.conn.Deliver(b)
	buffer.Put(b)
}

// Close implements net.Conn: this side hangs up.
func (e *end) Close() error {
	if !e.over {
		e.finish(nil)
		e.tell()
	}
	return nil
}

// finish ends this side: its calls fail. why nil: it has said so itself.
func (e *end) finish(why error) {
	if e.over {
		return
	}
	e.over = true
	e.p.After(0, func() { e.conn.End(why) })
}

// tell has the other side learn that this one is over: by the kernel here, behind some
// of what was sent before, or because nothing comes any more.
func (e *end) tell() {
	w, to := e.p.w, e.other
	if w.One(2) || w.narrowed(e.p.host, to.p.host) {
		buffer.Put(e.sent)
		e.sent = nil
	}
	var last func()
	last = func() {
		switch {
		case to.over:
		case !e.p.host.power || w.cut(e.p.host, to.p.host):
			w.After(w.silence(), func() { to.finish(status.Errorf(status.Timeout, "%s has said nothing", e.p.host)) })
		case len(e.sent) > 0 && to.p.Stopped() > w.Now: // it finds that in its kernel, and works through it beside what is new
			w.After(to.p.Stopped()-w.Now+w.Between(0, 20*seed.Ms), last)
		case len(e.sent) > 0:
			e.deliver()
			w.After(w.latency(), last)
		default:
			to.finish(status.Errorf(status.Closed, "%s closed the connection", e.p.host))
		}
	}
	w.After(w.latency(), last)
}

// silence is how long it takes until a side notices that the other one says nothing any more.
func (w *world) silence() seed.Nanos { return w.Between(300*seed.Ms, 600*seed.Ms) }

// latency is how long a message travels.
func (w *world) latency() seed.Nanos {
	if w.Calm || !w.One(w.plan.hiccup) {
		return w.plan.roundTrip/2 + w.Between(20*seed.Us, 200*seed.Us)
	}
	return w.Between(1*seed.Ms, []seed.Nanos{5 * seed.Ms, 40 * seed.Ms, 200 * seed.Ms}[w.Rng.IntN(3)])
}

// cut tells whether nothing gets from one host to another.
func (w *world) cut(from, to *host) bool { return from != to && w.cuts[[2]int{from.n, to.n}] }

// isolate cuts the way between two hosts. Connections die of it after a while.
func (w *world) isolate(a, b *host) {
	if a == b || w.cut(a, b) && w.cut(b, a) {
		return
	}
	w.cuts[[2]int{a.n, b.n}], w.cuts[[2]int{b.n, a.n}] = true, true
	w.silenceBetween(a, b)
}

// silenceBetween lets the connections between two hosts die, unless something gets from a to b again in time.
func (w *world) silenceBetween(a, b *host) {
	for _, h := range []*host{a, b} {
		if h.proc == nil {
			continue
		}
		for _, e := range h.proc.ends {
			if o := e.other.p.host; o != a && o != b {
				continue
			}
			w.After(w.silence(), func() {
				if w.cut(a, b) && !e.over {
					e.finish(status.Errorf(status.Timeout, "%s has said nothing", e.other.p.host))
					e.tell()
				}
			})
		}
	}
}
