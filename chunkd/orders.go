package chunkd

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// orderBook holds the orders of one connection. When the connection is over
// those that have not begun are dropped and the others awaited: a Delete that
// came late could otherwise hit a copy that the next registration reports.
type orderBook struct {
	ctx    context.Context // ends with the connection
	mu     sync.Mutex
	closed bool
	work   sync.WaitGroup
}

// add counts an order; false: the connection is over.
func (b *orderBook) add() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.closed {
		b.work.Add(1)
	}
	return !b.closed
}

// close waits until no order of the connection is in work. ctx must have ended.
func (b *orderBook) close() {
	b.mu.Lock()
	b.closed = true
	b.mu.Unlock()
	b.work.Wait()
}

// serveOrder handles a master's request, on the agent's connection.
func (s *Server) serveOrder(a *agent, b *orderBook, c *link.Conn, r *link.Request) {
	if r.Kind == wire.KindTLSOnly {
		var m wire.TLSOnly
		if r.Decode(&m) == nil {
			s.tlsOnly.Store(m.On)
		}
		r.Free()
		return
	}
	if r.Kind == wire.KindExempt {
		s.throttle.exempt(r)
		return
	}
	if !s.enter(r) {
		return
	}
	if r.Kind == wire.KindPing { // the master looks whether this process lives
		r.Free()
		r.Reply(nil, nil, nil)
		s.leave()
		return
	}
	if r.Kind == wire.KindRevocations {
		s.revoke(r)
		return
	}
	if r.Kind == wire.KindVoidTokens {
		s.voidTokens(r)
		return
	}
	o, err := replica.NewOrder(r.Kind)
	if err == nil {
		err = r.Decode(o.Message)
	}
	r.Free()
	if err != nil {
		s.refuse(r, err)
		return
	}
	if !b.add() {
		s.refuse(r, status.Closed)
		return
	}
	lane, arrived := &s.orders, time.Now()
	switch {
	case r.Kind == wire.KindDigest: // a writer waits for it
		lane = &s.digests
	case r.Kind == wire.KindFindKin: // a copy elsewhere waits for it
		lane = &s.kin
	case o.Bulk:
		lane = &s.copies
	}
	lane.run(func() {
		defer b.work.Done()
		err := b.ctx.Err()
		var reply wire.Message
		if err == nil {
			h := &orderHost{fence: s.fence, s: s, agent: a, conn: c, ctx: b.ctx, disks: s.shelf.lookup.Load(), arrived: arrived}
			reply, err = replica.Execute(h, o)
			h.end()
			reportOrder(&s.checks, r.Kind, reply, err)
		}
		if err != nil {
			// The master asks every server of a lease, also about a chunk that its writer has never written.
			asks := r.Kind == wire.KindDigest || r.Kind == wire.KindReadNote || r.Kind == wire.KindPeekNote
			if !asks || status.CodeOf(err) != status.NoChunk {
				s.log.Warn("order failed", "order", fmt.Sprintf("%T", o.Message), "master", addrOf(c), "err", err)
			}
			s.refuse(r, err)
			return
		}
		r.Reply(reply, nil, nil)
		s.leave()
	})
}

// revoke answers wire.Revocations. It does so on the read goroutine: lists keep their order, and wait for no disk.
func (s *Server) revoke(r *link.Request) {
	var m wire.Revocations
	err := r.Decode(&m)
	r.Free()
	if err == nil {
		err = s.guests.revoke(r.Conn(), &m, s.fence.Epoch())
	}
	if err != nil {
		s.refuse(r, err)
		return
	}
	s.throttle.set(r.Conn(), m.Epoch, m.Limited)
	r.Reply(nil, nil, nil)
	s.leave()
}

// voidTokens answers wire.VoidTokens, on the read goroutine: the first one is in force before the first list is.
func (s *Server) voidTokens(r *link.Request) {
	var m wire.VoidTokens
	if err := r.Decode(&m); err != nil {
		r.Free()
		s.refuse(r, err)
		return
	}
	s.tokens.void(&m)
	s.acknowledge(r)
}

func addrOf(c *link.Conn) string {
	_, addr := c.Peer()
	return addr
}
