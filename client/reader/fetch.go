package reader

import (
	"context"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/servers"
	"github.com/varvefs/varve/internal/health"
	"github.com/varvefs/varve/internal/layout"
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
)

// tellAfter is how long a read may be tried in silence; the pause doubles with each line in the log.
const tellAfter = 5 * time.Second

// fetch reads m bytes at off of a chunk, from whichever replica serves them. It
// goes on while there is hope. s is the stream that they are part of, or nil.
func (r *Reader) fetch(ctx context.Context, f File, s *Stream, index, off, m uint32) (piece, error) {
	began, tellAt := r.now(), int64(tellAfter)
	for next := (retry{}); ; {
		if next.wait > 0 && !r.sleep(ctx, next.wait) {
			if r.ctx.Err() != nil {
				return piece{}, caller.Closed()
			}
			return piece{}, caller.Error(ctx)
		}
		loc, ok, err := f.Locate(ctx, index)
		if err != nil {
			return piece{}, err
		}
		if !ok || off >= loc.Valid {
			return piece{}, nil
		}
		k := min(m, loc.Valid-off)
		reply, err := r.readAny(ctx, loc, s, off, k)
		if err == nil {
			return piece{data: reply.Data, reply: reply}, nil
		}
		if ctx.Err() != nil {
			return piece{}, caller.Error(ctx)
		}
		if r.lockedOut(&loc, err) {
			return piece{}, err
		}
		next.after(err)
		f.Misplaced(loc)
		if r.now()-began > tellAt {
			tellAt *= 2
			r.cfg.Log.Warn("a read waits for chunkservers", "inode", uint64(f.Ino()), "chunk", loc.Chunk.String(), "err", err)
		}
		late := r.now()-began > r.patience()
		switch {
		case status.CodeOf(err) == status.Corrupt:
			late = r.now()-began > int64(backoffMax) // all copies are: waiting does not help
		case loc.Gone, r.cfg.Servers.Never(loc.Replicas):
			late = late || r.now()-began > layout.GoneFor
		}
		if late || r.ctx.Err() != nil {
			r.cfg.Log.Error("cannot read", "inode", uint64(f.Ino()), "chunk", loc.Chunk.String(), "offset", off, "err", err)
			return piece{}, status.Errorf(status.IO, "inode %d chunk %v: %v", f.Ino(), loc.Chunk, err)
		}
	}
}

// retry paces the attempts at a read.
type retry struct {
	wait    time.Duration // before the next one
	renewed bool          // a token
}

// after notes a failure. The first refusal of a token is no reason to wait: the master voids tokens in daily life.
func (t *retry) after(err error) {
	if status.CodeOf(err) == status.BadToken && !t.renewed {
		t.renewed = true
		return
	}
	t.wait = min(max(2*t.wait, backoffMin), backoffMax)
}

// lockedOut says whether a chunkserver has refused the key of a location's token for good, and tells the owner.
func (r *Reader) lockedOut(loc *wire.ChunkLoc, err error) bool {
	locked := status.CodeOf(err) == status.LockedOut
	if locked && r.cfg.Refused != nil {
		r.cfg.Refused(loc.Token, err)
	}
	return locked
}

// answer is what came of one read request.
type answer struct {
	from  *servers.Server
	reply *link.Reply
	err   error
}

// readAny reads from the replica that rank puts first, and from the next when
// that fails or takes too long. The error is that of the first.
func (r *Reader) readAny(ctx context.Context, loc wire.ChunkLoc, s *Stream, off, m uint32) (*link.Reply, error) {
	if len(loc.Replicas) == 0 {
		return nil, status.Errorf(status.NoChunk, "no copy of chunk %v is known", loc.Chunk)
	}
	var order []*servers.Server
	if s == nil {
		order = r.rank(&loc, off/blockSize)
	} else {
		order = r.rankRun(&loc, off)
	}
	caller.Waits(ctx)
	return r.attempt(&loc, s, order, off, m).wait(ctx, hedgeAfter(order[0]))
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

	waited         time.Duration // before wait
	asked, waiting int
	overtaken      bool // the bytes have come from a replica that was asked because another one took too long
}

// attempt asks the first replica of order. wait must follow.
func (r *Reader) attempt(loc *wire.ChunkLoc, s *Stream, order []*servers.Server, off, m uint32) *attempt {
	t := &attempt{r: r, loc: loc, stream: s, off: off, m: m, order: order, answers: make(chan answer, len(order))}
	t.askNext()
	return t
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
func (t *attempt) queueTime(waited time.Duration) time.Duration {
	if t.stream == nil || !t.stream.hdd.Load() || t.asked > 1 {
		return 0
	}
	v := t.order[0]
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
	var first error
	for t.waiting > 0 {
		select {
		case a := <-t.answers:
			t.waiting--
			if a.err == nil {
				t.overtaken = t.waiting > 0 && a.from != t.order[0]
				return a.reply, nil
			}
			if first == nil || status.CodeOf(first) == status.Corrupt {
				first = a.err
			}
			t.askNext()
		case <-hedge.C:
			if more := t.queueTime(waited); more > 0 && patience > 0 {
				waited += more
				hedge.Reset(more)
				continue
			}
			if t.askNext() {
				r.met.hedges.Inc()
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
	return nil, first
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
	return min(max(hedgeFactor*v.Latency(), hedgeMin), hedgeMax)
}

// ask queues one read, and returns the connection that is to be flushed; nil: one is being made.
func (t *attempt) ask(v *servers.Server) *link.Conn {
	r, m := t.r, int64(t.m)
	r.met.requests.Inc()
	lane := v.Begin(m)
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
			v.End(lane, m)
			t.deliver(answer{err: err})
			return
		}
		t.queue(v, lane, conn)
		conn.Flush()
	})
	if !ok {
		v.End(lane, m)
		t.deliver(answer{err: caller.Closed()})
	}
	return nil
}

// queue is ask with a connection.
func (t *attempt) queue(v *servers.Server, lane servers.Lane, conn *link.Conn) {
	loc, sent := t.loc, t.r.now()
	conn.Queue(&wire.Read{Chunk: loc.Chunk, Min: loc.Min, Version: loc.Version, Off: t.off, Len: t.m, Token: loc.Token}, nil, func(got *link.Reply) {
		v.End(lane, int64(t.m))
		if err := t.check(got); err != nil {
			got.Free()
			if conn.Err() != nil {
				v.Doubt()
			}
			t.deliver(answer{from: v, err: err})
			return
		}
		v.Took(time.Duration(t.r.now() - sent))
		t.deliver(answer{from: v, reply: got})
	})
}

// check verifies a reply. It runs on the connection's read goroutine, where the bytes are still in the processor's cache.
func (t *attempt) check(got *link.Reply) error {
	var reply wire.ReadReply
	if err := got.Decode(&reply); err != nil {
		return err
	}
	if len(got.Data) != int(t.m) || chunk.Verify(reply.Sums, t.off, got.Data) >= 0 {
		t.r.met.corrupt.Inc()
		return status.Errorf(status.Corrupt, "chunk %v: what came does not match its checksums", t.loc.Chunk)
	}
	return nil
}

func (t *attempt) deliver(a answer) {
	if t.remote != nil {
		t.remote.answered(a)
	} else {
		t.answers <- a
	}
}
