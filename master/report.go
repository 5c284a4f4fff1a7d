package master

import (
	"time"

	"github.com/varvefs/varve/wire"
)

// relayHost is the loop as package relay sees it.
type relayHost struct{ host }

func (h relayHost) Serving() bool        { return h.l.helm.Ready() }
func (h relayHost) Leader() string       { return h.l.leaderAddr() }
func (h relayHost) Status() *wire.Status { return h.l.status() }

func (h relayHost) Background(work, done func()) {
	h.l.exit.background.Go(func() {
		work()
		h.Post(done)
	})
}

func (h relayHost) Query(addr string, timeout time.Duration, what string, args []byte) ([]byte, error) {
	return toLeader(addr, h.l.cfg, timeout, what, args)
}

// leaderAddr is where another master that leads serves tools; "" if none is known.
func (l *loop) leaderAddr() string {
	if l.net == nil {
		return ""
	}
	leader := l.log.Status().Leader
	for _, b := range l.net.Beats() {
		if b.ID == leader && b.What == wire.VoterMaster {
			return b.Clients
		}
	}
	return ""
}

// remember keeps what this master knows as the leader that it no longer is.
func (l *loop) remember() {
	s := l.ownStatus()
	l.clusterStatus(s)
	l.relay.Store(s)
}

// lastKnown completes the status of a master that does not lead and cannot ask the leader.
func (l *loop) lastKnown(s *wire.Status) {
	last, source := l.relay.Cached()
	s.Source = source
	if last == nil {
		return
	}
	s.Servers, s.Mounts, s.Space, s.Chunks, s.Failover = last.Servers, last.Mounts, last.Space, last.Chunks, last.Failover
	s.Classes = last.Classes
}
