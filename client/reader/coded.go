package reader

import (
	"context"
	"sync"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/servers"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/data/readplan"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// spanBlocks is how many blocks of a run of a Coded chunk are read by one plan, with one request to each data part.
const spanBlocks = readplan.MaxLen / blockSize

// blockUnits is how many units of a stripe make a block.
const blockUnits = blockSize / stripe.Unit

// codedRead carries out the plan for a range of a Coded chunk. Each request is an attempt, for which a goroutine waits.
type codedRead struct {
	r      *Reader
	f      File
	loc    *wire.ChunkLoc
	stream *Stream // may be nil
	plan   *readplan.Plan

	overlay []*servers.Server // its replicas in the order in which they are asked; nil: as rankFor says

	events  chan event    // has no buffer, so that each reply has one owner
	over    chan struct{} // closed by end
	replies []*link.Reply
	decoded [][]byte // of package engine
}

// event is news of a request: that it is late, or else how it has ended.
type event struct {
	request readplan.Request
	late    bool
	filled  []wire.Range
	data    []byte
	reply   *link.Reply // owns data; may be nil
	err     error
}

// beginCoded sends the first requests for n bytes at off of a Coded chunk. Unless it fails, end must follow.
func (r *Reader) beginCoded(
	f File, loc *wire.ChunkLoc, s *Stream, overlay []*servers.Server, off, n uint32,
) (c *codedRead, err error) {
	c = &codedRead{
		r: r, f: f, loc: loc, stream: s, overlay: overlay, events: make(chan event), over: make(chan struct{}),
	}
	if c.plan, err = readplan.New(loc, off, n, readplan.Options{Avoid: c.avoids, Alloc: c.alloc}); err != nil {
		return nil, err
	}
	c.send()
	return c, nil
}

func (c *codedRead) avoids(part int) bool { return c.r.avoids(c.loc.Stripe.Parts[part].Replicas) }

func (c *codedRead) alloc(n int) []byte {
	mem := engine.Alloc(n)
	c.decoded = append(c.decoded, mem)
	return mem
}

// send sends the requests that the plan has come up with.
func (c *codedRead) send() {
	for list := c.plan.Requests(); len(list) > 0; list = c.plan.Requests() {
		for _, q := range list {
			if !c.start(q) {
				c.plan.Fail(q, caller.Closed())
			}
		}
	}
}

// start sends one request; false: the owner is closed.
func (c *codedRead) start(q readplan.Request) bool {
	r, loc := c.r, c.plan.Loc(q)
	late := func() { c.tell(event{request: q, late: true}) }
	if q.Sums && c.stream != nil {
		table := r.sumsFor(c.stream, c.loc, &loc)
		return r.cfg.Go(func() {
			data, err := table.read(q.Off, q.Len, late)
			c.tell(event{request: q, data: data, err: err})
		})
	}
	order := c.overlay
	if order == nil || q.Part != readplan.Overlay {
		order = r.rankFor(&loc, c.stream, q.Off)
	}
	t := r.newAttempt(&loc, c.stream, order, q.Off, q.Len)
	t.sparse, t.part = q.Part == readplan.Overlay, q.Part != readplan.Overlay
	t.askNext()
	return r.cfg.Go(func() {
		e := event{request: q}
		if e.reply, e.err = t.waitOrTell(hedgeAfter(t.order[0]), late); e.err == nil {
			e.filled, e.data = t.filled, e.reply.Data
		}
		c.tell(e)
	})
}

// tell hands an event to wait, or drops it when the read is over.
func (c *codedRead) tell(e event) {
	select {
	case c.events <- e:
	case <-c.over:
		if e.reply != nil {
			e.reply.Free()
		}
	}
}

// wait carries the plan out.
func (c *codedRead) wait(ctx context.Context) error {
	for !c.plan.Done() {
		select {
		case e := <-c.events:
			c.take(e)
			c.send()
		case <-ctx.Done():
			return caller.Error(ctx)
		}
	}
	r := c.r
	if c.plan.Mismatch() {
		r.met.mismatches.Inc()
		if r.mismatchLogged.due(c.loc.Chunk, r.now(), mismatchAgain) {
			r.cfg.Log.Warn("a part of a stripe does not match the checksums of its chunk",
				"inode", uint64(c.f.Ino()), "chunk", c.loc.Chunk.String())
			if r.cfg.Mismatch != nil {
				r.cfg.Mismatch(c.f, c.loc.Index)
			}
		}
	}
	if c.plan.Err() == nil && c.plan.Decoded() {
		r.met.degraded.Inc()
		if r.relocated.due(c.loc.Chunk, r.now(), relocateEvery) { // the master may know a better location
			c.f.Misplaced(*c.loc)
		}
	}
	return c.plan.Err()
}

func (c *codedRead) take(e event) {
	switch {
	case e.late:
		c.r.met.hedges.Inc()
		c.plan.Late(e.request)
	case e.err != nil:
		c.plan.Fail(e.request, e.err)
	default:
		if e.reply != nil {
			c.replies = append(c.replies, e.reply)
			if c.stream != nil && e.reply.Transfer > 0 {
				c.stream.transferred(e.reply.Transfer * blockSize / time.Duration(max(len(e.data), 1)))
			}
		}
		c.plan.Answer(e.request, e.filled, e.data)
	}
}

// piece returns n of the bytes that wait has brought.
func (c *codedRead) piece(off, n uint32) piece {
	if off >= c.loc.Valid {
		return piece{}
	}
	if c.plan.Decoded() {
		c.r.met.degradedBytes.Add(int(n))
	}
	mem := engine.Alloc(int(n))
	c.plan.CopyTo(mem[:n], off)
	return piece{data: mem[:n], mem: mem}
}

// end frees what was read. Requests that are still under way go on, and their replies are dropped.
func (c *codedRead) end() {
	close(c.over)
	for _, reply := range c.replies {
		reply.Free()
	}
	for _, mem := range c.decoded {
		engine.Free(mem)
	}
}

// readCoded is readAt for a Coded chunk. Around bad blocks it reads in halves.
func (r *Reader) readCoded(
	ctx context.Context, f File, loc wire.ChunkLoc, s *Stream, off, n uint32,
) (p piece, token []byte, err error) {
	caller.Waits(ctx)
	c, err := r.beginCoded(f, &loc, s, nil, off, n)
	if err != nil {
		return piece{}, nil, err
	}
	defer c.end()
	if err = c.wait(ctx); err == nil {
		return c.piece(off, n), nil, nil
	}
	at, ok := c.plan.Split()
	if !ok {
		return piece{}, c.plan.Culprit().Token, err
	}
	return r.readHalves(ctx, f, loc, route{stream: s}, off, at, off+n)
}

// outdated reports whether bytes that have just been read at loc must be read again: see readplan.Outdated.
func outdated(ctx context.Context, f File, index uint32, loc *wire.ChunkLoc) bool {
	if loc.Stripe == nil || loc.Bare {
		return false
	}
	now, ok, err := f.Locate(ctx, index)
	return err != nil || !ok || readplan.Outdated(loc, &now)
}

// loadCoded reads a run of a Coded chunk. The requests for all of it go out at once and in order, so each disk reads
// its share without a seek.
func (r *Reader) loadCoded(u *run, loc wire.ChunkLoc) {
	var all sync.WaitGroup
	var overlay []*servers.Server
	for rest := u.blocks; len(rest) > 0; {
		blocks := rest[:min(len(rest), spanBlocks-int(rest[0].index%spanBlocks))]
		rest = rest[len(blocks):]
		_, off := blocks[0].start()
		if u.spread && off%runShort == 0 && len(loc.Replicas) > 0 {
			overlay = r.rank(&loc, off/runShort) // parts leave no choice, so the overlay evens out the load
		}
		n := uint32(len(blocks)-1)*blockSize + uint32(blocks[len(blocks)-1].size)
		c, err := r.beginCoded(u.f, &loc, u.stream, overlay, off, n)
		all.Add(1)
		load := func() {
			defer all.Done()
			if err != nil || !r.loadSpan(u, c, blocks) {
				r.loadEach(u, blocks)
			}
		}
		if !r.cfg.Go(load) {
			load()
		}
	}
	all.Wait()
}

// loadSpan ends a read, and hands its bytes to some blocks; false: it has failed.
func (r *Reader) loadSpan(u *run, c *codedRead, blocks []*block) bool {
	defer c.end()
	if index, _ := u.start(); c.wait(r.ctx) != nil || outdated(r.ctx, u.f, index, c.loc) {
		return false
	}
	var shared *sharedReplies
	if c.plan.Plain() {
		shared, c.replies = &sharedReplies{replies: c.replies, blocks: len(blocks)}, nil
	}
	for _, b := range blocks {
		if _, off := b.start(); shared != nil {
			r.loaded(u, b, piece{units: c.plan.Slices(off, uint32(b.size)), shared: shared}, nil)
		} else {
			r.loaded(u, b, c.piece(off, uint32(b.size)), nil)
		}
	}
	return true
}

// directPart returns the data part that has n bytes at off of a Coded chunk, and where in it; false: no one has all of
// them, or it should not be asked.
func (r *Reader) directPart(loc *wire.ChunkLoc, off, n uint32) (part wire.ChunkLoc, at uint32, ok bool) {
	i, at, ok := readplan.Direct(loc, off, n)
	if !ok || r.avoids(loc.Stripe.Parts[i].Replicas) {
		return part, 0, false
	}
	return loc.Stripe.Parts[i].Loc(), at, true
}

// disksOfParts lists a disk for each part that a stream reads and whose chunkserver answers, and says whether a hard
// disk is among them. Parity stands in for the data parts that are avoided.
func (r *Reader) disksOfParts(loc *wire.ChunkLoc, s *Stream) (disks []diskID, hdd bool) {
	var mu sync.Mutex
	var all sync.WaitGroup
	for i, left := 0, widthOf(loc); left > 0 && i < len(loc.Stripe.Parts); i++ {
		part := loc.Stripe.Parts[i].Loc()
		if r.avoids(part.Replicas) {
			continue
		}
		left--
		all.Go(func() {
			its, _, rotational := r.disksOf(&part, s)
			mu.Lock()
			defer mu.Unlock()
			disks, hdd = append(disks, its[:min(len(its), 1)]...), hdd || rotational
		})
	}
	all.Wait()
	return disks, hdd
}

// eachDataPart runs f for all data parts at once, and waits for them.
func (r *Reader) eachDataPart(loc *wire.ChunkLoc, f func(i int, part *wire.ChunkLoc)) {
	var all sync.WaitGroup
	for i := range widthOf(loc) {
		part := loc.Stripe.Parts[i].Loc()
		all.Go(func() { f(i, &part) })
	}
	all.Wait()
}

// widthOf is the number of data parts of a chunk; 0 if it has no stripe, or an impossible one.
func widthOf(loc *wire.ChunkLoc) int {
	if loc.Stripe == nil {
		return 0
	}
	g, err := readplan.Check(loc)
	if err != nil {
		return 0
	}
	return int(g.K)
}
