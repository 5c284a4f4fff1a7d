package client

import (
	"context"
	"time"

	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/internal/mount/nameproto"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// host is the client as packages fileproto, nameproto and dircache see it. Their types Host describe the methods.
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

// A master of 0.6.0 ignores after. If one takes over, it gets the change only if the mount has kept all its W, so that the
// Commit succeeds.
func (h host) CallAfter(ctx context.Context, commit *fileproto.Commit, after *uint64, req, reply wire.Message,
	install func(fileproto.Call, error),
) error {
	c, losses := h.c, h.c.lostW.Load()
	known := c.ses.Features().Has(wire.Release7)
	c.met.commits.Inc()
	c.met.committed.Inc()
	*after = c.ses.Start(&commit.Req, &commit.Reply, func(k *session.Call, err error) { commit.Install(k, err) })
	defer c.ses.Flush()
	if !known {
		return status.Again
	}
	return h.Call(session.Fenced(ctx, func() error {
		if c.ses.Features().Has(wire.Release7) || c.lostW.Load() == losses {
			return nil
		}
		return status.Errorf(status.NoLease, "%T: capability W was lost before the reply came", req)
	}), req, reply, install)
}

func (h host) Mark() uint64                               { return h.c.ses.Mark() }
func (h host) Alive() bool                                { return h.c.ses.Alive() }
func (h host) Renew(ctx context.Context) error            { return h.c.ses.Renew(ctx) }
func (h host) SendAsync()                                 { h.c.async.push() }
func (h host) AwaitsAsync(ctx context.Context)            { h.c.met.waits(ctx) }
func (h host) Go(do func()) bool                          { return h.c.spawn(do) }
func (h host) Sleep(ctx context.Context, d time.Duration) { h.c.sleep(ctx, d) }
func (h host) Now() int64                                 { return h.c.now() }
func (h host) Wall() int64                                { return h.c.wallTime() }
func (h host) Invalidate(items []*fileproto.Revocation)   { h.c.notifyRecall(items) }

func (h host) Connected() uint64 { return h.c.connected.Load() }
func (h host) CountNames(n int)  { h.c.table.names.Add(int64(n)) }
func (h host) Crowded() bool     { return h.c.table.crowded() }
func (h host) CountListed(n int) { h.c.table.listed.Add(int64(n)) }

func (h host) ListingRoom() int {
	if !h.c.ses.Features().Has(wire.Release7) {
		return 0
	}
	return int(listedMost*h.c.table.limit.Load() - h.c.table.listed.Load())
}

func (h host) InvalidateChunk(f *fileproto.Inode, index uint32) {
	h.c.notifyChunk(nodeOf(f).ino, index)
}

func (h host) Sync(files []*fileproto.Inode) { h.c.syncFiles(appendNodes(make([]*node, 0, 1), files)) }

func (h host) Survey(files []*fileproto.Inode, how writeback.How) {
	h.c.survey(appendNodes(nil, files), how)
}

func (h host) Pin(ino inode.Ino) *nameproto.Inode { return &h.c.table.get(ino).proto }
func (h host) Features() wire.Features            { return h.c.ses.Features() }
func (h host) Root() inode.Ino                    { return h.c.Root() }
func (h host) Confined() bool                     { return h.c.Rule() != nil }
func (h host) WantsW() bool                       { return h.c.async.wanted() }
func (h host) Add(a *nameproto.Change)            { h.c.async.add(a) }
func (h host) Persist(ctx context.Context)        { h.c.async.persist(ctx, nil) }
func (h host) Concerns(name meta.Name) bool       { return h.c.async.concerns(name) }
func (h host) Number() (inode.Ino, bool)          { return h.c.async.number() }
func (h host) Congested() bool                    { return h.c.space.scarce() || h.c.budget.backedUp() }
func (h host) MayBeUnsafe(lost bool) bool         { return h.c.hasTasks() || lost && h.c.lossFailsRename() }
func (h host) Send(files []*fileproto.Inode)      { h.c.sendTogether(appendNodes(nil, files)) }

func (h host) Ready(adds bool) bool {
	return (!adds || h.c.space.memoryLevel() == wire.MemoryFree) && h.c.async.ready()
}

func (h host) ReadyNameless() bool { return h.c.async.readyNameless() }

func (h host) AwaitTurn(ctx context.Context, a *nameproto.Change) error {
	return h.c.async.awaitTurn(ctx, a)
}

func (h host) Find(ctx context.Context, dir inode.Ino, name string) (inode.Ino, error) {
	found, err := h.c.lookup(ctx, dir, name)
	return found.Attr.Ino, err
}

func (h host) SameQuotas(ctx context.Context, a, b *nameproto.Inode) bool {
	return h.c.countAlike(ctx, nodeOf(&a.Inode), nodeOf(&b.Inode))
}

func (h host) Kernel() nameproto.Kernel {
	k, _ := h.c.notifier().(nameproto.Kernel)
	return k
}

func (h host) InvalidateName(at meta.Name) {
	if t := h.c.notifier(); t != nil {
		h.c.spawn(func() { t.Entry(at.Dir, at.Name) })
	}
}

func (h host) Writing() (files []*nameproto.Inode) {
	for _, n := range h.c.busy() {
		files = append(files, &n.proto)
	}
	return files
}

func (h host) SyncWrites(ctx context.Context, writes []nameproto.Unsynced) error {
	return h.c.syncWrites(ctx, writes)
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
		files[i] = &n.proto.Inode
	}
	return files
}
