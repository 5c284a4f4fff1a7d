package client

import (
	"context"
	"slices"
	"syscall"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Other mounts look at a file that is being written, open it and read its end, while W and the leases stay with the writer.

// glimpse is fileproto.Inode.Glimpse. A file counts as closed once close(2) has sent its bytes, which takes
// seconds on a slow line. The kernel reports the end of the descriptor only later. mu is held.
func (n *node) glimpse() (wire.Glimpsed, bool) {
	g, ok := n.proto.Glimpse()
	return g, ok && (n.unflushed() || n.data.flushing > 0 || n.data.memory.waiting.Load() > 0)
}

// serveGlimpse answers wire.Glimpse, on the read goroutine.
func (c *Client) serveGlimpse(r *link.Request) {
	var m wire.Glimpse
	err := r.Decode(&m)
	if r.Free(); err != nil {
		r.Fail(err)
		return
	}
	if m.Sync {
		c.serveSync(r, m.Inos)
		return
	}
	reply := &wire.GlimpseReply{}
	for _, ino := range m.Inos {
		n := c.table.find(ino)
		if n == nil {
			continue
		}
		n.mu.Lock()
		if g, ok := n.glimpse(); ok {
			reply.Files = append(reply.Files, g)
		}
		n.mu.Unlock()
		n.unpin()
	}
	c.met.glimpses.Add(len(reply.Files))
	r.Reply(reply, nil, nil)
}

// serveSync answers a wire.Glimpse with Sync.
func (c *Client) serveSync(r *link.Request, inos []inode.Ino) {
	nodes := make([]*node, len(inos))
	for i, ino := range inos {
		nodes[i] = c.table.get(ino)
	}
	if !c.spawn(func() { r.Reply(c.proto.Synced(protosOf(nodes)), nil, nil); unpinAll(nodes) }) {
		r.Fail(status.Closed)
	}
}

// serveTail answers wire.ReadTail.
func (c *Client) serveTail(r *link.Request) {
	var m wire.ReadTail
	err := r.Decode(&m)
	if r.Free(); err != nil {
		r.Fail(err)
		return
	}
	if !c.spawn(func() { r.Reply(c.tail(&m), nil, nil) }) {
		r.Fail(status.Closed)
	}
}

// tail reads for another mount. After any failure that one reads by itself, and meets the error or not.
func (c *Client) tail(m *wire.ReadTail) *wire.TailReply {
	n := c.table.get(m.Ino)
	defer n.unpin()
	n.mu.Lock()
	g, serves := n.glimpse()
	serves = serves && n.can(inode.R) && m.Off <= inode.SizeMax && g.Size < m.Off+wire.TailWindow
	n.mu.Unlock()
	if !serves {
		return &wire.TailReply{}
	}
	f, p := &File{c: c, n: n, flags: syscall.O_NOATIME}, make([]byte, min(m.Len, wire.MaxTail))
	f.stream.Close() // nothing is read ahead
	got, err := f.ReadAt(c.ctx, p, int64(m.Off))
	if err != nil {
		return &wire.TailReply{}
	}
	c.met.glimpses.Inc()
	return &wire.TailReply{Served: true, Sum: chunk.Sum(p[:got]), Bytes: p[:got]}
}

// openBesideWriter opens a file without R, if another mount is writing it. The File takes over a pin of n. If there is
// none, the request has mostly brought R.
func (n *node) openBesideWriter(ctx context.Context, flags uint32) (f *File) {
	unused := func() bool {
		return n.proto.Phase(inode.R) == caps.Absent && !n.holdsW() && !n.life.Closing() && n.life.Reachable() &&
			(n.data == nil || !n.data.Pending())
	}
	n.mu.Lock()
	asks := unused()
	n.mu.Unlock()
	if !asks {
		return nil
	}
	var reply wire.AttrReply
	_ = n.ask(ctx, &wire.GetAttr{Ino: n.ino, Open: true}, &reply, func(k *session.Call, err error) { // an error recurs
		if err != nil {
			return
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		n.grant(k, reply.Rights, 0)
		if n.learn(&reply.Attr); !reply.Opened {
			return
		}
		n.life.Hold()
		if !k.Abandoned() && !n.known && unused() {
			if n.attr = reply.Attr; n.attr.Flags&inode.Trashed != 0 {
				n.life.Learn(&n.attr)
			}
			if n.mayOpen(flags) == nil {
				f = n.open(flags)
				f.besideWriter = true
				return
			}
		}
		n.proto.ReleaseLater()
	})
	return f
}

// syncOthers has what another mount has written made durable: this one may have seen it. mu is held before and after.
func (f *File) syncOthers(ctx context.Context) error {
	n := f.n
	if n.attr.Kind != inode.File || f.fence.err() != nil || f.unreported() != nil {
		return nil
	}
	err := n.proto.SyncOthers(ctx)
	if gone(err) {
		return nil
	}
	return err
}

// BesideWriter reports whether another mount was writing the file when it was opened.
func (f *File) BesideWriter() bool { return f.besideWriter }

// BeginUncachedRead is BeginRead for a caller that keeps no copy of the bytes. Near the end of a file that was opened
// BesideWriter they come from the writer, which keeps its leases.
func (f *File) BeginUncachedRead(ctx context.Context, p []byte, off int64) (Reading, error) {
	if n, served := f.readTail(ctx, p, off); served {
		return Reading{bytes: n}, nil
	}
	return f.BeginRead(ctx, p, off)
}

func (f *File) readTail(ctx context.Context, p []byte, off int64) (n int, served bool) {
	if !f.besideWriter || off < 0 || f.c.policy.enabled(auth.Read) != nil {
		return 0, false
	}
	f.n.mu.Lock()
	asks := f.n.caps.Held() == 0 && !f.n.data.Pending() && f.readFailure() == nil
	f.n.mu.Unlock()
	if !asks {
		return 0, false
	}
	for piece := range slices.Chunk(p, wire.MaxTail) {
		var reply wire.TailReply
		req := &wire.ReadTail{Ino: f.n.ino, Off: uint64(off) + uint64(n), Len: uint32(len(piece))}
		if f.c.ses.Do(ctx, req, &reply, nil) != nil || !reply.Served || chunk.Sum(reply.Bytes) != reply.Sum {
			return 0, false
		}
		if n += copy(piece, reply.Bytes); len(reply.Bytes) < len(piece) {
			break
		}
	}
	return n, f.fence.err() == nil
}
