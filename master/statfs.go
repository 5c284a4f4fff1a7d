package master

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// statFS answers wire.StatFS. Mounts compute the raw space from it; what df shows is the answer to wire.StatDir.
func (l *loop) statFS(q *request, _ *wire.StatFS) {
	if !q.s.fenced() {
		l.reply(q, l.space(class.Of(l.attr(inode.Root).Goal).Price()))
		return
	}
	root := q.s.rule().Root
	own := l.quota.StatDir(root, q.s.ownSpace(l, l.space(class.Of(l.attr(root).Goal).Price())))
	l.reply(q, &wire.StatFSReply{Total: own.Total, Free: own.Avail, Inodes: own.Inodes})
}

// space is that of the whole file system, for files with a price.
func (l *loop) space(price class.Price) *wire.StatFSReply {
	total, free := l.chunks.Servers.Space()
	return &wire.StatFSReply{Total: price.Fit(total), Free: price.Fit(free), Inodes: l.st.Totals().Inodes}
}

// statDir answers wire.StatDir.
func (l *loop) statDir(q *request, m *wire.StatDir) {
	if m.Ino.ReadOnly() {
		m.Ino = q.s.root
	}
	reply := l.quota.StatDir(m.Ino, q.s.ownSpace(l, l.spaceUnder(m.Ino)))
	reply.FreeInodes = min(reply.FreeInodes, l.freeInodes())
	l.reply(q, reply)
}

// ownSpace is the space of the file system as a session may see it: used is only what is below its root.
func (s *session) ownSpace(l *loop, all *wire.StatFSReply) *wire.StatFSReply {
	if !s.fenced() {
		return all
	}
	below, _ := l.st.Counters(s.rule().Root)
	own := &wire.StatFSReply{Total: below.Size + all.Free, Free: all.Free, Inodes: below.Inodes + 1}
	if all.Total == 0 { // there are no chunkservers
		own.Total = 0
	}
	return own
}

// spaceUnder is the space of the file system as df shows it for a directory or file. Free is what can be stored under its
// class, also in place of the trash and of chunks that are being deleted: programs remove files until they see enough
// room. Under a class with labels, used is what the files of that class have.
func (l *loop) spaceUnder(ino inode.Ino) *wire.StatFSReply {
	table, capacity := state.ClassesOf(l.st), l.chunks.Capacity
	c := table.Of(ino)
	if c == nil {
		c = table.Of(inode.Root)
	}
	keep, write := c.Policy(class.Keep), c.Policy(class.Write)
	living, _ := l.st.Counters(inode.Root)
	if capacity.Unknown(keep) || capacity.Unknown(write) {
		return &wire.StatFSReply{Total: wire.UnknownRoom, Free: wire.UnknownRoom, Inodes: living.Inodes + 1}
	}
	price := capacity.Price(keep)
	all := l.space(price)
	used, free := all.Total-min(all.Total, all.Free), min(all.Free, capacity.Free(keep))
	trash, labelled := price.Fit(l.trash.Reclaimable()), keep.Rule().Labelled()
	if labelled { // that of other classes may lie on other disks
		trash = min(trash, l.trash.ReclaimableOf(table.Below(l.st.TrashTop())[c.Number].Size))
	}
	regained := min(trash+l.chunks.Freeing.Pending(c.Number, labelled, free), used)
	used, free = used-regained, free+regained
	if labelled {
		used = table.Below(inode.Root)[c.Number].Size
	}
	return &wire.StatFSReply{Total: used + free, Free: free, Inodes: living.Inodes + 1}
}
