package data

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// health is what a mount knows of sick chunkservers: package internal/net/health, but for its measurements. It looks at the
// world instead, and is wrong now and then, which must cost no byte.
type health struct {
	m       *mount
	direct  seed.Nanos                  // until then no write goes down a chain
	leave   map[chunk.Server]seed.Nanos // until then chunks leave the server
	faults  map[chunk.Server]wire.FaultKind
	healthy int // by the master's word
}

// stallAfter is how long a write may take before the mount examines its replicas.
const stallAfter = 60 * seed.Ms

// Chains implements writeback.Routes.
func (h *health) Chains([]wire.Replica) bool { return h.m.w.Now >= h.direct }

// hopFailed notes that a chunkserver has not reached the next one of a chain.
func (h *health) hopFailed() { h.direct = h.m.w.Now + h.m.w.Between(0, 2000*seed.Ms) }

// watch examines the replicas of a chunk whenever a request to them has waited for stallAfter, until over is set.
func (h *health) watch(replicas []wire.Replica, over *bool) {
	h.m.After(stallAfter, func() {
		if !*over {
			h.m.Go(func() { h.examine(replicas) })
			h.watch(replicas, over)
		}
	})
}

// examine ends the wait for a replica that is sick.
func (h *health) examine(replicas []wire.Replica) {
	w := h.m.w
	for _, r := range replicas {
		s := w.serverAt(r.Server)
		switch slow := s.stalled || s.delay > 0 || w.One(w.plan.wrong); {
		case w.narrowed(h.m.host, s.host):
			h.faults[r.Server] = wire.FaultLargeOut
		case w.Calm || !slow:
			continue
		default:
			if s.delay > 0 {
				h.faults[r.Server] = wire.FaultSlow
			}
			if h.report(); len(replicas) < 2 || h.healthy < len(replicas) {
				continue
			}
			h.leave[r.Server] = w.Now + 500*seed.Ms
		}
		w.Notef("%s: does not wait for %s", h.m.host, s)
		w.stats.Left++
		for _, to := range []wire.Replica{r, replicas[0]} { // the head of a chain waits for it, too
			if l := h.m.writes[to.Addr]; l != nil && l.conn != nil {
				l.conn.Abort(status.Errorf(status.Timeout, "%s is sick", s))
			}
		}
		return
	}
}

// unusable is the model of a Probe step: why chunkservers cannot be reached, or are to be left.
func (h *health) unusable(silent, all []wire.Replica) map[chunk.Server]error {
	m, why := h.m, map[chunk.Server]error{}
	for _, r := range silent {
		if _, err := m.server(r.Addr); err != nil {
			why[r.Server], h.faults[r.Server] = err, wire.FaultSilent
		}
	}
	for _, r := range all {
		if m.w.narrowed(m.host, m.w.serverAt(r.Server).host) {
			why[r.Server], h.faults[r.Server] = status.Errorf(status.Timeout, "large packets are lost"), wire.FaultLargeOut
		}
	}
	for _, r := range all {
		if m.w.Now < h.leave[r.Server] && len(why) < len(all)-1 {
			why[r.Server] = status.Errorf(status.Timeout, "it is slow")
		}
	}
	return why
}

// run forgets the faults that have ended, and reports the others.
func (h *health) run() {
	w := h.m.w
	for {
		w.Sleep(beat)
		if len(h.faults) == 0 {
			continue
		}
		for _, s := range w.servers {
			if w.Calm || s.delay == 0 && !w.narrowed(h.m.host, s.host) && !w.cut(h.m.host, s.host) && !w.cut(s.host, h.m.host) {
				delete(h.faults, s.id)
			}
		}
		h.report()
	}
}

func (h *health) report() {
	var m wire.Faults
	for _, s := range h.m.w.servers {
		if what, ok := h.faults[s.id]; ok {
			m.List = append(m.List, wire.Fault{Server: s.id, What: what})
		}
	}
	var reply wire.FaultsReply
	if c := h.m.ses.Conn(); c != nil && h.m.call(c, &m, &reply) == nil {
		h.healthy = int(reply.Healthy)
	}
}

// watched is Start on a connection to one of replicas, under watch.
func (h *health) watched(c *link.Conn, replicas []wire.Replica, req wire.Message, data []byte, done func(*link.Reply)) {
	over := false
	h.watch(replicas, &over)
	c.Start(req, data, func(r *link.Reply) {
		over = true
		done(r)
	})
}

func (w *world) serverAt(id chunk.Server) *serverHost {
	return w.servers[slices.IndexFunc(w.servers, func(h *serverHost) bool { return h.id == id })]
}
