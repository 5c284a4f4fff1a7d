package client

import (
	"context"
	"time"

	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/wire"
)

// host is the client as packages fileproto and dircache see it. Their types Host describe the methods.
type host struct{ c *Client }

func (h host) Call(ctx context.Context, req, reply wire.Message, install func(fileproto.Call, error)) error {
	met := h.c.met
	switch m := req.(type) {
	case *wire.Commit:
		met.commits.Inc()
		met.committed.Add(len(m.Files))
	case *wire.LeaseFail:
		met.dropped.Add(len(m.Failed))
	}
	if install == nil {
		return h.c.ses.Do(ctx, req, reply, nil)
	}
	return h.c.ses.Do(ctx, req, reply, func(k *session.Call, err error) { install(k, err) })
}

func (h host) Mark() uint64                               { return h.c.ses.Mark() }
func (h host) Alive() bool                                { return h.c.ses.Alive() }
func (h host) Renew(ctx context.Context) error            { return h.c.ses.Renew(ctx) }
func (h host) SendAsync()                                 { h.c.early.push() }
func (h host) AwaitsAsync(ctx context.Context)            { h.c.met.waits(ctx) }
func (h host) Go(do func()) bool                          { return h.c.spawn(do) }
func (h host) Sleep(ctx context.Context, d time.Duration) { h.c.sleep(ctx, d) }
func (h host) Now() int64                                 { return h.c.now() }
func (h host) Wall() int64                                { return h.c.wallTime() }
func (h host) Invalidate(items []*fileproto.Revocation)   { h.c.notifyRecall(items) }

func (h host) Connected() uint64 { return h.c.connected.Load() }
func (h host) CountNames(n int)  { h.c.table.names.Add(int64(n)) }
func (h host) Crowded() bool     { return h.c.table.crowded() }

func (h host) InvalidateChunk(f *fileproto.Inode, index uint32) {
	h.c.notifyChunk(nodeOf(f).ino, index)
}

func (h host) Sync(files []*fileproto.Inode) { h.c.syncFiles(appendNodes(make([]*node, 0, 1), files)) }

func (h host) Survey(files []*fileproto.Inode, how writeback.How) {
	h.c.survey(appendNodes(nil, files), how)
}

func appendNodes(nodes []*node, files []*fileproto.Inode) []*node {
	for _, f := range files {
		nodes = append(nodes, nodeOf(f))
	}
	return nodes
}

func protosOf(nodes []*node) []*fileproto.Inode {
	files := make([]*fileproto.Inode, len(nodes))
	for i, n := range nodes {
		files[i] = &n.proto
	}
	return files
}
