package data

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// What becomes of written bytes is decided by package writeback, as it is in the product.
// Here its effects are begun and its steps carried out, as package client does.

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

// wait gives control up until something about the file has changed.
func (f *file) wait() {
	f.begin()
	f.cond.Wait(f.m.w.Run)
}

// begin begins the effects of what has happened to the file's data.
func (f *file) begin() {
	if was := f.weak; was != f.data.Stranded() {
		if f.weak = !was; f.weak {
			f.m.w.truth.doubted(f.m, f.ino)
		}
	}
	for list := f.data.Take(); len(list) > 0; list = f.data.Take() {
		list = slices.Clone(list)
		slices.SortStableFunc(list, func(a, b writeback.Effect) int { return cmp.Compare(index(a.Chunk), index(b.Chunk)) })
		for i := range list {
			f.effect(&list[i])
		}
	}
}

func index(w *writeback.Chunk) int {
	if w == nil {
		return -1
	}
	return int(w.Index())
}

func (f *file) effect(e *writeback.Effect) {
	switch w := f.m.w; e.Do {
	case writeback.Wake:
		f.cond.Broadcast()
	case writeback.Work:
		f.m.Go(func() { f.carryOut(e.Chunk) })
	case writeback.Harden:
		if h, ok := e.Chunk.Accepted(); ok {
			f.m.Go(func() { f.hardenChunk(h) })
		}
	case writeback.Small:
		e.Buf.Release()
	case writeback.Forfeit:
		w.Notef("%s: file %d: what was written is lost: %v", f.m.host, f.ino, e.Err)
		if f.undelivered {
			f.m.loses(f.writes(), e.Err)
		}
		if w.truth.files[f.ino].last == f.m && strings.Contains(e.Err.Error(), "changed by another mount") {
			w.Failf("%s has made the last change, and yet: %v", f.m.host, e.Err)
		}
		w.truth.forfeited(f.m, f.ino)
		w.stats.Lost++
		f.forfeit = e.Err
	case writeback.Lost:
		if e.Err != f.forfeit && !w.plan.ruinous { // mounts have all the patience here, and disks keep what they have
			w.Failf("%s: file %d: what was written is given up: %v", f.m.host, f.ino, e.Err)
		}
	case writeback.Invalidate:
		f.invalidateLater()
	case writeback.Bury:
		f.bury(status.Stale)
	}
}

// carryOut does the steps of a chunk until there is none for now.
func (f *file) carryOut(c *writeback.Chunk) {
	for {
		if f.begin(); f.dead {
			c.Stop()
			return
		}
		s := c.Next(f.m.now())
		f.begin()
		switch s.Do {
		case writeback.Rest:
			return
		case writeback.Pause:
			f.m.w.Sleep(seed.Nanos(s.For))
		case writeback.AskLease:
			if f.making {
				f.wait() // the answer brings the lease
				continue
			}
			var reply wire.LeaseReply
			req := &wire.Lease{Ino: f.ino, First: c.Index(), Count: 1, Refused: string(s.Loc.Token)}
			err := f.m.do(req, &reply, nil)
			if err != nil {
				f.m.w.Notef("%s: file %d: no lease on chunk %d: %v", f.m.host, f.ino, c.Index(), err)
			}
			if !f.dead {
				c.Granted(f.m.now(), &s, reply.Chunks, err)
			}
		case writeback.Regain:
			f.regain()
		case writeback.Send:
			f.send(c, &s)
		case writeback.Probe:
			unreached := f.m.health.unusable(s.Replicas, s.Loc.Replicas)
			c.Probed(f.m.now(), &s, unreached, false)
		case writeback.Drop:
			f.m.w.stats.Recoveries++
			f.m.w.crisis()
			var reply wire.LeaseReply
			fail := wire.LeaseFail{Ino: f.ino, Index: c.Index(), Chunk: s.Loc.Chunk, Version: s.Loc.Version, Failed: s.Failed}
			if fail.Refill, fail.Durable = s.Whole, s.Durable; s.Whole {
				f.m.w.stats.Refills++
			}
			f.m.w.Notef("%s: LeaseFail %+v", f.m.host, fail)
			err := f.m.do(&fail, &reply, nil)
			if !f.dead {
				c.Dropped(f.m.now(), &s, reply.Chunks, err)
			}
		case writeback.Hide, writeback.AskParts, writeback.WriteParts, writeback.Seal:
			f.stripeStep(c, &s)
		}
	}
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
	f.begin()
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
				f.begin()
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

// regain asks for W again after it was lost with unwritten data.
func (f *file) regain() {
	f.m.w.crisis()
	var reply wire.AttrReply
	var num uint64
	losses := 0
	err := f.m.do(&wire.Acquire{Ino: f.ino, Rights: inode.W}, &reply, func(k *request, err error) {
		if err == nil {
			f.caps.Grant(k.Num, reply.Rights, inode.W)
			num, losses = k.Num, f.data.Losses()
		}
	})
	there := true
	if err == nil && f.data.Stranded() {
		for _, index := range slices.Sorted(maps.Keys(f.data.Left())) {
			var locs wire.LayoutReply
			if err = f.m.do(&wire.Layout{Ino: f.ino, First: index, Count: 1}, &locs, nil); err != nil {
				break
			}
			there = there && len(locs.Chunks) == 1 && f.data.Survives(locs.Chunks[0])
		}
	}
	w := f.m.w
	f.undelivered = f.data.Undelivered()
	switch {
	case !f.data.Stranded():
	case gone(err):
		f.bury(err)
	case forbidden(err):
		f.data.DeniedW(err)
		f.known = false
	case err != nil:
		w.Sleep(500 * seed.Ms)
	case !f.caps.May(inode.W): // whoever answers the recall does not wait for a file without W
		w.Sleep(20 * seed.Ms)
	case reply.Rights&inode.W == 0 || !f.caps.Fresh(num) || losses != f.data.Losses(): // W came with another reply
		w.Sleep(20 * seed.Ms)
	case f.known && reply.Attr.Gen < f.attr.Gen: // the answer to another change has come since
		w.Sleep(20 * seed.Ms)
	case f.data.RegainedW(reply.Attr.Size, reply.Attr.Mtime, there):
		w.Notef("%s: file %d: unwritten data is written after all", f.m.host, f.ino)
		w.stats.Regained++
		w.truth.regained(f.m, &f.attr)
	default:
		f.known, f.attr = true, reply.Attr
	}
	f.begin()
}

// harden makes what the replicas have accepted durable, once.
func (f *file) harden() {
	list := f.data.Accepted()
	slices.SortFunc(list, func(a, b writeback.Hardening) int { return cmp.Compare(index(a.Chunk), index(b.Chunk)) })
	for _, h := range list {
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
	h.Hardened(errs)
	f.begin()
}

// syncOf is the request that makes a chunk durable.
func syncOf(id chunk.ID, token []byte) wire.Message {
	if wire.IsBound(token) {
		return &wire.SignedSync{Chunks: []wire.SignedChunk{{Chunk: id, Token: token}}}
	}
	return &wire.Sync{Chunks: []chunk.ID{id}}
}
