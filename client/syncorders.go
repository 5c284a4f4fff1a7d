package client

import (
	"sync"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// syncOrders gathers the chunks that each chunkserver is to make durable.
type syncOrders struct {
	c      *Client
	list   []*syncOrder
	byConn map[*link.Conn]int
}

// syncOrder is one Sync on one connection: the one on which the writes were
// accepted, since a server that was restarted knows nothing of them.
type syncOrder struct {
	conn   *link.Conn
	to     wire.Replica
	chunks []wire.SignedChunk
	size   int                // bytes of their tokens
	err    error              // of the order as a whole
	each   map[chunk.ID]error // when the chunks were asked for one by one
}

// syncTokensMost is how many bytes of tokens make an order full. It stays far below the limit of a message.
const syncTokensMost = 1 << 20

// message is the request of the order. Only a mount with a credential has to show tokens.
func (o *syncOrder) message() wire.Message {
	if wire.IsBound(o.chunks[0].Token) {
		return &wire.SignedSync{Chunks: o.chunks}
	}
	m := &wire.Sync{Chunks: make([]chunk.ID, len(o.chunks))}
	for i, k := range o.chunks {
		m.Chunks[i] = k.Chunk
	}
	return m
}

// result is what came of one chunk.
func (o *syncOrder) result(id chunk.ID) error {
	if o.each != nil {
		return o.each[id]
	}
	return o.err
}

func newSyncOrders(c *Client) *syncOrders {
	return &syncOrders{c: c, byConn: make(map[*link.Conn]int)}
}

// add returns the index of the order in list. conn may be nil: it fails.
func (s *syncOrders) add(conn *link.Conn, to wire.Replica, k wire.SignedChunk) int {
	i, ok := s.byConn[conn]
	if !ok || conn == nil || s.list[i].size > syncTokensMost {
		i = len(s.list)
		s.list = append(s.list, &syncOrder{conn: conn, to: to})
		s.byConn[conn] = i
	}
	o := s.list[i]
	o.chunks, o.size = append(o.chunks, k), o.size+len(k.Token)
	return i
}

// run sends all orders and waits for the answers. A server that lacks one chunk, or
// refuses one token, refuses the whole order: then it is asked for each alone, so that a file that
// was removed meanwhile throws no suspicion on the copies of others.
func (s *syncOrders) run() {
	s.ask(s.list)
	for _, o := range s.list {
		if code := status.CodeOf(o.err); len(o.chunks) < 2 || code != status.NoChunk && code != status.BadToken {
			continue
		}
		single := make([]*syncOrder, len(o.chunks))
		for i := range o.chunks {
			single[i] = &syncOrder{conn: o.conn, to: o.to, chunks: o.chunks[i : i+1]}
		}
		s.ask(single)
		o.each = make(map[chunk.ID]error, len(o.chunks))
		for i, k := range o.chunks {
			o.each[k.Chunk] = single[i].err
		}
	}
}

// ask sends orders and waits for the answers.
func (s *syncOrders) ask(list []*syncOrder) {
	done := make(chan struct{}, len(list))
	wait := 0
	for _, o := range list {
		if o.conn == nil {
			o.err = status.Errorf(status.Closed, "chunkserver %s", o.to.Addr)
			continue
		}
		s.c.met.syncs.Inc()
		wait++
		o.conn.Start(o.message(), nil, func(r *link.Reply) {
			o.err = r.Err
			r.Free()
			done <- struct{}{}
		})
	}
	for range wait {
		<-done // the end of a connection ends its orders
	}
}

// ownSync is how many accepted bytes of a chunk are worth a Sync of their own, which may cost a hard disk a flush.
const ownSync = 8 << 20

// hardening is a chunk that is being made durable.
type hardening struct {
	writeback.Hardening
	n      *node
	orders []int // for each replica, in syncOrders.list
}

// syncFiles has the replicas of the nodes' chunks make durable what they have accepted. It tries once, and starts
// replica recovery where that fails. Chunks with much data get Syncs of their own, so that their memory comes free
// without waiting for the disks of others.
func (c *Client) syncFiles(nodes []*node) {
	var list, large []hardening
	for _, n := range nodes {
		n.mu.Lock()
		if n.data != nil {
			for _, h := range n.data.Accepted() {
				if h.Bytes >= ownSync {
					large = append(large, hardening{Hardening: h, n: n})
				} else {
					list = append(list, hardening{Hardening: h, n: n})
				}
			}
		}
		n.mu.Unlock()
	}
	if len(large) == 0 || len(large)+len(list) == 1 {
		c.syncChunks(append(list, large...))
		return
	}
	var wg sync.WaitGroup
	for i := range large {
		wg.Go(func() { c.syncChunks(large[i : i+1]) })
	}
	c.syncChunks(list)
	wg.Wait()
}

// startSync has a goroutine sync the replicas of one chunk. n.mu is held.
func (d *fileData) startSync(w *writeback.Chunk) {
	n := d.n
	h, ok := w.Accepted()
	if !ok {
		return
	}
	n.pin()
	if !n.c.spawn(func() {
		defer n.unpin()
		n.c.syncChunks([]hardening{{Hardening: h, n: n}})
	}) {
		n.unpin()
	}
}

// syncChunks sends one Sync to each chunkserver, and tells the chunks what has come of it.
func (c *Client) syncChunks(list []hardening) {
	orders := newSyncOrders(c)
	for i := range list {
		h := &list[i]
		signed := wire.SignedChunk{Chunk: h.Loc.Chunk, Token: h.Loc.Token}
		for k, known := range h.Conns {
			conn, _ := known.(*link.Conn)
			h.orders = append(h.orders, orders.add(conn, h.Loc.Replicas[k], signed))
		}
	}
	orders.run()
	for i := range list {
		h := &list[i]
		errs := make([]error, len(h.orders))
		for k, at := range h.orders {
			errs[k] = orders.list[at].result(h.Loc.Chunk)
		}
		h.n.mu.Lock()
		h.Hardened(errs)
		h.n.mu.Unlock()
	}
}
