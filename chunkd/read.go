package chunkd

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// smallRead is the length from which on a read is taken for a part of a stream.
const smallRead = 256 << 10

// reading is one Read under way. It is used again and again.
type reading struct {
	s     *Server
	r     *link.Request
	m     wire.Read
	begin time.Time
	disk  *disk
	buf   []byte
	reply wire.ReadReply

	now, sent func() // readNow and leftUs, made once
}

var readings = sync.Pool{New: func() any { return new(reading) }}

// read checks a Read and leaves it to the lane of the disk that has the chunk.
func (s *Server) read(r *link.Request) {
	g := readings.Get().(*reading)
	if g.now == nil {
		g.now, g.sent = g.readNow, g.leftUs
	}
	g.s, g.r, g.begin = s, r, time.Now()
	m := &g.m
	err := r.Decode(m)
	r.Free()
	if err == nil {
		err = replica.CheckRead(m)
	}
	if err == nil {
		err = s.tokens.mayRead(r.Conn(), m, s.ID())
	}
	if err == nil {
		g.disk, _, err = s.shelf.findAt(m.Chunk, m.Min, m.Version)
	}
	if err != nil {
		s.refuse(r, err)
		g.recycle()
		return
	}
	m.Background = m.Background && !wire.IsBound(m.Token) // a guest must not fill the lane of repairs
	if a := s.throttle.of(r.Conn(), false); a != nil && s.holdRead(a, r.Conn(), g.flow(), g.price(), g.resume) {
		return
	}
	if g.batches() {
		g.disk.addRead(g)
	} else {
		g.queue()
	}
}

func (g *reading) flow() flow { return flowOf(g.r.Conn(), g.m.Session) }

// price is what a read counts against a limit before it is carried out. Of a sparse one that is not known yet.
func (g *reading) price() int {
	if g.m.Sparse {
		return 0
	}
	return int(g.m.Len)
}

// resume goes on with a read that has waited for a limit.
func (g *reading) resume() {
	if err := g.r.Conn().Err(); err != nil {
		g.s.refuse(g.r, err)
		g.recycle()
		return
	}
	g.begin = time.Now()
	g.queue()
}

func (g *reading) queue() {
	if g.m.Background { // in a lane of its own: it may have to wait
		g.disk.copyReads.run(g.now)
		return
	}
	g.disk.reads.runFor(g.flow(), g.m.Len < smallRead, g.now)
}

// readNow reads and replies. g goes back when the reply has left.
func (g *reading) readNow() {
	s, m := g.s, &g.m
	err := g.fill()
	if err != nil {
		if moved := s.shelf.follow(g.disk, m.Chunk, err); moved != nil {
			g.dropBuffer()
			g.disk = moved
			g.queue()
			return
		}
		s.readFailed(g.disk, m.Chunk, err)
		s.refuse(g.r, g.disk.unreadable.answer(time.Now(), m, err))
		g.leftUs()
		return
	}
	g.answer()
}

// answer replies with what was read.
func (g *reading) answer() {
	s := g.s
	if g.m.Sparse {
		s.throttle.of(g.r.Conn(), false).owe(g.flow(), len(g.buf))
	}
	s.met.reads.Add(1)
	s.met.readBytes.Add(len(g.buf))
	since(s.met.read, g.begin)
	g.reply.Rotational = g.disk.medium == engine.HDD
	g.r.Reply(&g.reply, g.buf, g.sent)
	s.leave()
}

// fill reads into buf, whose bytes count in the server's memory also after an error.
func (g *reading) fill() (err error) {
	m, repair := &g.m, segment.Repair{Store: g.disk.store}
	if m.Background {
		repair.Yield()
	}
	span := wire.Range{Off: m.Off, Len: m.Len}
	g.reply.Sums = g.reply.Sums[:0]
	if m.Sparse {
		if g.reply.Filled, err = g.disk.filled(m.Chunk, m.Min, m.Version, m.Off, m.Len); err != nil {
			return err
		}
		if span, err = replica.SparseSpan(g.reply.Filled); err != nil || span.Len == 0 {
			return err
		}
	}
	g.s.memory.Enter(int64(span.Len))
	g.buf = engine.Alloc(int(span.Len))[:span.Len]
	if m.Background {
		g.reply.Sums, err = repair.Read(m.Chunk, m.Min, m.Version, span.Off, g.buf, g.reply.Sums)
	} else {
		g.reply.Sums, err = g.disk.store.Read(m.Chunk, m.Min, m.Version, span.Off, g.buf, g.reply.Sums)
	}
	return err
}

// filled returns the runs of data among n bytes of a replica from off on.
func (d *disk) filled(id chunk.ID, lowest, highest chunk.Version, off, n uint32) ([]wire.Range, error) {
	ranges, err := segment.MapRange(d.store, id, lowest, highest, off, n)
	list := make([]wire.Range, len(ranges))
	for i, g := range ranges {
		list[i] = wire.Range(g)
	}
	return list, err
}

// leftUs runs when nobody reads the data any more.
func (g *reading) leftUs() {
	g.dropBuffer()
	g.recycle()
}

func (g *reading) dropBuffer() {
	g.s.memory.Leave(int64(len(g.buf)))
	engine.Free(g.buf)
	g.buf = nil
}

