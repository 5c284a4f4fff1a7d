package reader

import (
	"context"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/servers"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/data/readplan"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/internal/mount/layout"
	"github.com/varvefs/varve/internal/net/health"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A read that takes longer than hedgeFactor times the usual is asked of another
// replica, too.
const (
	hedgeFactor = 8
	hedgeMin    = 30 * time.Millisecond
	hedgeMax    = 300 * time.Millisecond

	// Under a limit a second request would wait as long, and count, too. So the watchdog hears of a read after
	// throttledLate, and another replica is asked only if the server is then known to be sick, or after throttledMost.
	throttledLate = 3 * time.Second
	throttledMost = 30 * time.Second
)

// tellAfter is how long a read may be tried in silence; the pause doubles with each line in the log.
const tellAfter = 5 * time.Second

// route is what decides the order in which replicas are asked, and for how long.
type route struct {
	stream *Stream         // not nil: the bytes are part of it
	first  *servers.Server // not nil: comes before the others
	// cached: the bytes are for a block of the cache. They are not waited for, since programs may want only those of
	// them that can be had: see Read.one.
	cached bool
}

// fetch reads m bytes at off of a chunk, from whichever replica serves them. It
// goes on while there is hope.
func (r *Reader) fetch(ctx context.Context, f File, via route, index, off, m uint32) (piece, error) {
	began, tellAt := r.now(), int64(tellAfter)
	var failed wire.ChunkLoc // at which the last attempt was made
	for next := (retry{}); ; {
		if next.wait > 0 && !r.sleep(ctx, next.wait) {
			if r.ctx.Err() != nil {
				return piece{}, caller.Closed()
			}
			return piece{}, caller.Error(ctx)
		}
		loc, ok, err := f.Locate(ctx, index)
		if failed.Stripe != nil && status.CodeOf(err) == status.Timeout { // the master waits for the parts, too
			return piece{}, r.giveUp(f, &failed, off, err)
		}
		if err != nil {
			return piece{}, err
		}
		if !ok || off >= loc.Valid {
			return piece{}, nil
		}
		p, token, err := r.readAt(ctx, f, loc, via, off, min(m, loc.Valid-off))
		if err == nil && outdated(ctx, f, index, &loc) {
			p.free()
			continue
		}
		if err == nil {
			return p, nil
		}
		if ctx.Err() != nil {
			return piece{}, caller.Error(ctx)
		}
		if r.lockedOut(token, err) {
			return piece{}, err
		}
		next.after(err)
		if r.misplaced(f, loc, token, err); via.cached && next.wait > 0 {
			return piece{}, err
		}
		if r.now()-began > tellAt {
			tellAt *= 2
			r.cfg.Log.Warn("a read waits for chunkservers", "inode", uint64(f.Ino()), "chunk", loc.Chunk.String(), "err", err)
		}
		late := r.now()-began > r.patience()
		switch corrupt := status.CodeOf(err) == status.Corrupt; {
		case corrupt && loc.Gone && failed.Chunk == 0: // the location may be from before a rebuild
		case corrupt && !readplan.Lost(&loc), loc.Stripe != nil && widthOf(&loc) == 0:
			late = next.wait > 2*backoffMin // all copies are: waiting does not help
		case readplan.Lost(&loc) && loc.Stripe != nil && off%stripe.Unit+m > stripe.Unit:
			late = failed.Chunk != 0 // the kernel may have read ahead into a lost part, and then asks for less
		case readplan.Lost(&loc):
			late = late || r.hopeless(&loc, failed.Chunk != 0, began)
		}
		if failed = loc; late || r.ctx.Err() != nil {
			return piece{}, r.giveUp(f, &loc, off, err)
		}
	}
}

// hopeless reports whether a read that began at some time gives up a chunk without copies. The master's word that it is
// lost counts only in a location that was asked for again: the first may have lain in the cache for long.
func (r *Reader) hopeless(loc *wire.ChunkLoc, again bool, began int64) bool {
	return again && loc.Lost || r.now()-began > layout.GoneFor
}

// misplaced tells the owner of a file that a location, or its token, did not serve.
func (r *Reader) misplaced(f File, loc wire.ChunkLoc, token []byte, err error) {
	f.Misplaced(loc)
	if status.CodeOf(err) == status.BadToken && r.cfg.Void != nil {
		r.cfg.Void(f, loc.Index, token)
	}
}

// giveUp logs why a read ends without its bytes, and returns the error for the program.
func (r *Reader) giveUp(f File, loc *wire.ChunkLoc, off uint32, why error) error {
	r.cfg.Log.Error("cannot read", "inode", uint64(f.Ino()), "chunk", loc.Chunk.String(), "offset", off, "err", why)
	return status.Errorf(status.IO, "inode %d chunk %v: %v", f.Ino(), loc.Chunk, why)
}

// readAt tries once to read m bytes at off of a chunk. With an error comes the token that was used.
func (r *Reader) readAt(
	ctx context.Context, f File, loc wire.ChunkLoc, via route, off, m uint32,
) (p piece, token []byte, err error) {
	if loc.Stripe != nil {
		return r.readCoded(ctx, f, loc, via.stream, off, m)
	}
	reply, err := r.readAny(ctx, loc, via, off, m)
	if err == nil {
		return piece{data: reply.Data, reply: reply}, nil, nil
	}
	if at, ok := readplan.SplitCopies(&loc, off, m, err); ok {
		return r.readHalves(ctx, f, loc, via, off, at, off+m)
	}
	return piece{}, loc.Token, err
}

// readHalves is readAt for the bytes off..end in two reads, the second from at on. So the search for bad blocks goes on
// until each piece is whole somewhere.
func (r *Reader) readHalves(
	ctx context.Context, f File, loc wire.ChunkLoc, via route, off, at, end uint32,
) (p piece, token []byte, err error) {
	mem := engine.Alloc(int(end - off))
	p = piece{data: mem[:end-off], mem: mem}
	for _, g := range [...]wire.Range{{Off: off, Len: at - off}, {Off: at, Len: end - at}} {
		half, token, err := r.readAt(ctx, f, loc, via, g.Off, g.Len)
		if err != nil {
			p.free()
			return piece{}, token, err
		}
		half.copyTo(p.data[g.Off-off:][:g.Len], 0)
		half.free()
	}
	return p, nil, nil
}

// retry paces the attempts at a read.
type retry struct {
	wait    time.Duration // before the next one
	renewed bool          // a token
	moved   bool          // the chunk was not where it had been
}

// after notes a failure. The first refusal of a token is no reason to wait: the master voids tokens in daily life.
// Nor is the first miss of a chunk: one that was converted has new numbers.
func (t *retry) after(err error) {
	if status.CodeOf(err) == status.BadToken && !t.renewed {
		t.renewed = true
		return
	}
	if status.CodeOf(err) == status.NoChunk && !t.moved {
		t.moved = true
		return
	}
	t.wait = min(max(2*t.wait, backoffMin), backoffMax)
}

// lockedOut says whether a chunkserver has refused the key of a token for good, and tells the owner.
func (r *Reader) lockedOut(token []byte, err error) bool {
	locked := status.CodeOf(err) == status.LockedOut
	if locked && r.cfg.Refused != nil {
		r.cfg.Refused(token, err)
	}
	return locked
}

// answer is what came of one read request.
type answer struct {
	from   *servers.Server
	reply  *link.Reply
	filled []wire.Range // of a sparse read
	err    error
}

// readAny reads from the replica that its route puts first, and from the next when
// that fails or takes too long. For the error see readplan.Worse.
func (r *Reader) readAny(ctx context.Context, loc wire.ChunkLoc, via route, off, m uint32) (*link.Reply, error) {
	if len(loc.Replicas) == 0 {
		return nil, status.Errorf(status.NoChunk, "no copy of chunk %v is known", loc.Chunk)
	}
	order := r.rankFor(&loc, via.stream, off)
	if via.first != nil {
		prefer(order, via.first)
	}
	caller.Waits(ctx)
	return r.attempt(&loc, via.stream, order, off, m).wait(ctx, hedgeAfter(order[0]))
}

// attempt is a read that is asked of one replica after the other.
type attempt struct {
	r       *Reader
	loc     *wire.ChunkLoc
	off, m  uint32
	order   []*servers.Server
	answers chan answer
	stream  *Stream // not nil: it is part of this one
	remote  *Remote // not nil: it takes the answers

	ahead     bool         // its stream reads ahead, so other reads pass it
	sparse    bool         // it is for an overlay
	part      bool         // it is for a part of a stripe
	exhausted func()       // not nil: is called when patience has run out with the last replica
	filled    []wire.Range // of the reply that wait has returned

	waited         time.Duration // before wait
	asked, waiting int
	overtaken      bool // the bytes have come from a replica that was asked because another one took too long
}

// attempt asks the first replica of order. wait must follow.
func (r *Reader) attempt(loc *wire.ChunkLoc, s *Stream, order []*servers.Server, off, m uint32) *attempt {
	t := r.newAttempt(loc, s, order, off, m)
	t.askNext()
	return t
}

// newAttempt is attempt that leaves the first askNext to its caller.
func (r *Reader) newAttempt(loc *wire.ChunkLoc, s *Stream, order []*servers.Server, off, m uint32) *attempt {
	return &attempt{
		r: r, loc: loc, stream: s, ahead: s != nil && s.ahead.Load(), off: off, m: m, order: order,
		answers: make(chan answer, len(order)),
	}
}

// askNext asks another replica; false: there is none.
func (t *attempt) askNext() bool {
	if t.asked == len(t.order) {
		return false
	}
	if conn := t.ask(t.order[t.asked]); conn != nil {
		conn.Flush()
	}
	t.asked++
	t.waiting++
	return true
}

// queueTime is how much longer the request may wait for a hard disk, behind other runs: while the server answers other reads it is
// taken for busy. To ask a second disk for a stream's bytes because the first is busy makes both busier.
// A stream's request for a Coded chunk waits so on any disk, since all of a run's are timed from its beginning.
func (t *attempt) queueTime(waited time.Duration) time.Duration {
	if v := t.order[t.asked-1]; v.Throttled() && !v.Suspect() {
		if w := t.r.cfg.Watchdog; w != nil {
			w.Waits(health.Wait{Chunk: t.loc.Chunk, Replicas: t.loc.Replicas, For: waited})
		}
		return min(throttledLate, time.Duration(t.asked)*throttledMost-waited)
	}
	if t.stream == nil || t.asked > 1 {
		return 0
	}
	v := t.order[0]
	if !t.stream.hdd.Load() {
		if !t.part && !t.sparse {
			return 0
		}
		return min(hedgeAfter(v)-min(waited, v.Silence()), runPatience-waited)
	}
	quiet := runPatience + time.Duration(v.Load()/blockSize)*blockTime
	return min(quiet-min(waited, v.Silence()), busyPatience-waited)
}

// wait returns the first answer that is right. It asks the next replica when one fails, or after patience.
func (t *attempt) wait(ctx context.Context, patience time.Duration) (*link.Reply, error) {
	r, loc, waited := t.r, t.loc, t.waited+patience
	defer func() {
		if t.waiting > 0 {
			r.dropAnswers(t.answers, t.waiting)
		}
	}()
	hedge := time.NewTimer(patience)
	defer hedge.Stop()
	var failure error
	for t.waiting > 0 {
		select {
		case a := <-t.answers:
			t.waiting--
			if a.err == nil {
				t.overtaken = t.waiting > 0 && a.from != t.order[0]
				t.filled = a.filled
				return a.reply, nil
			}
			failure = readplan.Worse(failure, a.err)
			t.askNext()
		case <-hedge.C:
			if more := t.queueTime(waited); more > 0 && patience > 0 {
				waited += more
				hedge.Reset(more)
				continue
			}
			if t.askNext() {
				r.met.hedges.Inc()
			} else if t.exhausted != nil {
				t.exhausted()
			}
			if r.cfg.Watchdog != nil {
				r.cfg.Watchdog.Waits(health.Wait{Chunk: loc.Chunk, Replicas: loc.Replicas, For: waited})
			}
			waited += hedgeMax
			hedge.Reset(hedgeMax)
		case <-ctx.Done():
			return nil, caller.Error(ctx)
		}
	}
	return nil, failure
}

// dropAnswers frees what comes of n requests whose answers are not wanted any more.
func (r *Reader) dropAnswers(answers <-chan answer, n int) {
	r.cfg.Go(func() {
		for range n {
			if a := <-answers; a.reply != nil {
				a.reply.Free()
			}
		}
	})
}

// hedgeAfter is how long to wait for a read before another replica is asked.
func hedgeAfter(v *servers.Server) time.Duration {
	if v.Throttled() {
		return throttledLate
	}
	return min(max(hedgeFactor*v.Latency(), hedgeMin), hedgeMax)
}

// ask queues one read, and returns the connection that is to be flushed; nil: one is being made.
func (t *attempt) ask(v *servers.Server) *link.Conn {
	r := t.r
	r.met.requests.Inc()
	lane := t.begin(v)
	if conn := v.Alive(lane); conn != nil {
		t.queue(v, lane, conn)
		return conn
	}
	ok := r.cfg.Go(func() {
		conn, err := v.Dial(r.ctx, lane)
		if err != nil && lane != servers.Read { // it may have no more of them to spare
			conn, err = v.Dial(r.ctx, servers.Read)
		}
		if err != nil {
			t.end(v, lane)
			t.deliver(answer{err: err})
			return
		}
		t.queue(v, lane, conn)
		conn.Flush()
	})
	if !ok {
		t.end(v, lane)
		t.deliver(answer{err: caller.Closed()})
	}
	return nil
}

// begin chooses the lane of a request, which end must follow.
func (t *attempt) begin(v *servers.Server) servers.Lane {
	if t.ahead {
		return v.BeginAhead(int64(t.m))
	}
	return v.Begin(int64(t.m))
}

func (t *attempt) end(v *servers.Server, lane servers.Lane) {
	if t.ahead {
		v.EndAhead(lane, int64(t.m))
	} else {
		v.End(lane, int64(t.m))
	}
}

// queue is ask with a connection.
func (t *attempt) queue(v *servers.Server, lane servers.Lane, conn *link.Conn) {
	loc, sent := t.loc, t.r.now()
	m := &wire.Read{
		Chunk: loc.Chunk, Min: loc.Min, Version: loc.Version, Off: t.off, Len: t.m, Token: loc.Token, Sparse: t.sparse,
	}
	if session := t.r.cfg.Session; session != nil {
		m.Session = session()
	}
	conn.Queue(m, nil, func(got *link.Reply) {
		t.end(v, lane)
		filled, err := t.check(v, m, got)
		if err != nil {
			got.Free()
			if conn.Err() != nil {
				v.Doubt()
			}
			t.deliver(answer{from: v, err: err})
			return
		}
		v.Took(time.Duration(t.r.now() - sent))
		t.deliver(answer{from: v, reply: got, filled: filled})
	})
}

// check verifies a reply. It runs on the connection's read goroutine, where the bytes are still in the processor's cache.
func (t *attempt) check(v *servers.Server, m *wire.Read, got *link.Reply) (filled []wire.Range, err error) {
	var reply wire.ReadReply
	if err := got.Decode(&reply); err != nil {
		return nil, err
	}
	if err := readplan.Verify(m, &reply, got.Data); err != nil {
		t.r.met.corrupt.Inc()
		return nil, err
	}
	v.Rotational.Store(reply.Rotational)
	return reply.Filled, nil
}

func (t *attempt) deliver(a answer) {
	if t.remote != nil {
		t.remote.answered(a)
	} else {
		t.answers <- a
	}
}
