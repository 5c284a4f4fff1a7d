package chunks

import (
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/reconcile"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// How long a chunkserver has to answer. Orders for which no writer waits have Config.OrderLimit.
const (
	raiseLimit  = 5 * time.Second
	cloneLimit  = 5 * time.Second
	pollLimit   = 5 * time.Second
	kinLimit    = wire.FindKinFor + time.Second
	noteLimit   = 15 * time.Second
	digestLimit = 30 * time.Second
)

// orders sends requests to chunkservers. Their callbacks run on the loop, and not at all once the term has ended.
type orders struct {
	*term
	servers *Servers
	rescuer *rescuer
}

// send sends an order and calls done once: with nil when it was carried out and reply, which may be nil, is filled in,
// or with an error, also when the chunkserver has not answered within limit.
func (o *orders) send(to chunk.Server, limit time.Duration, m, reply wire.Message, done func(error)) {
	if o.rollback.Behind() {
		o.host.Later(func() { done(errBehind) })
		return
	}
	s := o.servers.byID[to]
	if !s.connected() {
		o.host.Later(func() { done(status.Errorf(status.Closed, "chunkserver %v is not connected", to)) })
		return
	}
	over := false
	finish := func(err error) {
		if !over && !o.ended {
			over = true
			done(err)
		}
	}
	stop := o.host.Timer(limit, func() { finish(status.Errorf(status.Timeout, "%T to chunkserver %v", m, to)) })
	if reply == nil {
		reply = &wire.Empty{}
	}
	s.conn.Start(m, reply, func(err error) {
		stop()
		o.host.Post(func() { finish(err) })
	})
}

// The answers of several chunkservers to one order.
type (
	acks    = []reconcile.Answer[wire.Empty]
	notes   = []reconcile.Answer[wire.NoteReply]
	digests = []reconcile.Answer[wire.DigestReply]
)

// broadcast sends the same order to several chunkservers, and calls done when each has answered or failed.
func broadcast[R any, P interface {
	*R
	wire.Message
}](o *orders, to []chunk.Server, limit time.Duration, m wire.Message, done func([]reconcile.Answer[R])) {
	answers := make([]reconcile.Answer[R], len(to))
	group := o.host.Waits().Group(func() { done(answers) })
	sent := group.Add()
	for i, id := range to {
		a, answered := &answers[i], group.Add()
		a.Server = id
		o.send(id, limit, m, P(&a.Reply), func(err error) {
			a.Err = err
			answered()
		})
	}
	sent()
}

// raise sets the copies of a chunk that have a version from low to high to the version next. The good answer may
// be that of a chunkserver that was not asked: see rescuer.
func (o *orders) raise(id chunk.ID, on []chunk.Server, low, high, next chunk.Version, done func(acks)) {
	m := &wire.SetVersion{Epoch: o.host.Epoch(), Chunk: id, Min: low, Max: high, Version: next}
	broadcast(o, on, raiseLimit, m, func(answers acks) {
		for _, a := range answers {
			switch status.CodeOf(a.Err) {
			case status.OK, status.NoChunk, status.StaleVersion, status.ReadOnly:
			default:
				o.log.Warn("a copy could not be raised", "chunk", id, "server", a.Server, "err", a.Err)
			}
		}
		o.rescuer.rescue(m, answers, done)
	})
}

// purge deletes the copies of a chunk that have at most a version.
func (o *orders) purge(id chunk.ID, on []chunk.Server, most chunk.Version, done func(acks)) {
	broadcast(o, on, raiseLimit, &wire.Delete{Epoch: o.host.Epoch(), Copies: []wire.Copy{{Chunk: id, Version: most}}}, done)
}

// digest asks for the versions, lengths and checksums of a chunk's copies.
func (o *orders) digest(id chunk.ID, on []chunk.Server, done func(digests)) {
	broadcast(o, on, digestLimit, &wire.Digest{Epoch: o.host.Epoch(), Chunk: id, Tolerant: true}, done)
}

// poll calls done when every chunkserver that is ready has reported all copies that it had at the time of the call.
// One that does not answer is as good as away.
//
// Chunkservers report new copies within a heartbeat. The master knows of those that a mount creates under a lease all
// the same, if it has granted the lease and so chosen the servers. Under the lease of an earlier master a copy may have
// appeared of which it has not heard. So it polls before it compares the copies of such a chunk, or finds none.
func (o *orders) poll(done func()) { o.pollEach(func(acks) { done() }) }

// pollEach is poll that passes on which chunkservers have answered.
func (o *orders) pollEach(done func(acks)) {
	var ready []chunk.Server
	for _, s := range o.servers.sorted() {
		if s.ready() {
			ready = append(ready, s.id)
		}
	}
	broadcast(o, ready, pollLimit, &wire.Lead{Epoch: o.host.Epoch()}, done)
}
