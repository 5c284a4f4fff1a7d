package chunkd

import (
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/changes"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// compareFor is after how long a ReadChanges is answered with what has been found.
const compareFor = 10 * time.Second

// readChanges answers ReadChanges.
func (s *Server) readChanges(r *link.Request) {
	q := &changes.Request{Self: s.ID()}
	err := r.Decode(&q.ReadChanges)
	r.Free()
	if err == nil {
		q.NewLoc, err = s.tokens.openLoc(r.Conn(), q.New, q.Self)
	}
	if err == nil && len(q.Old) > 0 {
		q.OldLoc, err = s.tokens.openLoc(r.Conn(), q.Old, q.Self)
	}
	if err == nil {
		err = q.Check()
	}
	if err != nil {
		s.refuse(r, err)
		return
	}
	who := flowOf(r.Conn(), 0)
	queue := func() { s.changes.runFor(who, false, func() { s.findChanges(r, q) }) }
	if a := s.throttle.of(r.Conn(), false); a == nil || !s.holdRead(a, r.Conn(), who, 0, queue) {
		queue()
	}
}

// findChanges takes all its memory first, like Recode.
func (s *Server) findChanges(r *link.Request, q *changes.Request) {
	defer s.leave()
	work, reply := q.Memory(), int64(q.Cost)
	err := r.Conn().Err()
	if err == nil {
		err = s.sending.acquire(s.ctx, work+reply)
	}
	if err != nil {
		r.Fail(err)
		return
	}
	defer s.sending.release(work)
	c := &comparer{begin: time.Now(), recoder: recoder{
		h: &orderHost{fence: s.fence, s: s, ctx: s.ctx}, epoch: s.fence.Epoch(),
		fetcher: fetcher{s: s, logged: true}, // the sender is told
	}}
	m, data := changes.Find(c, q)
	s.throttle.of(r.Conn(), false).owe(flowOf(r.Conn(), 0), len(data))
	r.Reply(m, data, func() {
		c.Free(data)
		s.sending.release(reply)
	})
}

// comparer is the changes.Cluster of one request.
type comparer struct {
	recoder
	begin time.Time
}

func (c *comparer) Late() bool { return time.Since(c.begin) > compareFor || c.h.s.closing.Load() }

func (c *comparer) Read(from wire.Replica, m *wire.Read, p []byte) (int, []uint32, error) {
	n, sums, err := c.recoder.Read(from, m, p)
	if s := c.h.s; err == nil && from.Server == s.ID() {
		s.met.reads.Add(1)
		s.met.readBytes.Add(n)
	}
	return n, sums, err
}

func (c *comparer) Common(at wire.Replica, m *wire.Common) []wire.CommonRun {
	if direct, _ := c.direct(at, m.Of.Chunk); !direct {
		return c.fetcher.commonAt(c.h.ctx, at, m)
	}
	d, _, err := c.h.s.shelf.findAt(m.Of.Chunk, 0, ^chunk.Version(0))
	if err != nil {
		return nil
	}
	return d.common(m).Runs
}