func (g *reading) recycle() {
	*g = reading{reply: wire.ReadReply{Sums: g.reply.Sums[:0]}, now: g.now, sent: g.sent}
	readings.Put(g)
}

// readFailed looks at the error of a store's read.
func (s *Server) readFailed(d *disk, id chunk.ID, err error) {
	if status.CodeOf(err) == status.Corrupt && !errors.Is(err, segment.ErrLost) {
		s.damaged(d, badBlocks, id)
	}
	d.check(err)
}

// diskOf answers DiskOf.
func (s *Server) diskOf(r *link.Request) {
	var m wire.DiskOf
	err := r.Decode(&m)
	r.Free()
	if err == nil {
		err = s.tokens.mayAsk(r.Conn(), m.Token, m.Chunk, m.Min, m.Version, s.ID())
	}
	var d *disk
	if err == nil {
		d, _, err = s.shelf.findAt(m.Chunk, m.Min, m.Version)
	}
	if err != nil {
		s.refuse(r, err)
		return
	}
	r.Reply(&wire.DiskOfReply{Disk: d.id, Rotational: d.medium == engine.HDD}, nil, nil)
	s.leave()
}

// mapRanges answers Map.
func (s *Server) mapRanges(r *link.Request) {
	var m wire.Map
	err := r.Decode(&m)
	r.Free()
	if err == nil {
		err = s.tokens.mayAsk(r.Conn(), m.Token, m.Chunk, m.Min, m.Version, s.ID())
	}
	var d *disk
	var info segment.Info
	if err == nil {
		d, info, err = s.shelf.findAt(m.Chunk, m.Min, m.Version)
	}
	if err == nil && m.Strict && s.damageOf(m.Chunk) == lostWrites {
		err = status.Errorf(status.Corrupt, "chunk %v may lack writes", m.Chunk)
	}
	if err != nil {
		s.refuse(r, err)
		return
	}
	d.reads.runFor(flowOf(r.Conn(), 0), false, func() {
		ranges, err := d.store.Map(m.Chunk)
		for moved := s.shelf.follow(d, m.Chunk, err); moved != nil; moved = s.shelf.follow(d, m.Chunk, err) {
			d = moved
			ranges, err = d.store.Map(m.Chunk)
		}
		if err == nil {
			err = replica.CheckRuns(len(ranges))
		}
		if err != nil {
			s.readFailed(d, m.Chunk, err)
			s.refuse(r, err)
			return
		}
		reply := wire.MapReply{Version: info.Version, Ranges: make([]wire.Range, len(ranges))}
		for i, g := range ranges {
			reply.Ranges[i] = wire.Range{Off: g.Off, Len: g.Len}
		}
		r.Reply(&reply, nil, nil)
		s.leave()
	})
}

// sync answers Sync.
func (s *Server) sync(r *link.Request) {
	var m wire.Sync
	err := r.Decode(&m)
	r.Free()
	if err != nil {
		s.refuse(r, err)
		return
	}
	s.syncChunks(r, m.Chunks)
}

// signedSync answers SignedSync.
func (s *Server) signedSync(r *link.Request) {
	var m wire.SignedSync
	err := r.Decode(&m)
	r.Free()
	ids := make([]chunk.ID, 0, len(m.Chunks))
	for _, k := range m.Chunks {
		if err == nil {
			_, err = s.tokens.mayUseLease(r.Conn(), k.Token, k.Chunk, s.ID())
		}
		ids = append(ids, k.Chunk)
	}
	if err != nil {
		s.refuse(r, err)
		return
	}
	s.syncChunks(r, ids)
}

// syncChunks answers r when some chunks are durable. Each disk that has some of them is synced once, in a lane of its
// own: one that hangs does not hold up the syncs of the others.
func (s *Server) syncChunks(r *link.Request, ids []chunk.ID) {
	begin := time.Now()
	byDisk := make(map[*disk][]chunk.ID, 1)
	for _, id := range ids {
		d, _, err := s.shelf.find(id)
		if err != nil {
			s.refuse(r, err)
			return
		}
		byDisk[d] = append(byDisk[d], id)
	}
	var left atomic.Int64
	var failure atomic.Pointer[error]
	done := func(err error) {
		if err != nil {
			failure.Store(&err)
		}
		if left.Add(-1) > 0 {
			return
		}
		if err := failure.Load(); err != nil {
			s.refuse(r, *err)
			return
		}
		since(s.met.sync, begin)
		r.Reply(nil, nil, nil)
		s.leave()
	}
	if left.Store(int64(len(byDisk))); len(byDisk) == 0 {
		done(nil)
	}
	for d, ids := range byDisk {
		d.syncs.run(func() { done(d.check(d.store.Sync(ids))) })
	}
}

// eachDisk runs f for all disks at once and returns one of the errors.
func eachDisk[D comparable](m map[D][]chunk.ID, f func(D, []chunk.ID) error) error {
	errs := make(chan error, len(m))
	for d, ids := range m {
		if len(m) == 1 {
			return f(d, ids)
		}
		go func() { errs <- f(d, ids) }()
	}
	var err error
	for range m {
		err = cmpErr(err, <-errs)
	}
	return err
}
