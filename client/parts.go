package client

import (
	"cmp"
	"slices"
	"time"

	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/internal/net/health"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// partsBusy is how long the chunkservers of a stripe may give no answer before the watchdog hears of it. Those of a
// stream answer late and in bursts, and an examination would cost their disks flushes.
const partsBusy = time.Second

// stripesSent is how many stripes of a file are sent at a time; any number may wait for their disks. More would share
// the same network and end together, and all that time the writer would get no memory back.
const stripesSent = 2

// stripeStep carries out a step that concerns the stripe of a chunk. n.mu is held before and after.
func (d *fileData) stripeStep(w *writeback.Chunk, s *writeback.Step) {
	n, c := d.n, d.n.c
	if d.sending == nil {
		d.sending = make(chan struct{}, stripesSent)
	}
	n.mu.Unlock()
	switch s.Do {
	case writeback.Hide:
		err := c.ses.Do(c.ctx, s.Request, nil, nil)
		n.mu.Lock()
		if !n.life.Freed() && c.ctx.Err() == nil {
			w.Hid(c.now(), s, err)
		}
	case writeback.AskParts:
		reply := new(wire.PartsReply)
		err := c.ses.Do(c.ctx, s.Request, reply, nil)
		if err != nil {
			reply = new(wire.PartsReply) // a late answer may still be decoded into the other
		}
		n.mu.Lock()
		w.GotParts(c.now(), s, reply, err)
	case writeback.WriteParts:
		errs := newPartWriter(c, s.Encoder).run(d.sending)
		n.mu.Lock()
		w.PartsWritten(c.now(), s, errs)
	case writeback.Seal:
		var reply wire.LeaseReply
		var chunks []wire.ChunkLoc
		err := c.ses.Do(c.ctx, s.Request, &reply, nil)
		if err == nil {
			chunks = reply.Chunks
			c.met.stripes.Inc()
		}
		n.mu.Lock()
		w.Sealed(c.now(), s, chunks, err)
		if err == nil && s.Reserved && w.Holds() {
			_, _ = n.askSpace(c.ctx, w) // what the replicas have reserved for these bytes is for others
		}
	}
}

// partWriter writes the parts of one stripe and makes them durable. One goroutine uses it, without a lock.
type partWriter struct {
	c       *Client
	enc     *writeback.Encoder
	conns   []*link.Conn // by part: a server that was restarted has lost what came on an earlier one
	errs    []error      // by part
	answers chan partAnswer
	flying  int // batches
}

// sentBatch is a batch with the number of answers that have not come.
type sentBatch struct {
	*writeback.Batch
	waiting int
}

// partAnswer is that of the chunkserver of a part to a request of a batch.
type partAnswer struct {
	batch *sentBatch
	part  int
	err   error
}

func newPartWriter(c *Client, enc *writeback.Encoder) *partWriter {
	n := len(enc.Parts)
	return &partWriter{
		c: c, enc: enc, conns: make([]*link.Conn, n), errs: make([]error, n),
		answers: make(chan partAnswer, 2*n*writeback.BatchWindow), // a batch has at most two writes to a part
	}
}

// run returns why parts have failed. It gives up at the first failure, but returns only when nothing is in flight.
func (p *partWriter) run(sending chan struct{}) []error {
	sending <- struct{}{} // those ahead end with their connections at the latest
	for i := range p.enc.Parts {
		part := &p.enc.Parts[i]
		p.conns[i], p.errs[i] = p.c.servers.Get(part.Replicas[0]).Writer(p.c.ctx, part.Chunk)
	}
	for !p.failed() {
		b := p.enc.Next()
		if b == nil {
			break
		}
		p.send(b)
		p.await(writeback.BatchWindow - 1)
	}
	p.await(0)
	<-sending
	if !p.failed() {
		p.sync()
		p.await(0)
	}
	return p.errs
}

func (p *partWriter) failed() bool {
	return slices.ContainsFunc(p.errs, func(err error) bool { return err != nil })
}

func (p *partWriter) send(b *writeback.Batch) {
	sent := &sentBatch{Batch: b, waiting: len(b.Writes)}
	p.flying++
	for i := range b.Writes {
		w := &b.Writes[i]
		w.Write.Epoch, w.Write.Session, w.Write.Background = p.c.ses.Epoch(), p.c.ses.ID(), p.c.cfg.Background
		p.c.met.writes.Inc()
		p.c.met.writeBytes.Add(len(w.Data))
		now, bytes := p.c.now(), len(w.Data)
		p.c.budget.sent(now)
		p.conns[w.Part].Start(&w.Write, w.Data, func(r *link.Reply) {
			var m wire.WriteReply
			err := r.Decode(&m)
			r.Free()
			if err == nil && m.Failed != 0 {
				err = &status.Error{Code: status.Code(m.Code), Detail: m.Detail}
			}
			p.c.budget.answered(p.c.now(), now, bytes, err)
			p.answers <- partAnswer{sent, w.Part, err}
		})
	}
}

func (p *partWriter) sync() {
	sent := &sentBatch{Batch: new(writeback.Batch), waiting: len(p.conns)}
	p.flying++
	for i, part := range p.enc.Parts {
		order := syncOrder{chunks: []wire.SignedChunk{{Chunk: part.Chunk, Token: part.Token}}}
		p.c.met.syncs.Inc()
		p.conns[i].Start(order.message(), nil, func(r *link.Reply) {
			err := r.Err
			r.Free()
			p.answers <- partAnswer{sent, i, err}
		})
	}
}

// await returns when at most so many batches are in flight. The end of a connection is an answer, and the watchdog ends
// those of sick chunkservers.
func (p *partWriter) await(most int) {
	if p.flying <= most {
		return
	}
	look := time.NewTicker(tick)
	defer look.Stop()
	for began := time.Now(); p.flying > most; {
		select {
		case a := <-p.answers:
			p.errs[a.part] = cmp.Or(p.errs[a.part], a.err)
			if a.batch.waiting--; a.batch.waiting == 0 {
				a.batch.Release()
				p.flying--
			}
		case <-look.C:
			if waited := time.Since(began); waited >= partsBusy {
				p.reportWait(waited)
			}
		}
	}
}

// reportWait tells the watchdog of all parts: it finds a slow chunkserver by comparing it with others.
func (p *partWriter) reportWait(waited time.Duration) {
	for _, part := range p.enc.Parts {
		p.c.watchdog.Waits(health.Wait{
			Chunk: part.Chunk, Replicas: part.Replicas, For: waited, Write: true, Part: true,
		})
	}
}
