package reader

import (
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/internal/readahead"
	"github.com/varvefs/varve/client/servers"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/wire"
)

const (
	runShort, runLong, pageSize = readahead.RunShort, readahead.RunLong, readahead.Page

	// sliceKey marks the index of a block that is a slice: just one record of a stride. The other bits number its first page.
	sliceKey   = 1 << 63
	slicePages = 3 // in which a slice begins that has a record: its first one, and those before

	// runPatience is how long a hard disk may take for the next block of a run until another replica is asked...
	runPatience = time.Second
	// ...and blockTime is added for each block that the mount has asked of its server.
	blockTime = 20 * time.Millisecond
	// busyPatience is the most, also where the server answers other reads meanwhile: one of its disks may hang.
	busyPatience = 6 * time.Second
)

// run is blocks that follow each other in a chunk, and are asked of one replica, together and in order. It has a use of each,
// and from Read.start on a pin of the file.
type run struct {
	f      File
	stream *Stream
	blocks []*block
	survey *survey    // not nil: the scheduler chooses a disk, and the moment
	disk   *diskQueue // what it has chosen; nil: none
	final  bool       // it is in the last 64 MiB of a file with several chunks
	latest int64      // monotonic time when it starts in any case; 0: no program waits for it. Guarded by scheduler.mu

	spread bool         // the scheduler has given it to all disks of the survey, those of a stripe
	done   atomic.Int32 // blocks of such a run that are loaded
}

func (u *run) wanted() bool { return u.latest != 0 }

// start is where the run begins: the index of the chunk, and the offset in it.
func (u *run) start() (index, off uint32) { return u.blocks[0].start() }

// start is where a block of data begins: the index of the chunk, and the offset in it.
func (b *block) start() (index, off uint32) {
	at := b.index * blockSize
	if b.isSlice() {
		at = b.index &^ sliceKey * pageSize
	}
	return uint32(at / chunk.Size), uint32(at % chunk.Size)
}

// add notes a block that was made for rd, or ahead of it. Runs end at multiples of length.
func (rd *Read) add(b *block, length int64) *run {
	if k := len(rd.runs) - 1; k >= 0 && b.index%uint64(length/blockSize) != 0 {
		if u := rd.runs[k]; u.blocks[len(u.blocks)-1].index+1 == b.index {
			u.blocks = append(u.blocks, b)
			return u
		}
	}
	u := &run{f: rd.f, stream: rd.stream, blocks: []*block{b}}
	rd.runs = append(rd.runs, u)
	return u
}

// readAhead makes the blocks of from..to that are not there, in runs of length. f and the stream are locked.
func (rd *Read) readAhead(from, to, length int64) {
	r, s, hdd := rd.r, rd.stream, rd.stream.hdd.Load()
	s.r, s.f = r, rd.f
	for o := from / blockSize * blockSize; o < to; o += blockSize {
		index := uint32(o / chunk.Size)
		b, made := r.block(rd.f, index, uint32(o%chunk.Size), true, s)
		if !made {
			continue
		}
		r.met.ahead.Inc()
		if (s.survey == nil || s.survey.index != index) && (hdd || int64(rd.f.Size())-o > runShort) {
			s.survey = &survey{index: index}
			rd.surveys = append(rd.surveys, s.survey)
		}
		// What is shorter stays on the disk at which the stream is.
		if u := rd.add(b, length); hdd && len(u.blocks) == runShort/blockSize {
			u.survey, u.final = s.survey, index > 0 && int64(rd.f.Size())-o < chunk.Size
		}
	}
}

// readScattered retires the blocks of done, and makes those at some offsets that are not there. f is locked.
func (rd *Read) readScattered(offsets []int64, done readahead.Range) {
	if done.From < done.To {
		rd.r.cache.retire(rd.f, done.From/blockSize, done.To/blockSize)
	}
	for _, at := range offsets {
		if b, made := rd.r.block(rd.f, uint32(at/chunk.Size), uint32(at%chunk.Size), true, nil); made {
			rd.r.met.ahead.Inc()
			rd.add(b, runShort)
		} else if b != nil {
			rd.r.cache.put(b)
		}
	}
}

// readRecords makes slices for records, but where there is unwritten data or no room. f is locked.
func (rd *Read) readRecords(list []readahead.Range) {
	u := &run{f: rd.f, stream: rd.stream}
	for _, k := range list {
		for from, end := k.From, min(k.To, rd.size); from < end; {
			to, off := min(end, from-from%blockSize+blockSize), uint32(from%chunk.Size)
			if !rd.f.Unsettled(uint32(from/chunk.Size), off, off+uint32(to-from)) {
				if b := rd.r.cache.makeAhead(rd.f, sliceKey|uint64(from/pageSize), to-from, nil); b != nil {
					u.blocks = append(u.blocks, b)
				}
			}
			from = to
		}
	}
	if len(u.blocks) > 0 {
		rd.r.met.ahead.Add(len(u.blocks))
		rd.runs = append(rd.runs, u)
	}
}

