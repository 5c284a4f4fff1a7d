package chunks

import (
	"maps"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	maxVerifying = 8           // stripes at a time, and one for each session
	verifyAgain  = time.Minute // between two orders for one stripe
	maxQueued    = 4096        // stripes that the master itself wants verified
)

// Verifier has stripes read whose parts may not fit to each other. A mount can only ask for that: a part counts as
// damaged on the word of the chunkserver that has read them all.
type Verifier struct {
	*term
	recoder *recoder

	running map[uint64]bool        // by the session that has asked
	last    map[chunk.ID]time.Time // when the orders of the last verifyAgain were sent
	queue   []chunk.ID             // see enqueue
}

func newVerifier(r *recoder) *Verifier {
	return &Verifier{term: r.term, recoder: r, running: map[uint64]bool{}, last: map[chunk.ID]time.Time{}}
}

// Asked takes in the request of a session.
func (v *Verifier) Asked(session uint64, m *wire.VerifyStripe) error {
	var id chunk.ID
	v.host.State().FileChunks(m.Ino, m.Index, 1, func(k state.ChunkSlot) bool {
		id = k.ID
		return false
	})
	return v.start(session, id)
}

// enqueue has the stripe of a part verified when it is its turn, unless too many wait.
func (v *Verifier) enqueue(part chunk.ID) {
	if len(v.queue) < maxQueued {
		v.queue = append(v.queue, part)
	}
}

func (v *Verifier) tick() {
	if len(v.queue) > 0 && v.host.Now().Sub(v.begun) >= peerWait && status.CodeOf(v.start(0, v.queue[0])) != status.Busy {
		v.queue = v.queue[1:]
	}
}

// start sends the order for the stripe of a chunk or a part, if it has one. session is 0 for the master itself.
func (v *Verifier) start(session uint64, id chunk.ID) error {
	t, coded := v.stripes().Of(id)
	now := v.host.Now()
	maps.DeleteFunc(v.last, func(_ chunk.ID, at time.Time) bool { return now.Sub(at) >= verifyAgain })
	switch _, done := v.last[t.Chunk]; {
	case !coded || done:
		return nil
	case v.running[session] || len(v.running) >= maxVerifying:
		return status.Errorf(status.Busy, "other stripes are being verified")
	}
	r := v.recoder
	m := &wire.Recode{Epoch: v.host.Epoch(), What: wire.RecodeNothing, From: wire.ChunkLoc{
		Chunk: t.Chunk, Valid: chunk.Size, Bare: true, Stripe: r.replicas.describeStripe(nil, &t),
	}}
	holders := sourcesOf(&m.From)
	i := slices.IndexFunc(holders, func(s chunk.Server) bool { return r.orders.servers.byID[s].heals() })
	if i < 0 {
		return status.Errorf(status.Unsupported, "no chunkserver with a part of chunk %v can verify it", t.Chunk)
	}
	v.running[session], v.last[t.Chunk] = true, now
	reply := new(wire.RecodeReply)
	r.orders.send(holders[i], v.cfg.OrderLimit, m, reply, func(err error) {
		if delete(v.running, session); err == nil && reply.Code != 0 {
			err = status.Errorf(status.Code(reply.Code), "%s", reply.Detail)
		}
		if err != nil {
			v.log.Warn("a stripe could not be verified", "chunk", t.Chunk, "server", holders[i], "err", err)
			return
		}
		r.markWrong(m.From.Stripe, reply.Wrong)
	})
	return nil
}

// heals reports whether a chunkserver is connected, and has the feature Healing.
func (s *server) heals() bool { return s.connected() && s.conn.Features().Has(wire.Healing) }

// allHeal reports whether some chunkservers all have that feature. Others would not keep back a copy that lacks writes.
func (t *Servers) allHeal(list []chunk.Server) bool {
	return !slices.ContainsFunc(list, func(id chunk.Server) bool { return !t.byID[id].heals() })
}
