package master

import (
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// handler says how one kind of request is decoded (on the connection's read
// goroutine) and served (on the loop, which sees it when the inbox is rung: by Pause).
type handler func(in *inbox, c *link.Conn, r *link.Request)

// serve makes a handler of a function of the loop.
func serve[M any, P interface {
	*M
	wire.Message
}](f func(*loop, *request, P)) handler {
	return func(in *inbox, c *link.Conn, r *link.Request) {
		q := &request{r: r, conn: c, start: time.Now()}
		m := new(M)
		err := r.Decode(P(m))
		r.Free()
		if err != nil {
			r.Fail(err)
			return
		}
		if !in.put(func(l *loop) {
			q.again = func() {
				if q.s != nil && q.s.state >= sessionClosing {
					l.refuse(q, status.Errorf(status.Stale, "session %d has ended", q.s.id))
					return
				}
				f(l, q, m)
			}
			l.enter(q, P(m))
		}) {
			r.Fail(status.Errorf(status.Closed, "the master stops"))
		}
	}
}

// dispatch finds the handler for a request.
func dispatch(handlers map[wire.Kind]handler, in *inbox, c *link.Conn, r *link.Request) {
	serve, ok := handlers[r.Kind]
	if !ok || r.Notice {
		r.Free()
		r.Fail(status.Errorf(status.Unsupported, "request of kind %#x", uint16(r.Kind)))
		return
	}
	serve(in, c, r)
}

// who answers wire.Who: at once when this master leads and serves, else when it
// does or when the time is over.
func (l *loop) who(q *request, m *wire.Who) {
	if l.helm.Ready() || m.WaitMillis == 0 || l.waits.Count(wait.For(wait.Leader)) >= maxAsking {
		l.reply(q, l.whoReply())
		return
	}
	limit := time.Duration(min(m.WaitMillis, 10_000)) * time.Millisecond
	l.waits.UntilDeadline(wait.For(wait.Leader), l.nanos()+int64(limit), func() { l.reply(q, l.whoReply()) })
}

// statFS answers wire.StatFS.
func (l *loop) statFS(q *request, _ *wire.StatFS) {
	l.reply(q, l.space(l.attr(inode.Root).Goal))
}

// space is that of the whole file system, for files with so many copies.
func (l *loop) space(copies uint8) *wire.StatFSReply {
	goal := max(uint64(copies), 1)
	reply := &wire.StatFSReply{Inodes: l.st.Totals().Inodes}
	for _, c := range l.chunks.servers {
		if c.conn != nil {
			space := c.space()
			reply.Total += space.Total
			reply.Free += space.Free
		}
	}
	reply.Total /= goal
	reply.Free /= goal
	return reply
}

// clock answers wire.Clock, and notes how far the asker's clock is ahead.
func (l *loop) clock(q *request, m *wire.Clock) {
	ahead := time.Unix(0, m.Time).Sub(q.start.Round(0))
	switch peer := q.conn.Value().(type) {
	case *chunkd:
		peer.ahead = ahead
	case *session:
		if peer != nil {
			peer.ahead = ahead
		}
	}
	l.reply(q, &wire.Clock{Time: time.Now().UnixNano()})
}
