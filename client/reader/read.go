package reader

import (
	"context"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/internal/readahead"
	"github.com/varvefs/varve/wire"
)

// Read is a read that is planned. It must be done.
type Read struct {
	r     *Reader
	f     File
	bytes int
	wants []want

	stream  *Stream
	runs    []*run // that are to be loaded for it, or ahead of it
	surveys []*survey
	size    int64 // of the file
	remote  *Remote
	placed  *wire.ChunkLoc // of its only want; nil: not looked up yet
}

// want is one run of bytes to be fetched for a Read.
type want struct {
	index  uint32
	off    uint32 // in the chunk
	dst    []byte
	block  *block  // not nil: it is in there
	where  *block  // not nil: where it lies on a disk of this host
	load   func()  // not nil: brings where
	stream *Stream // not nil: it is read in sequence
}

// Facts are what a small read needs to know of its file, so that it can be planned without the file's lock.
type Facts struct {
	size    int64
	settled bool // the bytes lie in one block, none of them is unwritten, and loc is that of their chunk
	loc     wire.ChunkLoc
}

// Gather takes the facts for n bytes at off. f is locked.
func (k *Facts) Gather(f File, off int64, n int) {
	k.size, k.settled = int64(f.Size()), false
	index, in := uint32(off/chunk.Size), uint32(off%chunk.Size)
	if int(in%blockSize)+n <= blockSize && !f.Unsettled(index, in, in+uint32(n)) {
		k.loc, k.settled = f.Placed(index)
	}
}

// PlanBy is Plan for a file that is not locked. It takes that lock, within the stream's, only for unwritten bytes or to
// make blocks.
func (r *Reader) PlanBy(k *Facts, f File, s *Stream, p []byte, off int64) Read {
	s.mu.Lock()
	defer s.mu.Unlock()
	rd, fetch := r.observe(f, s, len(p), off, k.size)
	alone := !fetch.Whole && !fetch.Strided && fetch.Ahead.From >= fetch.Ahead.To && fetch.Done.From >= fetch.Done.To &&
		fetch.Records == nil && fetch.Blocks == nil
	if in := uint32(off % chunk.Size); alone && k.settled && !r.mayReadShort(&k.loc, in) {
		b, _ := r.cache.get(f, uint64(off/blockSize), 0)
		rd.wants, rd.placed = []want{{index: uint32(off / chunk.Size), off: in, dst: p, block: b}}, new(k.loc)
		return rd
	}
	f.Lock()
	defer f.Unlock()
	rd.plan(&fetch, p, off)
	return rd
}

// Plan copies to p what is unwritten of the bytes from off on, and plans how the others come there.
// They all lie in the file. s is what has read it before, and is not used with PlanBy, too. f is locked, and a use of
// capability R must last until the Read is done.
func (r *Reader) Plan(f File, s *Stream, p []byte, off int64) Read {
	s.mu.Lock()
	defer s.mu.Unlock()
	rd, fetch := r.observe(f, s, len(p), off, int64(f.Size()))
	rd.plan(&fetch, p, off)
	return rd
}

// observe shows a read to the detector of its stream, which is locked.
func (r *Reader) observe(f File, s *Stream, bytes int, off, size int64) (Read, readahead.Decision) {
	if s.detector == nil {
		s.detector = &readahead.Detector[Stream]{Owner: s}
	}
	d, n, now := s.detector, int64(bytes), readahead.Conditions{}
	if !s.over {
		d = d.Pick(off, n, (*Stream).release)
		if s = d.Owner; d.Breaks(off, n, size) {
			s.release()
		}
		now = r.conditions(s, size)
		now.NextStart = func(first int64) int64 { return r.starts.note(f.Ino(), first, time.Duration(r.now())) }
	}
	fetch := d.See(off, n, &now)
	if fetch.Reach > 0 {
		s.ahead.Store(fetch.Reach > blockSize)
	}
	return Read{r: r, f: f, bytes: bytes, stream: s, size: size}, fetch
}

