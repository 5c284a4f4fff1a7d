package data

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// admit refuses an epoch below the highest one seen and makes a higher one durable.
func (s *server) admit(epoch uint64) error {
	if epoch > s.high {
		if err := s.store.SetEpoch(epoch); err != nil {
			return err
		}
		s.high = epoch
	}
	return s.check(epoch)
}

func (s *server) check(epoch uint64) error {
	if epoch < s.high {
		return status.Errorf(status.OldEpoch, "epoch %d, when %d has begun", epoch, s.high)
	}
	return nil
}

// serveOrder carries out what a master orders, in a fiber: orders overtake each other.
func (s *server) serveOrder(a *agent, c *link.Conn, r *link.Request) {
	var m wire.Message
	var epoch *uint64
	var do func() (wire.Message, error)
	none := func(err error) (wire.Message, error) { return nil, err }
	switch r.Kind {
	case wire.KindPing:
		r.Free()
		r.Reply(nil, nil, nil)
		return
	case wire.KindLead:
		o := new(wire.Lead)
		m, epoch, do = o, &o.Epoch, func() (wire.Message, error) { return none(a.pass(c)) }
	case wire.KindDelete:
		o := new(wire.Delete)
		m, epoch, do = o, &o.Epoch, func() (wire.Message, error) { return none(s.remove(o.Copies)) }
	case wire.KindSetVersion:
		o := new(wire.SetVersion)
		m, epoch, do = o, &o.Epoch, func() (wire.Message, error) { return none(s.setVersion(o)) }
	case wire.KindReplicate:
		o := new(wire.Replicate)
		m, epoch, do = o, &o.Epoch, func() (wire.Message, error) { return none(s.replicate(o)) }
	case wire.KindClone:
		o := new(wire.Clone)
		m, epoch, do = o, &o.Epoch, func() (wire.Message, error) { return none(s.clone(o)) }
	case wire.KindDigest:
		o := new(wire.Digest)
		m, epoch, do = o, &o.Epoch, func() (wire.Message, error) { return s.digest(o.Chunk) }
	case wire.KindReadNote:
		o := new(wire.ReadNote)
		m, epoch, do = o, &o.Epoch, func() (wire.Message, error) { return s.readNote(o.Chunk) }
	default:
		r.Fail(status.Errorf(status.Unsupported, "order of kind %#x", uint16(r.Kind)))
		return
	}
	err := r.Decode(m)
	r.Free()
	if err != nil {
		r.Fail(err)
		return
	}
	s.Go(func() {
		s.w.Sleep(s.w.Rare(50 * seed.Us))
		for s.h.stalled && !s.w.Calm && r.Kind != wire.KindLead {
			s.w.Sleep(10 * seed.Ms)
		}
		err := c.Err() // those that have not begun when the connection ends are dropped
		if err == nil {
			err = s.admit(*epoch)
		}
		var reply wire.Message
		if err == nil {
			reply, err = do()
		}
		s.kick()
		if r.Kind != wire.KindDelete && r.Kind != wire.KindLead {
			s.w.crisis()
		}
		if err != nil {
			s.w.Notef("%s: order %T %+v failed: %v", s.h, m, m, err)
			r.Fail(err)
			return
		}
		r.Reply(reply, nil, nil)
	})
}

// begin marks a copy as being changed by an order.
func (s *server) begin(id chunk.ID) error {
	if s.busy[id] {
		return status.Errorf(status.Busy, "chunk %v: another order is under way", id)
	}
	s.busy[id] = true
	return nil
}

// remove deletes copies whose version is at most the one in the list.
func (s *server) remove(copies []wire.Copy) error {
	var ids []chunk.ID
	var first error
	for _, k := range copies {
		info, ok := s.store.Stat(k.Chunk)
		if !ok || info.Version > k.Version {
			continue
		}
		if err := s.begin(k.Chunk); err != nil {
			first = err
			continue
		}
		ids = append(ids, k.Chunk)
	}
	s.w.Sleep(s.w.Rare(50 * seed.Us))
	err := s.store.Delete(ids)
	for _, id := range ids {
		delete(s.closed, id)
		delete(s.busy, id)
	}
	if err != nil {
		return err
	}
	if len(ids) > 0 {
		s.tell(func(n *news) { n.gone = append(n.gone, ids...) })
	}
	return first
}

// setVersion raises a copy's version. A copy that has it already is a repeated order.
func (s *server) setVersion(m *wire.SetVersion) error {
	info, ok := s.store.Stat(m.Chunk)
	switch {
	case s.busy[m.Chunk]:
		return s.begin(m.Chunk)
	case !ok:
		return status.Errorf(status.NoChunk, "chunk %v", m.Chunk)
	case info.Version != m.Version && (info.Version < m.Min || info.Version > m.Max):
		return status.Errorf(status.StaleVersion, "chunk %v: version %v here, %v..%v asked for", m.Chunk, info.Version, m.Min, m.Max)
	}
	s.busy[m.Chunk] = true
	defer delete(s.busy, m.Chunk)
	s.w.Sleep(s.w.Rare(50 * seed.Us))
	if err := s.carryNote(m); err != nil {
		return err
	}
	if info.Version == m.Version {
		return s.store.Sync([]chunk.ID{m.Chunk})
	}
	if err := s.store.SetVersion(m.Chunk, m.Version); err != nil {
		return err
	}
	delete(s.closed, m.Chunk)
	s.tell(func(n *news) { n.raised = append(n.raised, m.Chunk) })
	return nil
}

