package data

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// stripeStep carries out a step that concerns the stripe of a chunk, as client/parts.go does.
func (f *file) stripeStep(c *writeback.Chunk, s *writeback.Step) {
	m := f.m
	m.w.coding.step()
	f.cond.Broadcast() // as a step of any other chunk would: those who wait must not take frozen bytes for durable
	var err error
	switch s.Do {
	case writeback.Hide:
		if err = m.do(s.Request, nil, nil); !f.life.Freed() {
			c.Hid(m.now(), s, err)
		}
	case writeback.AskParts:
		var reply wire.PartsReply
		err = m.do(s.Request, &reply, nil)
		c.GotParts(m.now(), s, &reply, err)
	case writeback.WriteParts:
		errs := (&partWriter{m: m, enc: s.Encoder}).run()
		err = cmp.Or(errs...)
		c.PartsWritten(m.now(), s, errs)
	case writeback.Seal:
		var reply wire.LeaseReply
		err = m.do(s.Request, &reply, nil)
		c.Sealed(m.now(), s, reply.Chunks, err)
	}
	m.w.Notef("%s: file %d: step %d, %+v: %v", m.host, f.ino, s.Do, s.Request, err)
}

// partWriter writes the parts of one stripe and makes them durable.
type partWriter struct {
	m        *mount
	enc      *writeback.Encoder
	conns    []*link.Conn // by part
	errs     []error      // by part
	open     int          // requests without an answer
	answered seed.Cond
}

// run returns why parts have failed.
func (p *partWriter) run() []error {
	p.conns, p.errs = make([]*link.Conn, len(p.enc.Parts)), make([]error, len(p.enc.Parts))
	for i, part := range p.enc.Parts {
		p.conns[i], p.errs[i] = p.m.server(part.Replicas[0].Addr)
	}
	for p.await() {
		b := p.enc.Next()
		if b == nil {
			break
		}
		for i := range b.Writes {
			w := &b.Writes[i]
			w.Write.Epoch = p.m.ses.Epoch.Load()
			p.start(w.Part, &w.Write, w.Data)
		}
		p.await()
		b.Release()
	}
	if p.await() {
		p.m.w.coding.step()
		for i, part := range p.enc.Parts {
			p.start(i, syncOf(part.Chunk, part.Token), nil)
		}
		p.await()
	}
	return p.errs
}

func (p *partWriter) start(part int, req wire.Message, data []byte) {
	p.open++
	p.m.health.watched(p.conns[part], p.enc.Parts[part].Replicas, req, data, func(r *link.Reply) {
		p.errs[part] = cmp.Or(p.errs[part], r.Err)
		r.Free()
		p.open--
		p.answered.Broadcast()
	})
}

// await waits for all answers, and reports whether no part has failed.
func (p *partWriter) await() bool {
	for p.open > 0 {
		p.answered.Wait(p.m.w.Run)
	}
	return !slices.ContainsFunc(p.errs, func(err error) bool { return err != nil })
}
