package data

import (
	"cmp"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// serveOrder has package replica carry out what a master orders, in a fiber: orders overtake each other.
func (s *server) serveOrder(a *agent, c *link.Conn, r *link.Request) {
	if r.Kind == wire.KindPing {
		r.Free()
		r.Reply(nil, nil, nil)
		return
	}
	if r.Kind == wire.KindRevocations {
		s.revoke(r)
		return
	}
	if r.Kind == wire.KindVoidTokens {
		s.void(r)
		return
	}
	o, err := replica.NewOrder(r.Kind)
	if err == nil {
		err = r.Decode(o.Message)
	}
	r.Free()
	if err != nil {
		r.Fail(err)
		return
	}
	sent := s.era
	s.Go(func() {
		s.yield()
		for s.h.stalled && !s.w.Calm && r.Kind != wire.KindLead {
			s.w.Sleep(10 * seed.Ms)
		}
		err := c.Err() // those that have not begun when the connection ends are dropped
		var reply wire.Message
		if err == nil {
			reply, err = replica.Execute(orderHost{s, a, c, sent}, o)
		}
		s.kick()
		if r.Kind != wire.KindDelete && r.Kind != wire.KindLead {
			s.w.crisis()
		}
		if err != nil {
			s.w.Notef("%s: order %T %+v failed: %v", s.h, o.Message, o.Message, err)
			r.Fail(err)
			return
		}
		if r.Kind == wire.KindReplicate || r.Kind == wire.KindReplicateMany {
			s.w.copied(s.h)
		}
		if r.Kind == wire.KindReadNote {
			s.w.Notef("%s: order %T %+v: %+v", s.h, o.Message, o.Message, reply)
		}
		r.Reply(reply, nil, nil)
	})
}

// yield lets other fibers run, as goroutines do while an order waits for the disk.
func (s *server) yield() { s.w.Sleep(s.w.Rare(50 * seed.Us)) }

func (s *server) Epoch() uint64 { return s.store.Epoch() }

func (s *server) StoreEpoch(epoch uint64) error { return s.flushed(s.store.SetEpoch(epoch)) }

// orderHost is the server as the replica.Host of one order. Fibers need no locks.
type orderHost struct {
	*server
	agent *agent
	conn  *link.Conn
	sent  era // when the master sent the order
}

func (h orderHost) Lock(chunk.ID) *replica.Fence { return &h.fence }
func (h orderHost) Unlock(chunk.ID)              {}

func (h orderHost) ChooseDisk([]uint64) (replica.Disk, error) {
	if h.h.ssd.closed() {
		return nil, replica.ErrOpening
	}
	return orderDisk{h.server}, nil
}

func (h orderHost) Report() error {
	if h.leader = h.conn; h.h.ssd.closed() {
		return nil
	}
	if err := h.showDoubts(h.conn); err != nil {
		return err
	}
	return h.agent.pass(h.conn)
}

// Drain only notes the order: the one disk takes what a master sends it in spite of that.
func (h orderHost) Drain(m *wire.DrainDisks) { h.draining = len(m.Disks) > 0 }

func (h orderHost) EachDisk(chunks map[replica.Disk][]chunk.ID, do func(replica.Disk, []chunk.ID) error) error {
	d := orderDisk{h.server}
	return do(checkedDisk{d, h.sent}, chunks[d])
}

// Find implements replica.Host.
func (s *server) Find(id chunk.ID) (replica.Disk, replica.Info, error) {
	d := orderDisk{s}
	info, ok := d.Stat(id)
	if s.h.ssd.closed() {
		return nil, replica.Info{}, replica.ErrOpening
	}
	if !ok {
		return nil, info, status.Errorf(status.NoChunk, "chunk %v", id)
	}
	return d, info, nil
}

// orderDisk is the server's store as a replica.Disk.
type orderDisk struct{ *server }

func (d orderDisk) ID() uint64 { return uint64(d.h.id) }

// listed describes a replica for a report.
func (d orderDisk) listed(id chunk.ID) (wire.Copy, bool) {
	info, ok := d.Stat(id)
	return info.Copy(id, d.ID()), ok
}

func (d orderDisk) Stat(id chunk.ID) (replica.Info, bool) {
	info, ok := d.store.Stat(id)
	return replica.Info(info), ok
}

func (d orderDisk) Sync(ids []chunk.ID) error {
	d.yield()
	return d.store.Sync(ids)
}

func (d orderDisk) SetVersion(id chunk.ID, v chunk.Version) error {
	d.yield()
	return d.flushed(d.store.SetVersion(id, v))
}

func (d orderDisk) Delete(ids []chunk.ID) error {
	d.yield()
	return d.flushed(d.store.Delete(ids))
}

// checkedDisk is the disk as an order to delete copies gets it.
type checkedDisk struct {
	orderDisk
	sent era
}

func (d checkedDisk) Delete(ids []chunk.ID) error {
	d.yield()
	d.w.checkDelete(d.h, ids, d.sent)
	return d.flushed(d.store.Delete(ids))
}

func (d orderDisk) Clone(m *wire.Clone) error {
	d.yield()
	if m.Replace {
		return d.flushed(segment.Repair{Store: d.store.Store}.CloneOver(m.From, m.Version, m.To, m.ToVersion))
	}
	return d.flushed(d.store.Clone(m.From, m.Version, m.To, m.ToVersion))
}

func (d orderDisk) Trim(m *wire.Trim) error {
	d.yield()
	_, err := d.store.Write(segment.Write{Chunk: m.Chunk, Version: m.Version, What: wire.WriteTrim, Off: m.Off})
	if err != nil {
		return err
	}
	return d.flushed(d.Sync([]chunk.ID{m.Chunk}))
}

func (d orderDisk) Read(id chunk.ID, v chunk.Version, p []byte) error {
	_, err := d.store.Read(id, v, v, 0, p, nil)
	return err
}

// Checksums skips holes, of which the simulation's chunks mostly consist.
func (d orderDisk) Checksums(id chunk.ID, info replica.Info) (sums []uint32, err error) {
	ranges, err := d.store.Map(id)
	if err != nil {
		return nil, err
	}
	buf := borrow(int(min(replica.DigestBlock, info.Length)))
	defer release(buf)
	for off := uint32(0); off < info.Length; off += replica.DigestBlock {
		b := buf[:min(replica.DigestBlock, info.Length-off)]
		for len(ranges) > 0 && ranges[0].Off+ranges[0].Len <= off {
			ranges = ranges[1:]
		}
		switch {
		case len(ranges) > 0 && ranges[0].Off < off+replica.DigestBlock:
			if _, err := d.store.Read(id, info.Version, info.Version, off, b, nil); err != nil {
				return nil, err
			}
			sums = append(sums, chunk.Sum(b))
		case len(b) == replica.DigestBlock:
			sums = append(sums, emptyBlock)
		default:
			sums = append(sums, chunk.Sum(make([]byte, len(b))))
		}
	}
	if info.Incomplete {
		err = segment.Repair{Store: d.store.Store}.Completed(id, info.Version)
	}
	return sums, err
}

// emptyBlock is the checksum of a block that is a hole.
var emptyBlock = chunk.Sum(make([]byte, replica.DigestBlock))

func (d orderDisk) Import(m *wire.Replicate) error {
	imp, err := d.store.Begin(m.Loc.Chunk, m.Version)
	if err != nil {
		return err
	}
	defer imp.Abort()
	if err := d.fetch(m, imp); err != nil {
		return err
	}
	if err := d.flushed(imp.Commit()); err != nil {
		return err
	}
	d.w.Notef("%s: has copied chunk %v, version %v, from %v", d.h, m.Loc.Chunk, m.Version, m.Loc.Replicas)
	d.w.stats.Copies++
	return nil
}

// ImportMany fetches the chunks one after the other, and commits together those that have arrived.
func (d orderDisk) ImportMany(list []*wire.Replicate) []error {
	errs, repair := make([]error, len(list)), segment.Repair{Store: d.store.Store}
	var whole []*segment.Import
	var places []int
	for i, m := range list {
		var imp *segment.Import
		if imp, errs[i] = repair.Begin(m.Loc.Chunk, m.Version); errs[i] != nil {
			continue
		}
		defer imp.Abort()
		if errs[i] = d.fetch(m, imp); errs[i] == nil {
			whole, places = append(whole, imp), append(places, i)
		}
	}
	d.w.crisis()
	d.yield()
	for k, err := range repair.CommitAll(whole) {
		m := list[places[k]]
		if errs[places[k]] = d.flushed(err); err == nil {
			d.w.Notef("%s: has copied chunk %v, version %v, in a batch from %v",
				d.h, m.Loc.Chunk, m.Version, m.Loc.Replicas)
			d.w.stats.Copies++
			d.w.stats.Batched++
		}
	}
	return errs
}

// fetch reads all data of a chunk into imp, one block at a time.
func (s *server) fetch(m *wire.Replicate, imp *segment.Import) (err error) {
	loc, self, all := m.Loc, s.h.id, false
	tok := replica.CopyToken(loc.Chunk, loc.Min, loc.Version, s.Epoch(), s.w.wall().Unix())
	token := tok.Sign(key)
	var ranges []wire.Range
	mapAt := func(r wire.Replica) ([]wire.Range, error) {
		var reply wire.MapReply
		c, err := s.connection(r, copyLane)
		if err == nil {
			err = s.call(c, &wire.Map{Chunk: loc.Chunk, Min: loc.Min, Version: loc.Version, Token: token}, &reply)
		}
		return reply.Ranges, cmp.Or(err, replica.CheckRanges(reply.Ranges))
	}
	if m.Heal {
		self = 0
		loc, ranges, all, err = replica.MapDamaged(loc, mapAt)
	} else {
		err = replica.TrySources(&loc, self, 0, func(r wire.Replica) (err error) {
			ranges, err = mapAt(r)
			return err
		})
	}
	try := func(g wire.Range) error {
		return s.trySources(&loc, self, func(c *link.Conn) error {
			var reply wire.ReadReply
			req := &wire.Read{Chunk: loc.Chunk, Min: loc.Min, Version: loc.Version, Off: g.Off, Len: g.Len, Token: token}
			b, err := s.callData(c, req, &reply)
			if err = cmp.Or(err, replica.CheckBlock(g, len(b), reply.Sums)); err != nil {
				return err
			}
			return imp.Write(g.Off, b, reply.Sums)
		})
	}
	lose := func(g wire.Range, err error) error {
		if !all {
			return err
		}
		return imp.Lose(g.Off, g.Len)
	}
	if err == nil {
		ranges = replica.Inherit(heir{s, imp}, m, self, replica.Below(ranges, loc.Valid))
	}
	for g := range replica.Blocks(ranges, 64<<10) {
		if err == nil {
			err = replica.CopyAround(g, try(g), try, lose)
		}
	}
	return err
}

// trySources is replica.TrySources with a connection to each source.
func (s *server) trySources(loc *wire.ChunkLoc, self chunk.Server, ask func(*link.Conn) error) error {
	return replica.TrySources(loc, self, 0, func(r wire.Replica) error {
		c, err := s.connection(r, copyLane)
		if err != nil {
			return err
		}
		return ask(c)
	})
}

// The connections to a peer beside those of chains: see peerKey.
const (
	copyLane = 100 + iota
	partLane
)

// connection returns one to another chunkserver. It waits.
func (s *server) connection(to wire.Replica, lane int) (c *link.Conn, err error) {
	p := s.peer(to, lane)
	if p.conn == nil || p.conn.Err() != nil {
		p.conn, err = s.dial(to.Addr, nil)
	}
	return p.conn, err
}
