package reader

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/cpu"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/lru"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// Remote is a read that one request to a chunkserver brings, and for which no goroutine waits: the connection's read goroutine
// ends it. To park a goroutine and wake it costs more than all else that the mount does for 4 KiB.
type Remote struct {
	// After, if it is set before Start, is flushed after done(true), once for all answers that have arrived together.
	After caller.Flusher

	attempt
	where wire.ChunkLoc
	dst   []byte
	done  func(there bool) // nil: Start was not called
	late  bool             // it was given up for its time
	shard *remoteShard

	// Guarded by shard.mu.
	lru.Links[Remote]
	began, due int64 // monotonic; due is 0 when it is not in the list
}

// Remote returns the request that brings all of rd, or nil where more has to be done. It need not be started.
func (rd *Read) Remote() *Remote {
	if len(rd.wants) != 1 || len(rd.runs) > 0 || rd.wants[0].block != nil || rd.wants[0].where != nil {
		return nil
	}
	w := &rd.wants[0]
	loc, ok := rd.locate(w.index)
	off, m, coded := w.off, uint32(len(w.dst)), ok && loc.Stripe != nil
	if coded {
		loc, off, ok = rd.r.directPart(&loc, off, m)
	}
	if !ok || len(loc.Replicas) == 0 || off+m > loc.Valid {
		return nil
	}
	q := &Remote{where: loc, dst: w.dst}
	order := rd.r.rankFor(&q.where, nil, off)
	if coded {
		order = order[:1] // a plan takes over if that fails
	}
	q.attempt = attempt{
		r: rd.r, loc: &q.where, off: off, m: m, order: order, answers: make(chan answer, len(order)), remote: q, part: coded,
	}
	rd.remote = q
	return q
}

// locate is File.Placed for the only want of rd.
func (rd *Read) locate(index uint32) (wire.ChunkLoc, bool) {
	if rd.placed != nil {
		return *rd.placed, true
	}
	rd.f.Lock()
	defer rd.f.Unlock()
	return rd.f.Placed(index)
}

// Start queues the request, and returns the connection that is to be flushed, or nil. done is called once, perhaps before Start
// returns, and must not block. With true the bytes are there and the Read is done. With false the chunkserver has failed or takes
// too long, and Do goes on from there.
func (q *Remote) Start(done func(there bool)) caller.Flusher {
	q.done, q.asked, q.waiting = done, 1, 1
	q.r.remotes.add(q, q.r.now(), hedgeAfter(q.order[0]))
	if conn := q.ask(q.order[0]); conn != nil {
		return conn
	}
	return nil
}

// answered takes an answer on the connection's read goroutine.
func (q *Remote) answered(a answer) {
	first := q.shard.remove(q)
	if !first || a.err != nil {
		q.answers <- a
		if first {
			q.done(false)
		}
		return
	}
	if q.After != nil {
		a.reply.FlushLater(q.After)
	}
	q.take(a.reply)
	q.r.met.bytes.Add(len(q.dst))
	q.done(true)
}

func (q *Remote) take(reply *link.Reply) {
	copy(q.dst, reply.Data)
	reply.Free()
}

// resume waits for a request that was started, and asks the other replicas; false: none has the bytes now.
func (q *Remote) resume(ctx context.Context) bool {
	caller.Waits(ctx)
	patience := hedgeAfter(q.order[0])
	if v := q.order[0]; v.Throttled() && !v.Suspect() { // a second request would only be paid for, too
		q.late = false
	}
	if q.late {
		q.waited, patience = time.Duration(q.r.now()-q.began), 0
	}
	if q.late && q.part && len(q.answers) == 0 {
		q.leaveLate()
		return false
	}
	reply, err := q.wait(ctx, patience)
	if err == nil {
		q.take(reply)
	}
	return err == nil
}

// lookEvery is how often remotes looks for requests that take too long.
const lookEvery = hedgeMin / 3

// remotes are the Remotes that were started and have no answer. They share a timer: to set one wakes a thread.
type remotes struct {
	looking atomic.Bool // the timer is set
	shards  [remoteShards]remoteShard
}

const remoteShards = 32

// remoteShard has some of them under a lock of its own, so that reads on different processors seldom share one.
type remoteShard struct {
	mu   sync.Mutex
	list lru.List[Remote]
	_    cpu.CacheLinePad
}

func (s *remotes) init() {
	for i := range s.shards {
		s.shards[i].list.Of = func(q *Remote) *lru.Links[Remote] { return &q.Links }
	}
}

func (s *remotes) add(q *Remote, now int64, patience time.Duration) {
	q.shard = &s.shards[rand.N(remoteShards)]
	q.shard.mu.Lock()
	q.began, q.due = now, now+int64(patience)
	q.shard.list.Front(q)
	q.shard.mu.Unlock()
	s.watch(q.r)
}

// watch sets the timer, unless it is set.
func (s *remotes) watch(r *Reader) {
	if !s.looking.Load() && !s.looking.Swap(true) {
		time.AfterFunc(lookEvery, r.giveUpRemotes)
	}
}

// remove takes a request out; false: it is out already.
func (s *remoteShard) remove(q *Remote) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if q.due == 0 {
		return false
	}
	s.list.Unlink(q)
	q.due = 0
	return true
}

// takeLate takes out the requests that are due, and reports whether others are left.
func (s *remoteShard) takeLate(now int64) (late []*Remote, others bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var next *Remote
	for q := s.list.Oldest; q != nil; q = next {
		if next = q.Newer; q.due <= now {
			s.list.Unlink(q)
			q.due, q.late = 0, true
			late = append(late, q)
		}
	}
	return late, s.list.Oldest != nil
}

// giveUpRemotes hands the requests that take too long back to their owners.
func (r *Reader) giveUpRemotes() {
	s, now := &r.remotes, r.now()
	s.looking.Store(false)
	for i := range s.shards {
		late, others := s.shards[i].takeLate(now)
		if others {
			s.watch(r)
		}
		for _, q := range late {
			q.done(false)
		}
	}
}