// slice returns, for one use, the slice that has n bytes of a chunk at off, or nil. f is locked.
func (r *Reader) slice(f File, index, off, n uint32) *block {
	page := (uint64(index)*chunk.Size + uint64(off)) / pageSize
	for back := range min(slicePages, uint64(off%blockSize/pageSize)+1) {
		if b, _ := r.cache.get(f, sliceKey|(page-back), 0); b != nil {
			if int64(b.within(off)+n) <= b.size {
				return b
			}
			r.cache.put(b)
		}
	}
	return nil
}

func (b *block) isSlice() bool { return b.index&sliceKey != 0 }

// within is where a block of data has the byte at off of its chunk.
func (b *block) within(off uint32) uint32 {
	_, start := b.start()
	return off - start
}

// startRun loads a run in the background.
func (r *Reader) startRun(u *run) {
	if r.cfg.Go(func() { r.loadRun(u); u.f.Unpin() }) {
		return
	}
	for _, b := range u.blocks {
		r.loaded(u, b, piece{}, caller.Closed())
	}
	u.f.Unpin()
}

// dropRun ends a run that was not started; false: a reader waits for it.
func (r *Reader) dropRun(u *run) bool {
	if !r.cache.abandon(u.blocks) {
		return false
	}
	u.f.Unpin()
	return true
}

// loaded hands a block to its readers, and ends the run's use of it.
func (r *Reader) loaded(u *run, b *block, p piece, err error) {
	if b.piece, b.err = p, err; err != nil {
		r.cache.failed(b)
	}
	close(b.ready)
	r.cache.put(b)
	if u.disk != nil {
		r.disks.done(u.disk)
	}
	if u.spread {
		r.disks.doneSpread(u)
	}
}

// loadRun reads a run: from a disk of this host if one has it, else from a chunkserver.
func (r *Reader) loadRun(u *run) {
	if u.blocks[0].isSlice() {
		r.loadEach(u, u.blocks)
		return
	}
	index, off := u.start()
	var loc wire.ChunkLoc
	var ok bool
	var err error
	if r.cache.needed(u.blocks) { // a write or a revocation may have come while the run was queued
		loc, ok, err = u.f.Locate(r.ctx, index)
	}
	if err != nil || !ok {
		for _, b := range u.blocks {
			r.loaded(u, b, piece{}, err)
		}
		return
	}
	u.stream.width.Store(int64(widthOf(&loc)))
	if loc.Stripe != nil {
		r.loadCoded(u, loc)
		return
	}
	if len(loc.Replicas) == 0 || r.near(u, loc.Replicas) {
		r.loadEach(u, u.blocks)
		return
	}
	order := r.rankRun(&loc, u.stream, off)
	if u.disk != nil {
		prefer(order, r.cfg.Servers.Get(u.disk.at))
	}
	attempts := make([]*attempt, len(u.blocks))
	for i, b := range u.blocks {
		if _, off := b.start(); off < loc.Valid {
			attempts[i] = r.attempt(&loc, u.stream, order, off, min(uint32(b.size), loc.Valid-off))
		}
	}
	r.collect(u, attempts, hedgeAfter(order[0]))
}

// collect waits for the answers to the requests of a run. Patience counts from the answer before. When it has run out once, the
// remaining blocks do not wait for that replica.
func (r *Reader) collect(u *run, attempts []*attempt, patience time.Duration) {
	var failed []*block
	for i, b := range u.blocks {
		a := attempts[i]
		if a == nil {
			r.loaded(u, b, piece{}, nil)
			continue
		}
		reply, err := a.wait(r.ctx, patience)
		if err != nil {
			failed = append(failed, b)
			continue
		}
		if a.overtaken {
			patience = 0
			if u.disk != nil {
				u.disk.overtaken.Store(r.now())
			}
		}
		u.stream.transferred(reply.Transfer)
		r.loaded(u, b, piece{data: reply.Data, reply: reply}, nil)
	}
	r.loadEach(u, failed)
}

// prefer moves a server to the front, unless it is suspect.
func prefer(order []*servers.Server, v *servers.Server) {
	for i := range order {
		if order[i] == v && !v.Suspect() {
			order[0], order[i] = v, order[0]
		}
	}
}

// loadEach loads blocks of a run each by itself, all at once.
func (r *Reader) loadEach(u *run, blocks []*block) {
	for i, b := range blocks {
		u.f.Pin()
		load := func() {
			p, err := r.load(u, b)
			r.loaded(u, b, p, err)
			u.f.Unpin()
		}
		if i == len(blocks)-1 || !r.cfg.Go(load) {
			load()
		}
	}
}

// load reads one block: from a disk of this host if one has it, else from a chunkserver.
func (r *Reader) load(u *run, b *block) (piece, error) {
	index, off := b.start()
	m := uint32(b.size)
	u.f.Lock()
	where, load := r.window(u.f, index, off, u)
	u.f.Unlock()
	via := route{stream: u.stream, cached: true}
	if where != nil {
		mem := engine.Alloc(int(m))
		var ok bool
		if via.first, ok = r.readShort(r.ctx, where, load, mem[:m], off); ok {
			return piece{data: mem[:m], mem: mem}, nil
		}
		engine.Free(mem)
	}
	return r.fetch(r.ctx, u.f, via, index, off, m)
}
