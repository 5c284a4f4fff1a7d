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
