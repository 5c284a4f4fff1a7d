package link

import (
	"context"
	"errors"
	"net"
	"os"
	"time"

	"github.com/varvefs/varve/internal/net/resolve"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Dial connects to addr ("tcp" or "unix"), proves the key and returns a
// connection at work. h serves the other side's calls and may be nil. ctx
// bounds connecting and handshake only.
func Dial(ctx context.Context, network, addr string, cfg Config, h Handler) (*Conn, error) {
	cfg = cfg.withDefaults().keyed()
	ctx, cancel := context.WithTimeout(ctx, cfg.HandshakeTimeout)
	defer cancel()
	d := net.Dialer{KeepAlive: -1} // the connection beats itself
	if cfg.SmallPackets {
		d.Control = announceSmall
	}
	nc, err := resolve.Dial(ctx, d, network, addr)
	if err != nil {
		code := status.Closed
		if ctx.Err() != nil || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
			code = status.Timeout
		}
		return nil, status.Errorf(code, "%v", err)
	}
	if cfg.Connected != nil {
		cfg.Connected()
	}
	deadline, _ := ctx.Deadline()
	nc.SetDeadline(deadline)
	stop := context.AfterFunc(ctx, func() { nc.SetDeadline(time.Unix(1, 0)) })
	g := newGreeter(bySegmentSize(nc))
	err = g.greetServer(&cfg)
	if !stop() && err == nil {
		err = ctx.Err() // the deadline may be set just now
	}
	if err != nil {
		nc.Close()
		return nil, handshakeError(addr, err)
	}
	nc.SetDeadline(time.Time{})
	c := g.conn(&cfg, newCounters(cfg.Metrics), h)
	c.role = cfg.Want
	c.start()
	return c, nil
}

// Router connects to a chunkserver at one of its addresses. Config.HandshakeTimeout holds for each that it tries.
type Router interface {
	Dial(ctx context.Context, to wire.Replica, cfg Config) (*Conn, error)
}

// DialServer connects to a chunkserver, and to no other one that has its address.
func DialServer(ctx context.Context, to wire.Replica, cfg Config) (*Conn, error) {
	cfg.Want, cfg.Peer = wire.RoleChunkd, to.Server.String()
	if cfg.Router != nil {
		return cfg.Router.Dial(ctx, to, cfg)
	}
	return Dial(ctx, "tcp", to.Addr, cfg, nil)
}
