package data

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// serveGlimpse answers wire.Glimpse.
func (m *mount) serveGlimpse(r *link.Request) {
	var msg wire.Glimpse
	err := r.Decode(&msg)
	if r.Free(); err != nil {
		r.Fail(err)
		return
	}
	if msg.Sync {
		var files []*fileproto.Inode
		for _, ino := range msg.Inos {
			files = append(files, &m.file(ino).proto.Inode)
		}
		m.Go(func() { r.Reply(m.proto.Synced(files), nil, nil) })
		return
	}
	reply := &wire.GlimpseReply{}
	for _, ino := range msg.Inos {
		if g, ok := m.file(ino).proto.Glimpse(); ok {
			reply.Files = append(reply.Files, g)
		}
	}
	r.Reply(reply, nil, nil)
}

// stat is stat(2) without R. It must show what a writer that is well has written, and what any has synced.
func (f *file) stat() {
	w, truth := f.m.w, f.m.w.truth.files[f.ino]
	if !f.caps.Shared() && (f.caps.Held() != 0 || f.data.Pending()) || f.data.Stranded() || f.proto.Async.Making || f.life.Freed() {
		return
	}
	changes, open, early := truth.changes, slices.Clone(truth.open), w.truth.shown < w.truth.index
	var reply wire.AttrReply
	err := f.m.do(&wire.GetAttr{Ino: f.ino}, &reply, func(k *request, err error) {
		if err == nil {
			f.proto.Grant(k.Num, reply.Rights, 0)
			if f.proto.Learn(&reply.Attr); f.caps.Shared() && f.proto.Ahead() {
				w.stats.Shared.Stats++
				reply.Attr = f.proto.Shown(&reply.Attr)
			}
		}
	})
	w.markIf(early && err == nil && reply.Attr.Size != truth.size, statBeforeApply)
	if err != nil || early || truth.changes != changes || f.caps.Holds(inode.W) && !f.caps.Shared() || f.data.Stranded() {
		return
	}
	// A writer that is cut off may not have noticed yet.
	doubt := slices.ContainsFunc(open, func(c *change) bool { return c.doubtful() || !c.by.proto.Host.Alive() })
	before := content{size: truth.size, open: open}
	if size := reply.Attr.Size; !before.sizeMayBe(size, doubt) {
		w.Failf("%s: stat shows file %d with size %d; it is %d (in doubt: %v)%s", f.m.host, f.ino, size, truth.size, doubt, truth.unsecured())
	}
}
