package master

import (
	"time"

	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/wire"
)

// who answers wire.Who: at once when this master leads and serves, else when it
// does or when the time is over.
func (l *loop) who(q *request, m *wire.Who) {
	if err := l.refuseStranger(q); err != nil {
		l.refuse(q, err)
		return
	}
	if l.helm.Ready() || m.WaitMillis == 0 || l.waits.Count(wait.For(wait.Leader)) >= maxAsking {
		l.reply(q, l.whoReply(q))
		return
	}
	limit := time.Duration(min(m.WaitMillis, 10_000)) * time.Millisecond
	l.waits.UntilDeadline(wait.For(wait.Leader), l.nanos()+int64(limit), func() { l.reply(q, l.whoReply(q)) })
}

// compareClocks answers wire.Clock, and notes how far the asker's clock is ahead.
func (l *loop) compareClocks(q *request, m *wire.Clock) {
	ahead := time.Unix(0, m.Time).Sub(q.start.Round(0))
	if s, _ := q.conn.Value().(*session); s != nil {
		s.ahead = ahead
	}
	l.chunks.Servers.SetClock(peerOf(q.conn), ahead)
	l.reply(q, &wire.Clock{Time: time.Now().UnixNano()})
}
