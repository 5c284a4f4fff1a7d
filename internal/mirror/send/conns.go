package send

import (
	"bytes"
	"context"
	"sync"
	"time"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/internal/data/delta/zip"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	lanes       = 8    // connections to each chunkserver: one carries a few MiB in a round trip
	manyConns   = 64   // from so many on a chunkserver gets only one
	maxConns    = 2048 // one more ends another
	dialTimeout = 5 * time.Second
	dialAgain   = 200 * time.Millisecond
	idleTimeout = 15 * time.Second
)

var errOldServer = status.Errorf(status.Unsupported, "it is of a version without mirrors; upgrade the source's chunkservers")

// conns are the connections to the chunkservers. Those of the client are too few and too impatient for another site.
type conns struct {
	client *client.Client
	ctx    context.Context
	close  context.CancelFunc

	mu  sync.Mutex
	all map[lane]*dial
}

type lane struct {
	wire.Replica
	number uint32
}

// dial is a connection, or the attempt to make one.
type dial struct {
	end   context.CancelFunc
	done  chan struct{} // closed when the rest is set
	conn  *link.Conn
	err   error
	again time.Time // after err
}

func newConns(ctx context.Context, c *client.Client) *conns {
	ctx, cancel := context.WithCancel(ctx)
	return &conns{client: c, ctx: ctx, close: cancel, all: map[lane]*dial{}}
}

func (c *conns) call(ctx context.Context, at wire.Replica, turn uint32, m *wire.ReadChanges, reply *wire.Changes) error {
	if m.Off == 0 && m.Cost < firstCost/4 { // small ones share their packets, and need no further handshakes
		turn = 0
	}
	d := c.get(lane{at, turn % lanes})
	select {
	case <-d.done:
	case <-ctx.Done():
		return status.Timeout
	}
	if d.err != nil {
		return d.err
	} else if !d.conn.Has(wire.Mirrors) {
		return errOldServer
	}
	into := zip.Buffer(int(m.Cost))
	n, err := d.conn.CallData(ctx, m, into, reply)
	data := into[:n]
	if n < len(into)/2 || len(reply.Extents) != 1 { // a Sink counts only the length of what it keeps, and may recycle it
		data = bytes.Clone(data)
		zip.Recycle(into)
	}
	if err != nil {
		return err
	}
	return attach(reply, data)
}

// attach gives the extents of a reply their Bytes.
func attach(reply *wire.Changes, data []byte) error {
	for i := range reply.Extents {
		if i >= len(reply.Packed) || uint64(reply.Packed[i]) > uint64(len(data)) {
			return malformed("extents without their bytes")
		}
		reply.Extents[i].Bytes, data = data[:reply.Packed[i]], data[reply.Packed[i]:]
	}
	if len(data) > 0 {
		return malformed("bytes of no extent")
	}
	return nil
}

func (c *conns) get(l lane) *dial {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.all[l] == nil && len(c.all) >= manyConns {
		l.number = 0
	}
	if d := c.all[l]; d != nil && !d.over() {
		return d
	}
	for other, d := range c.all {
		if other == l || len(c.all) >= maxConns {
			d.end()
			delete(c.all, other)
		}
	}
	ctx, end := context.WithCancel(c.ctx)
	d := &dial{end: end, done: make(chan struct{})}
	c.all[l] = d
	go d.run(ctx, client.ChunkserverLink(c.client), l.Replica)
	return d
}

// run makes a connection that ends with ctx. The longer a failure takes, the longer it stands.
func (d *dial) run(ctx context.Context, cfg link.Config, to wire.Replica) {
	defer close(d.done)
	cfg.HandshakeTimeout, cfg.IdleTimeout = dialTimeout, idleTimeout
	begin := time.Now()
	if d.conn, d.err = link.DialServer(ctx, to, cfg); d.err == nil {
		context.AfterFunc(ctx, d.conn.Close)
	}
	d.again = time.Now().Add(dialAgain + 4*time.Since(begin))
}

// over reports whether it is time for another dial.
func (d *dial) over() bool {
	select {
	case <-d.done:
		return d.err == nil && d.conn.Err() != nil || d.err != nil && time.Now().After(d.again)
	default:
		return false
	}
}