// plan follows observe. The file and the stream are locked.
func (rd *Read) plan(fetch *readahead.Decision, p []byte, off int64) {
	rd.readScattered(fetch.Blocks, fetch.Done)
	for len(p) > 0 {
		index, in := uint32(off/chunk.Size), uint32(off%chunk.Size)
		m := min(len(p), int(chunk.Size-in))
		for _, g := range rd.f.Unwritten(index, in, p[:m]) {
			rd.fetch(index, g.Off, p[g.Off-in:][:g.Len], fetch.Whole, fetch.Strided)
		}
		p, off = p[m:], off+int64(m)
	}
	rd.wants = joinWants(rd.wants)
	if fetch.Ahead.From < fetch.Ahead.To {
		rd.readAhead(fetch.Ahead.From, fetch.Ahead.To, fetch.Run)
	} else if fetch.Records != nil {
		rd.readRecords(fetch.Records)
	}
}

// conditions returns what the read-ahead of a stream depends on now.
func (r *Reader) conditions(s *Stream, size int64) readahead.Conditions {
	c := readahead.Conditions{Size: size, Spare: r.cache.share(), HDD: s.hdd.Load(), Width: s.width.Load()}
	c.Waited, c.Awaited, c.Transfer = s.waited.Load(), s.awaited.Load(), s.transfer.Load()
	if c.Most = c.Spare; r.cfg.NoAhead {
		c.Most = 0
	} else if !c.HDD {
		c.Most = min(c.Most, r.ahead.Load())
	}
	return c
}

// fetch plans to bring bytes of a chunk, each block of them by itself. f is locked.
func (rd *Read) fetch(index, off uint32, dst []byte, through, strided bool) {
	r := rd.r
	for len(dst) > 0 {
		m := min(uint32(len(dst)), blockSize-off%blockSize)
		w := want{index: index, off: off, dst: dst[:m]}
		if through {
			w.stream = rd.stream
		}
		var made bool
		w.block, made = r.block(rd.f, index, off, through, nil)
		if made {
			r.cache.hold(w.block) // one use for the load, one for this reader
			rd.add(w.block, runShort)
		}
		if w.block == nil && strided {
			w.block = r.slice(rd.f, index, off, m)
		}
		if w.block == nil {
			w.where, w.load = r.window(rd.f, index, off, nil)
		}
		rd.wants = append(rd.wants, w)
		dst, off = dst[m:], off+m
	}
}

// joinWants makes neighbours that come straight from chunkservers one request.
func joinWants(wants []want) []want {
	out := wants[:0]
	for _, w := range wants {
		if k := len(out) - 1; k >= 0 && w.block == nil && out[k].block == nil && out[k].where == w.where && out[k].index == w.index &&
			out[k].off+uint32(len(out[k].dst)) == w.off && len(out[k].dst)+len(w.dst) <= blockSize {
			out[k].dst = out[k].dst[:len(out[k].dst)+len(w.dst)]
			continue
		}
		out = append(out, w)
	}
	return out
}

// block returns the block that holds a chunk's bytes at off for one use, if it
// is there or (with create) may be made. For a stream that reads ahead it returns only a block that it has made. f is locked.
func (r *Reader) block(f File, index, off uint32, create bool, ahead *Stream) (b *block, made bool) {
	off -= off % blockSize
	start := uint64(index)*chunk.Size + uint64(off)
	size := int64(0)
	if end := f.Size(); create && start < end && !f.Unsettled(index, off, off+blockSize) {
		size = int64(min(end-start, blockSize))
	}
	if ahead != nil {
		b = r.cache.makeAhead(f, start/blockSize, size, ahead)
		return b, b != nil
	}
	return r.cache.get(f, start/blockSize, size)
}

// Keep puts the bytes of a whole small file into the cache when they have become durable, before
// their buffer goes: it is often read soon after it was made. f is locked.
func (r *Reader) Keep(f File, p []byte) { r.cache.keep(f, p) }

