package chunkd

import (
	"net"
	"sync"
	"time"

	"github.com/varvefs/varve/internal/sched/fair"
	"github.com/varvefs/varve/link"
)

// flow is whom a request is for. The zero flow is the cluster's own work.
type flow struct {
	session uint64
	guest   *guest // so that a credential cannot use up the turns of another one's session
	host    string // in place of the session, which a mount of 0.4.0 does not name
}

// flowOf is the flow of a request that has come on a connection and names a session.
func flowOf(c *link.Conn, session uint64) flow {
	if session == 0 {
		_, addr := c.Peer()
		host, _, _ := net.SplitHostPort(addr)
		return flow{guest: guestOf(c), host: host}
	}
	return flow{session: session, guest: guestOf(c)}
}

// lane runs a bounded number of functions at once: those of a flow in the order of their coming, and flows in turn. Its
// queue is bounded by the requests that clients have under way: an entry holds no data.
type lane struct {
	mu sync.Mutex
	fair.Lane[flow, func()]
}

// processStart is the zero of the lanes' times.
var processStart = time.Now()

func (l *lane) now() time.Duration {
	if l.Shallow == 0 {
		return 0
	}
	return time.Since(processStart)
}

// run starts or queues work of the cluster itself. It never blocks.
func (l *lane) run(f func()) { l.runFor(flow{}, false, f) }

// runFor is run for a flow. small: f takes little more than a seek.
func (l *lane) runFor(who flow, small bool, f func()) {
	l.mu.Lock()
	starts := l.Add(who, f, small, l.now())
	l.mu.Unlock()
	if starts {
		go l.work(who, f)
	}
}

// growStack gives a new goroutine the stack that a read needs, while there is nothing on it to copy. Growing it step by
// step took a twentieth of a small read's time here.
//
//go:noinline
func growStack(i int) byte {
	var room [6 << 10]byte
	return room[i]
}

func (l *lane) work(who flow, f func()) {
	growStack(0)
	for more := true; more; {
		f()
		l.mu.Lock()
		l.Done(who)
		now := l.now()
		who, f, more = l.Next(now)
		for other, g, ok := l.Next(now); ok; other, g, ok = l.Next(now) {
			go l.work(other, g)
		}
		l.mu.Unlock()
	}
}
