package data

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// writing is one Write under way at a chunkserver.
type writing struct {
	s       *server
	r       *link.Request
	m       wire.Write
	answers int // of store and next server, still missing
	err     error
	hop     wire.WriteReply
	hopSeen bool
	queued  bool // for the next server, which may take longer than the hop timeout
}

// write forwards first and stores second, as package chunkd does.
func (s *server) write(r *link.Request) {
	w := &writing{s: s, r: r, answers: 1}
	if err := w.decode(); err != nil {
		r.Fail(err)
		return
	}
	if len(w.m.Chain) > 0 {
		w.answers = 2
		w.forward()
	}
	t, err := w.store()
	if u := s.w.unwritten; u != nil && err == nil {
		u.written[w.m.Chunk] = true
	}
	if m := &w.m; s.w.Tracing() {
		s.w.Notef("%s: %d bytes at %d of chunk %v, version %v..%v: %v", s.h, m.Len, m.Off, m.Chunk, m.Min, m.Version, err)
	}
	if err == nil && w.m.Sync {
		t.Then(func(err error) { w.stored(err) })
		return
	}
	w.stored(err)
}

func (w *writing) decode() error {
	m, s := &w.m, w.s
	if err := w.r.Decode(m); err != nil {
		return err
	}
	if err := replica.CheckWrite(m, len(w.r.Data)); err != nil {
		return err
	}
	return s.mayWrite(w.r.Conn(), m)
}

func (w *writing) store() (segment.Ticket, error) {
	m, s := &w.m, w.s
	if err := s.fence.Writable(m.Chunk, m.Version); err != nil {
		return segment.Ticket{}, err
	}
	_, info, err := s.Find(m.Chunk)
	change, err := replica.PlanWrite(m, info.Version, err)
	if err == nil && s.h.ssd.closed() { // there is no other disk for a new copy
		err = replica.ErrOpening
	}
	if err == nil {
		err = change.CheckEpoch(s, m)
	}
	if err != nil {
		return segment.Ticket{}, err
	}
	o := segment.Write{
		Chunk: m.Chunk, Version: m.Version, What: m.What, Create: m.Create, Off: m.Off, Len: m.Len, Data: w.r.Data, Sums: m.Sums,
		Open:    true,
		Reclaim: m.Reclaim,
	}
	if m.Note != nil {
		note := replica.EncodeNote(m.Note)
		o.Beside = segment.Beside{Chunk: replica.NoteOf(m.Chunk), Data: note[:]}
	}
	t, err := s.store.Write(o)
	if err == nil {
		s.Changed(change, m.Chunk)
		s.direct[m.Chunk] = m.Part
	}
	return t, err
}

// forward sends the write to the next server of the chain.
func (w *writing) forward() {
	s := w.s
	next, fwd := replica.NextHop(&w.m)
	s.After(hopTimeout, func() { w.answered(next.Server, wire.WriteReply{}, status.Errorf(status.Timeout, "%s", next.Addr)) })
	w.queued = true
	s.peer(next, len(fwd.Chain)).do(func(c *link.Conn, err error) {
		w.queued = false
		if err != nil {
			w.answered(next.Server, wire.WriteReply{}, err)
			return
		}
		c.Start(&fwd, w.r.Data, func(r *link.Reply) {
			var m wire.WriteReply
			err := r.Decode(&m)
			r.Free()
			w.answered(next.Server, m, err)
		})
	})
}

// answered notes the first answer of the next server, or that there is none.
func (w *writing) answered(next chunk.Server, m wire.WriteReply, err error) {
	if w.hopSeen {
		return
	}
	w.hopSeen, w.hop = true, m
	if err != nil {
		w.hop = replica.HopFailure(next, err)
	}
	w.step()
}

func (w *writing) stored(err error) {
	w.err = err
	w.step()
}

// step replies when both answers are there.
func (w *writing) step() {
	if w.answers--; w.answers > 0 {
		return
	}
	if !w.queued {
		defer w.r.Free()
	}
	if w.err != nil {
		w.r.Fail(w.err)
		return
	}
	w.r.Reply(&w.hop, nil, nil)
}

// peerKey: there is a connection for each address and each length of the remaining chain.
type peerKey struct {
	addr  string
	chain int
}

// peer is the way to another chunkserver. What is to be sent waits, in order, while it is made.
type peer struct {
	s     *server
	addr  string
	conn  *link.Conn
	queue []func(*link.Conn, error)
}

func (s *server) peer(to wire.Replica, chain int) *peer {
	k := peerKey{to.Addr, chain}
	if s.peers[k] == nil {
		s.peers[k] = &peer{s: s, addr: to.Addr}
	}
	return s.peers[k]
}

func (p *peer) do(f func(*link.Conn, error)) {
	if p.conn != nil && p.conn.Err() == nil {
		f(p.conn, nil)
		return
	}
	p.queue = append(p.queue, f)
	if len(p.queue) > 1 {
		return
	}
	p.s.Go(func() {
		conn, err := p.s.dial(p.addr, nil)
		list := p.queue
		p.conn, p.queue = conn, nil
		for _, f := range list {
			f(conn, err)
		}
	})
}