// Do carries the read out. f is not locked.
func (rd Read) Do(ctx context.Context) error {
	rd.start()
	return rd.finish(ctx)
}

// finish is Do after start. It ends the uses of the blocks.
func (rd *Read) finish(ctx context.Context) error {
	var err error
	if q := rd.remote; q == nil || q.done == nil || !q.resume(ctx) {
		err = rd.fulfil(ctx)
	}
	if err == nil {
		rd.r.met.bytes.Add(rd.bytes)
	}
	return err
}

// start begins to load the blocks that were made for the read, and ahead of it.
func (rd *Read) start() {
	for _, v := range rd.surveys {
		rd.r.startSurvey(rd.f, rd.stream, v)
	}
	var queued []*run
	for _, u := range rd.runs {
		rd.f.Pin()
		if u.survey == nil {
			rd.r.startRun(u)
		} else {
			queued = append(queued, u)
		}
	}
	if queued != nil {
		rd.r.disks.add(queued)
	}
}

// fulfil fetches all wants, several at a time.
func (rd *Read) fulfil(ctx context.Context) error {
	r, wants := rd.r, rd.wants
	switch len(wants) {
	case 0:
		return nil
	case 1:
		return rd.one(ctx, wants[0])
	}
	errs := make(chan error, len(wants))
	mine := -1 // the last one is done here
	for i, w := range wants {
		if w.block != nil {
			continue
		}
		if mine >= 0 {
			before, copied := wants[mine], *rd // rd stays on its caller's stack
			if !r.cfg.Go(func() { errs <- copied.one(ctx, before) }) {
				errs <- rd.one(ctx, before)
			}
		}
		mine = i
	}
	if mine >= 0 {
		errs <- rd.one(ctx, wants[mine])
	}
	// Blocks come last: what loads one may wait for places that a want above asks for.
	for _, w := range wants {
		if w.block != nil {
			errs <- rd.one(ctx, w)
		}
	}
	var err error
	for range wants {
		if e := <-errs; err == nil {
			err = e
		}
	}
	return err
}

// await waits until the block of a want is loaded.
func (rd *Read) await(ctx context.Context, w want) error {
	b := w.block
	select {
	case <-b.ready:
	default:
		caller.Waits(ctx)
		if b.within(w.off) == 0 { // the whole block is late, however small the reads are
			rd.stream.waited.Add(b.size)
		}
		rd.r.cache.awaits(rd.stream, int64(len(w.dst)), 1)
		defer rd.r.cache.awaits(rd.stream, int64(len(w.dst)), -1)
		for loaded := false; !loaded; {
			rd.r.disks.hurry(b)
			select {
			case <-b.ready:
				loaded = true
			case <-time.After(runPatience):
			case <-ctx.Done():
				return caller.Error(ctx)
			}
		}
	}
	if b.err == nil {
		rd.r.met.cacheHits.Inc()
		rd.r.cache.consume(b, int64(len(w.dst)), rd.size)
	}
	return b.err
}

// one fetches one want. If its block cannot be loaded it is read by itself: what has failed may lie beside it.
func (rd *Read) one(ctx context.Context, w want) error {
	r, f := rd.r, rd.f
	if b := w.block; b != nil {
		err := rd.await(ctx, w)
		if err == nil {
			b.piece.copyTo(w.dst, b.within(w.off))
		}
		if r.cache.put(b); err == nil || ctx.Err() != nil || r.ctx.Err() != nil {
			return err
		}
	}
	via := route{stream: w.stream}
	if w.where != nil {
		var ok bool
		if via.first, ok = r.readShort(ctx, w.where, w.load, w.dst, w.off); ok {
			return nil
		}
	}
	piece, err := r.fetch(ctx, f, via, w.index, w.off, uint32(len(w.dst)))
	if err != nil {
		return err
	}
	piece.copyTo(w.dst, 0)
	piece.free()
	return nil
}
