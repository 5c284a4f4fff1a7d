package data

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// recallDesk takes the calls of a master on one connection.
type recallDesk struct{ m *mount }

// Opened implements link.Watcher.
func (d *recallDesk) Opened(*link.Conn) {}

// Closed implements link.Watcher.
func (d *recallDesk) Closed(*link.Conn, error) { d.m.closed.Broadcast() }

// Serve marks what is recalled at once; the answer follows when all was told that was done under it.
func (d *recallDesk) Serve(_ *link.Conn, r *link.Request) {
	m := d.m
	if r.Kind == wire.KindRuleChange {
		m.changeRule(r)
		return
	}
	if r.Kind == wire.KindGlimpse {
		m.serveGlimpse(r)
		return
	}
	if r.Kind == wire.KindRecallChunk {
		var msg wire.RecallChunk
		err := r.Decode(&msg)
		if r.Free(); err != nil {
			m.w.Failf("%s: %v", m.host, err)
		}
		m.yieldChunk(&msg, func() { r.Reply(&wire.Empty{}, nil, nil) })
		return
	}
	if r.Kind == wire.KindListCached {
		var msg wire.ListCached
		err := r.Decode(&msg)
		if r.Free(); err != nil {
			m.w.Failf("%s: %v", m.host, err)
		}
		m.Go(func() { r.Reply(m.pager.Page(&msg, m.cached), nil, nil) })
		return
	}
	var msg wire.Recall
	err := r.Decode(&msg)
	r.Free()
	if err != nil {
		r.Fail(err)
		return
	}
	m.w.stats.Recalls++
	files := make([]*fileproto.Inode, len(msg.Items))
	for i := range msg.Items {
		files[i] = &m.file(msg.Items[i].Ino).proto.Inode
	}
	m.Go(m.proto.Recall(&msg, files, func(reply *wire.RecallReply) {
		r.Reply(reply, nil, nil)
		m.w.sharing.handedOver(&msg)
		m.w.moment()
	}))
}

// confirm keeps of the capabilities only those that a master has confirmed.
func (f *file) confirm(r inode.Rights) {
	loss := f.proto.Confirm(r)
	if loss.Gone&inode.W != 0 && f.data.Claimed() { // what a Commit in flight tells may come too late
		f.m.w.truth.doubted(f.m, f.ino)
	}
	if loss.Gone&inode.D != 0 {
		f.dropNames()
	}
	if loss.Gone&inode.W != 0 {
		f.m.async.excuse()
	}
	if loss.Invalidate {
		f.invalidateLater()
	}
	f.unlock()
}
