package data

import (
	"slices"
	"strings"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// What becomes of written bytes is decided by package writeback, as it is in the product.
// Here are the effects and steps that involve chunkservers.

// memory lends buffers, and spoils what comes back.
type memory struct{}

func (memory) Get(n int) *writeback.Buffer {
	return &writeback.Buffer{Bytes: borrow(n), Owner: memory{}}
}

func (memory) Put(b *writeback.Buffer) { release(b.Bytes) }

// spoilt fills p with bytes that nobody may use.
func spoilt(p []byte) []byte {
	for n := copy(p, "\xdb"); n < len(p); n *= 2 {
		copy(p[n:], p[:n])
	}
	return p
}

// now is the time as the machine counts it.
func (m *mount) now() int64 { return int64(m.w.Now) }

func (f *file) effect(e *writeback.Effect) {
	switch w := f.m.w; e.Do {
	case writeback.Work:
		c := e.Chunk
		f.m.Go(func() { f.carryOut(c) })
	case writeback.Harden:
		if h, ok := e.Chunk.Accepted(); ok {
			f.m.Go(func() { f.hardenChunk(h) })
		}
	case writeback.Small:
		e.Buf.Release()
	case writeback.Forfeit:
		w.Notef("%s: file %d: what was written is lost: %v", f.m.host, f.ino, e.Err)
		if f.checkLoss(); f.undelivered {
			f.m.loses(f.writes(), e.Err)
		}
		if w.truth.files[f.ino].last == f.m && !f.shared && strings.Contains(e.Err.Error(), "changed by another mount") {
			w.Failf("%s has made the last change, and yet: %v", f.m.host, e.Err)
		}
		w.truth.forfeited(f.m, f.ino)
		w.stats.Lost++
		f.forfeit = e.Err
	case writeback.Lost:
		if e.Err != f.forfeit && !w.plan.ruinous { // mounts have all the patience here, and disks keep what they have
			w.Failf("%s: file %d: what was written is given up: %v", f.m.host, f.ino, e.Err)
		}
	case writeback.Withdrawn:
		w.Notef("%s: file %d: all that was stranded is secured", f.m.host, f.ino)
		w.truth.withdrew(f.m, f.ino)
		w.stats.Withdrawn++
		f.invalidateLater()
	case writeback.Invalidate:
		f.invalidateLater()
	}
}

// carryOut does the steps of a chunk until there is none for now.
func (f *file) carryOut(c *writeback.Chunk) {
	for s := new(writeback.Step); f.proto.Step(c, s); {
		f.unlock()
		switch s.Do {
		case writeback.Send:
			f.send(c, s)
		case writeback.Probe:
			unreached := f.m.health.unusable(s.Replicas, s.Loc.Replicas)
			c.Probed(f.m.now(), s, unreached, false)
		case writeback.Hide, writeback.AskParts, writeback.WriteParts, writeback.Seal:
			f.stripeStep(c, s)
		}
		s = new(writeback.Step) // answers to a Send still refer to the last one
	}
	f.unlock()
}

// send sends the extents of a step.
func (f *file) send(c *writeback.Chunk, s *writeback.Step) {
	replicas := s.Loc.Replicas
	conns, known, errs := make([]*link.Conn, len(replicas)), make([]writeback.Conn, len(replicas)), make([]error, len(replicas))
	for i, r := range replicas {
		if conns[i], errs[i] = f.m.server(r.Addr); errs[i] == nil {
			known[i] = conns[i]
		}
	}
	c.Connected(s, known, !slices.Contains(conns, nil))
	f.unlock()
	m := &wire.Write{Chunk: s.Loc.Chunk, Min: s.Loc.Min, Version: s.Loc.Version, Epoch: f.m.ses.Epoch.Load(), Create: s.Create, Token: s.Loc.Token}
	for _, e := range s.Extents {
		m.Off, m.Len, m.Sync, m.What, m.Sums, m.Chain = e.Off, e.Len, e.Sync, e.What(), m.Sums[:0], nil
		if m.What == wire.WriteData {
			m.Sums = chunk.AppendSums(m.Sums, e.Off, e.Data)
		}
		if e.Chained {
			m.Chain = replicas[1:]
		}
		if m.Note = e.Note; e.Note != nil {
			f.m.w.stats.Noted++
			f.m.w.Notef("%s: notes %+v of file %d with chunk %v, version %v, on %v", f.m.host, *e.Note, f.ino, m.Chunk, m.Version, replicas)
		}
		for i, r := range replicas {
			answered := func(by chunk.Server, err error) {
				c.Answered(f.m.now(), e, s.Round, by, err)
				f.unlock()
			}
			if errs[i] != nil {
				answered(r.Server, errs[i])
			} else {
				f.m.health.watched(conns[i], replicas, m, e.Data, func(reply *link.Reply) {
					var a wire.WriteReply
					err := reply.Decode(&a)
					reply.Free()
					if err == nil && a.Failed != 0 {
						f.m.health.hopFailed()
						answered(a.Failed, &status.Error{Code: status.Code(a.Code), Detail: a.Detail})
						return
					}
					answered(r.Server, err)
				})
			}
			if e.Chained {
				break
			}
		}
	}
}

// harden makes what the replicas have accepted durable, once.
func (f *file) harden() {
	for _, h := range f.data.Accepted() {
		f.hardenChunk(h)
	}
}

func (f *file) hardenChunk(h writeback.Hardening) {
	errs, open, cond := make([]error, len(h.Conns)), 0, seed.Cond{}
	req := syncOf(h.Loc.Chunk, h.Loc.Token)
	for i, known := range h.Conns {
		conn, _ := known.(*link.Conn)
		if conn == nil {
			errs[i] = status.Errorf(status.Closed, "chunkserver %v", h.Loc.Replicas[i].Server)
			continue
		}
		open++
		f.m.health.watched(conn, h.Loc.Replicas, req, nil, func(r *link.Reply) {
			errs[i] = r.Err
			r.Free()
			open--
			cond.Broadcast()
		})
	}
	for open > 0 {
		cond.Wait(f.m.w.Run)
	}
	f.m.w.tally.syncs++
	h.Hardened(errs)
	f.unlock()
}

// syncOf is the request that makes a chunk durable.
func syncOf(id chunk.ID, token []byte) wire.Message {
	if wire.IsBound(token) {
		return &wire.SignedSync{Chunks: []wire.SignedChunk{{Chunk: id, Token: token}}}
	}
	return &wire.Sync{Chunks: []chunk.ID{id}}
}

// background looks after what was written, as the client does.
func (m *mount) background() {
	for {
		m.w.Sleep(100 * seed.Ms)
		m.recovered()
		for _, f := range m.sorted() {
			if f.dir || f.life.Freed() || f.proto.Async.Making {
				continue
			}
			need := f.data.Look(m.now(), writeback.View{
				W: f.caps.Holds(inode.W), Frozen: f.caps.Barred(), Closed: f.proto.Closed() && f.caps.Revocations() == 0,
				Pressed: m.w.plan.pressed && m.w.One(3), Doomed: !f.life.KeepsWrites(), Hurried: f.life.Trashed(),
			})
			f.unlock()
			switch need {
			case writeback.NeedDurable:
				f.data.Hardening(true)
				m.Go(func() {
					f.harden()
					f.data.Hardening(false)
					f.unlock()
				})
			case writeback.NeedCommit:
				f.data.Claim()
				m.Go(func() { m.proto.CommitIdle([]*fileproto.Inode{&f.proto.Inode}) })
			case writeback.NeedOwn, writeback.NeedW:
				f.data.Claim()
				m.Go(func() { f.tend(true) })
			case writeback.NeedSize:
				m.w.stats.Stripes[streamSizes]++
				f.data.Claim()
				m.Go(func() { f.tend(false) })
			}
		}
	}
}

func (f *file) tend(flush bool) {
	f.proto.Tend(flush)
	f.unlock()
}
