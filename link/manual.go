package link

import (
	"io"
	"net"

	"github.com/varvefs/varve/wire"
)

// Manual is one side of a connection that nothing drives but its caller, who is alone:
// there is no goroutine, no timer and no handshake. What this side sends is written to the
// net.Conn at once, in whole frames, whose Write must not wait for anything; what arrives
// is given to Deliver. A simulation decides when.
type Manual struct{ *Conn }

// ended is what follows the frames of a Deliver.
type ended struct{}

func (ended) Read([]byte) (int, error) { return 0, io.EOF }

// NewManual makes the side of a connection whose other one has the given role, and the same Config.Omit.
// If that is a mount, Config.Credential is the key that it has proved.
func NewManual(nc net.Conn, peer wire.Role, cfg Config, h Handler) *Manual {
	cfg = cfg.withDefaults()
	c := newConn(nc, &reader{src: ended{}, maxBody: wire.MaxBody}, &cfg, newCounters(cfg.Metrics), h)
	c.manual, c.role, c.features = true, peer, cfg.offer()
	if cfg.Credential != nil && peer == wire.RoleMount {
		c.credential = new(cfg.Credential.Public())
	}
	if w, watched := h.(Watcher); watched {
		w.Opened(c)
	}
	return &Manual{c}
}

// Deliver takes whole frames that have arrived. The handler and the callbacks of calls run
// before it returns. Until then frames is the connection's buffer: it has none of its own.
func (m *Manual) Deliver(frames []byte) {
	c := m.Conn
	c.rd.buf, c.rd.r, c.rd.w = frames, 0, len(frames)
	defer func() { c.rd.buf, c.rd.r, c.rd.w = nil, 0, 0 }()
	defer c.calls.flush()
	for c.Err() == nil && c.rd.r < c.rd.w {
		h, body, err := c.rd.next()
		if err == nil {
			err = c.dispatch(h, body)
		}
		if err != nil {
			c.fail(c.lost("read from", err))
			return
		}
	}
	if b, gathers := c.handler.(Batcher); gathers && c.Err() == nil {
		b.Pause(c)
	}
}

// End is what follows when the connection is dead: nothing is delivered any more, and all
// calls that have no reply end with its error. It is called once.
func (m *Manual) End(err error) {
	c := m.Conn
	c.fail(err)
	c.finish()
	if w, watched := c.handler.(Watcher); watched {
		w.Closed(c, c.err)
	}
}
