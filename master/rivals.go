package master

import (
	"fmt"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// rivalsKept is how long a refused chunkserver is a problem: it tries again every few seconds.
const rivalsKept = 10 * time.Second

// ifGone goes on with a request with gone when the process at the other end of c is dead, or
// with alive when it answers. One of both comes: a connection on which nothing is heard ends.
func (l *loop) ifGone(q *request, c *link.Conn, gone, alive func()) {
	in, room := l.in, l.chunks
	c.Start(&wire.Ping{}, nil, func(r *link.Reply) { // whatever the answer is, even that it does not know the question
		r.Free()
		in.post(func(l *loop) {
			switch {
			case room != l.chunks: // this master has begun or ceased to lead
				l.refuse(q, notLeading)
			case c.Err() != nil:
				gone()
			default:
				alive()
			}
		})
	})
}

// holder is another chunkserver than id that is connected and found at addr, or nil.
func (l *loop) holder(id chunk.Server, addr string) *chunkd {
	for _, s := range l.chunks.servers {
		if s.id != id && s.addr == addr && s.conn != nil && s.conn.Err() == nil {
			return s
		}
	}
	return nil
}

// unrivalled runs next when a chunkserver that registers takes nothing from another one that
// is connected: neither its identity, which only a copy of its directories can have, nor its address.
func (l *loop) unrivalled(q *request, m *wire.Register, next func()) {
	addr := l.announced(q.conn, m)
	old := l.chunks.servers[m.Server]
	twin := old != nil && old.conn != nil && old.conn.Err() == nil && !old.sameProcess(q.conn, m)
	var why string
	switch {
	case twin && old.otherDisks(m):
		why = fmt.Sprintf("Two chunkservers have the identity %v: the one at %s, and another one at %s, which is refused. It has other disks of the same "+
			"chunkserver, and their data is still needed: put them back, or give them to a chunkserver that has a disk of its own", m.Server, old.addr, addr)
	case twin:
		why = fmt.Sprintf("Two chunkservers have the identity %v: the one at %s, and another one at %s, which is refused. The directories of one are a copy of the other's: "+
			"stop the copy and start it with empty directories", m.Server, old.addr, addr)
	default:
		if old = l.holder(m.Server, addr); old == nil {
			next()
			return
		}
		why = fmt.Sprintf("Two chunkservers have the address %s: %v, and %v, which is refused. Give each an address of its own with chunkd.listen or chunkd.advertise", addr, old.id, m.Server)
	}
	l.ifGone(q, old.conn, func() { l.unrivalled(q, m, next) }, func() {
		if !l.chunks.rivals.note(why, l.now) {
			l.slog.Error("chunkserver refused: " + why)
		}
		l.refuse(q, status.Errorf(status.Busy, "%s", why))
	})
}

// sameProcess tells whether a chunkserver that registers is the one that is known, and has lost its connection.
func (s *chunkd) sameProcess(c *link.Conn, m *wire.Register) bool {
	return s.reg.Pid == m.Pid && sameHost(s.conn, c)
}

// otherDisks tells whether a chunkserver that registers with this one's identity serves a disk that this one does not.
func (s *chunkd) otherDisks(m *wire.Register) bool {
	return slices.ContainsFunc(m.Disks, func(d wire.Disk) bool {
		return !d.Failed && !slices.ContainsFunc(s.beat.Disks, func(own wire.Disk) bool { return own.ID == d.ID && !own.Failed })
	})
}

// sameHost tells whether two connections come from one address.
func sameHost(a, b *link.Conn) bool {
	_, x := ends(a)
	_, y := ends(b)
	return x == y
}

// rivals are sentences about chunkservers that were refused, each with when it was last true.
type rivals map[string]time.Time

// note keeps a sentence and tells whether it was known.
func (r rivals) note(text string, now time.Time) (known bool) {
	r.list(now)
	_, known = r[text]
	r[text] = now
	return known
}

// list gives what is still true.
func (r rivals) list(now time.Time) (texts []string) {
	for text, at := range r {
		if now.Sub(at) > rivalsKept {
			delete(r, text)
			continue
		}
		texts = append(texts, text)
	}
	slices.Sort(texts)
	return texts
}