// clone makes a copy of a chunk that shares the bytes of another one. Repeated orders change nothing.
func (s *server) clone(m *wire.Clone) error {
	if err := s.begin(m.To); err != nil {
		return err
	}
	defer delete(s.busy, m.To)
	_, there := s.store.Stat(m.To)
	if _, ok := s.store.Stat(m.To | noteBit); ok && !there {
		if err := s.store.Delete([]chunk.ID{m.To | noteBit}); err != nil {
			return err
		}
	}
	s.w.Sleep(s.w.Rare(50 * seed.Us))
	if err := s.store.Clone(m.From, m.Version, m.To, m.ToVersion); err != nil || there {
		return err
	}
	delete(s.closed, m.To)
	s.tell(func(n *news) { n.made = append(n.made, m.To) })
	return nil
}

// still makes a copy durable, with what else is named. It takes no more writes at its present version.
func (s *server) still(id chunk.ID, more ...chunk.ID) (info segment.Info, err error) {
	info, ok := s.store.Stat(id)
	if !ok {
		return info, status.Errorf(status.NoChunk, "chunk %v", id)
	}
	s.closed[id] = max(s.closed[id], info.Version)
	s.w.Sleep(s.w.Rare(50 * seed.Us))
	if err := s.store.Sync(append(more, id)); err != nil {
		return info, err
	}
	if info, ok = s.store.Stat(id); !ok {
		return info, status.Errorf(status.NoChunk, "chunk %v", id)
	}
	return info, nil
}

// digest makes the DigestReply of a copy.
func (s *server) digest(id chunk.ID) (wire.Message, error) {
	info, err := s.still(id)
	if err != nil {
		return nil, err
	}
	reply := &wire.DigestReply{Version: info.Version, Length: info.Length, Writes: info.Writes}
	ranges, err := s.store.Map(id)
	if err != nil {
		return nil, err
	}
	buf := make([]byte, digestBlock)
	for off := uint32(0); off < info.Length; off += digestBlock {
		b := buf[:min(digestBlock, info.Length-off)]
		for len(ranges) > 0 && ranges[0].Off+ranges[0].Len <= off {
			ranges = ranges[1:]
		}
		switch {
		case len(ranges) > 0 && ranges[0].Off < off+digestBlock:
			if _, err := s.store.Read(id, info.Version, info.Version, off, b, nil); err != nil {
				return nil, err
			}
			reply.Blocks = append(reply.Blocks, chunk.Sum(b))
		case len(b) == digestBlock:
			reply.Blocks = append(reply.Blocks, emptyBlock)
		default:
			reply.Blocks = append(reply.Blocks, chunk.Sum(make([]byte, len(b))))
		}
	}
	return reply, nil
}

// digestBlock is the unit of DigestReply.Blocks in bytes.
const digestBlock = 64 << 10

// emptyBlock is the checksum of one that is a hole: most are.
var emptyBlock = chunk.Sum(make([]byte, digestBlock))

// replicate makes a copy of a chunk from other servers.
func (s *server) replicate(m *wire.Replicate) error {
	id := m.Loc.Chunk
	if info, ok := s.store.Stat(id); ok && info.Version > m.Version {
		return status.Errorf(status.StaleVersion, "chunk %v: version %v here, the copy would be %v", id, info.Version, m.Version)
	}
	if err := s.begin(id); err != nil {
		return err
	}
	defer delete(s.busy, id)
	imp, err := s.store.Begin(id, m.Version)
	if err != nil {
		return err
	}
	defer imp.Abort()
	if err := s.fetch(&m.Loc, imp); err != nil {
		return err
	}
	if err := imp.Commit(); err != nil {
		return err
	}
	delete(s.closed, id)
	s.tell(func(n *news) { n.made = append(n.made, id) })
	s.w.Notef("%s: has copied chunk %v, version %v, from %v", s.h, id, m.Version, m.Loc.Replicas)
	s.w.stats.Copies++
	return nil
}

// fetch reads all data of a chunk into imp.
func (s *server) fetch(loc *wire.ChunkLoc, imp *segment.Import) error {
	tok := wire.Token{Chunk: loc.Chunk, Min: loc.Min, Version: loc.Version, Epoch: s.high, Expiry: s.w.wall().Unix() + 600}
	token := tok.Sign(key)
	var ranges wire.MapReply
	err := s.each(loc, func(c *link.Conn) error {
		return s.call(c, &wire.Map{Chunk: loc.Chunk, Min: loc.Min, Version: loc.Version, Token: token}, &ranges)
	})
	for _, g := range ranges.Ranges {
		for g.Len > 0 && err == nil {
			n := min(g.Len, 64<<10)
			err = s.each(loc, func(c *link.Conn) error {
				var reply wire.ReadReply
				b, err := s.callData(c, &wire.Read{Chunk: loc.Chunk, Min: loc.Min, Version: loc.Version, Off: g.Off, Len: n, Token: token}, &reply)
				if err != nil {
					return err
				}
				return imp.Write(g.Off, b, reply.Sums)
			})
			g.Off, g.Len = g.Off+n, g.Len-n
		}
	}
	return err
}

// each asks the servers that have the chunk one after the other until ask succeeds.
func (s *server) each(loc *wire.ChunkLoc, ask func(*link.Conn) error) error {
	err := error(status.Errorf(status.NoChunk, "no other server to copy from"))
	for _, r := range loc.Replicas {
		if r.Server == s.h.id {
			continue
		}
		p := s.peer(r, 100)
		if p.conn == nil || p.conn.Err() != nil {
			if p.conn, err = s.dial(r.Addr, nil); err != nil {
				continue
			}
		}
		if err = ask(p.conn); err == nil {
			return nil
		}
	}
	return err
}
