package master

import (
	"math"
	"strings"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// getAttr answers wire.GetAttr.
func (l *loop) getAttr(q *request, m *wire.GetAttr) {
	l.load.CountRead()
	if _, ok := l.st.Attr(m.Ino); !ok {
		l.refuse(q, status.Errorf(status.Stale, "inode %d", m.Ino))
		return
	}
	if !l.inDirSlice(q, m.Ino) || !l.glimpsed(q, m.Ino) {
		return
	}
	if m.Sync {
		l.reply(q, &wire.AttrReply{Attr: l.attr(m.Ino)})
		return
	}
	var opened, waits bool
	if m.Open {
		if opened, waits = l.openBeside(q, m.Ino); waits {
			return
		}
	}
	reply := l.attrReply(q.s, m.Ino)
	l.show(q, &reply.Attr)
	reply.Opened = opened
	l.reply(q, reply)
}

// attrReply describes an inode and grants R on it.
func (l *loop) attrReply(s *session, ino inode.Ino) *wire.AttrReply {
	reply := &wire.AttrReply{Attr: l.attr(ino), Rights: l.caps.Grant(s.id, ino, inode.R)}
	if reply.Attr.Kind == inode.Symlink {
		target, _ := l.st.Target(ino)
		reply.Target = []byte(target)
	}
	return reply
}

// changeAttr makes a change of one inode that is answered by AttrReply.
func (l *loop) changeAttr(q *request, once wire.Once, ino inode.Ino, op state.Op) *change {
	c := l.change(q, once)
	c.touch, c.keepsBytes = func() []inode.Ino { return []inode.Ino{ino} }, l.outsideTrash
	c.op = func() (state.Op, error) { return op, l.trash.CheckWritable(c.s.id, ino) }
	c.done = c.finish(l, func(state.Result) wire.Message { return l.attrReply(c.s, ino) })
	return c
}

// setAttr answers wire.SetAttr.
func (l *loop) setAttr(q *request, m *wire.SetAttr) {
	if m.Valid&wire.SetSubtree != 0 {
		l.refuse(q, status.Errorf(status.Unsupported, "ask the admin desk to change a whole tree"))
		return
	}
	op := &state.SetAttr{
		Ino: m.Ino, Valid: m.Valid, Mode: m.Mode, Uid: m.Uid, Gid: m.Gid, Size: m.Size,
		Atime: m.Atime, Mtime: m.Mtime, Goal: m.Goal, Trash: m.Trash, Time: m.Time,
	}
	c := l.changeAttr(q, m.Once, m.Ino, op)
	if m.Valid&wire.SetSize != 0 {
		c.keepsBytes = nil
	}
	c.op = func() (state.Op, error) {
		if err := l.trash.CheckWritable(c.s.id, m.Ino); err != nil {
			return nil, err
		}
		if m.ClearIDs {
			if err := l.awaitApplied(c, m.Ino); err != nil {
				return nil, err
			}
			op.Mode = m.ModeAfter(l.attr(m.Ino).Mode)
		}
		if m.Valid&(wire.SetSize|wire.SetMtime|wire.SetMtimeNow) != 0 {
			cut := uint64(math.MaxUint64)
			if m.Valid&wire.SetSize != 0 {
				cut = (m.Size + chunk.Size - 1) / chunk.Size
			}
			if err := l.chunks.Recovery.MayResize(waitingChange{c}, m.Ino, cut); err != nil {
				return nil, err
			}
			if err := l.chunks.Recovery.MayRewind(waitingChange{c}, m.Ino, cut); err != nil {
				return nil, err
			}
		}
		if m.Valid&wire.SetSize != 0 {
			if l.chunks.Recovery.AwaitTail(waitingChange{c}, m.Ino) {
				return nil, wait.ErrWaiting
			}
			l.chunks.Recovery.Truncating(m.Ino)
		}
		if m.Valid&wire.SetSize != 0 && l.quota.CountsPages(m.Ino) {
			return &state.SparseSetAttr{SetAttr: *op}, l.quota.ReserveSetAttr(c, m)
		}
		return op, l.quota.ReserveSetAttr(c, m)
	}
	l.begin(c)
}

// wasRead answers wire.WasRead. An access time that is older than another change of the inode, or
// about to be, says nothing.
func (l *loop) wasRead(q *request, m *wire.WasRead) {
	for _, r := range m.Inodes {
		a, ok := l.st.Attr(r.Ino)
		at := min(r.Time, l.now.UnixNano())
		if !ok || r.Ino.ReadOnly() || !q.s.access().Reaches(r.Ino) {
			continue
		}
		if state.MirrorsOf(l.st).Over(r.Ino) != 0 {
			continue
		}
		if l.conflicts.Marked(r.Ino) || at <= a.Atime || at <= a.Ctime || !m.Strict && !a.AtimeDue(at) {
			continue
		}
		// Of all ops it is this one that leaves the ctime alone and that every version knows.
		l.logFor(q.s, &state.SetAttr{Ino: r.Ino, Valid: inode.SetAtime | inode.SetCtime, Atime: at, Mtime: a.Ctime}, nil)
	}
	l.reply(q, &wire.Empty{})
}

var errXattrNames = status.Limitf(status.NoSpace,
	"the names of a file's extended attributes take at most 64 KiB; remove some")

// setXattr answers wire.SetXattr.
func (l *loop) setXattr(q *request, m *wire.SetXattr) {
	op := &state.SetXattr{Ino: m.Ino, Name: m.Name, Value: m.Value, Flags: m.Flags, Kill: m.Kill}
	c := l.changeAttr(q, m.Once, m.Ino, op)
	c.op = func() (state.Op, error) {
		if err := l.trash.CheckWritable(c.s.id, m.Ino); err != nil {
			return nil, err
		}
		if old, has := l.st.Xattr(m.Ino, m.Name); !has || len(m.Value) > len(old) {
			if err := l.checkMemoryFor(c.s, m.Queued != 0 || !c.s.peer.Has(wire.LongSessions)); err != nil {
				return nil, err
			}
		}
		return op, l.quota.ReserveXattr(c, c.s.forQuota(), m)
	}
	c.explain(status.NoSpace, errXattrNames)
	l.begin(c)
}

// removeXattr answers wire.RemoveXattr.
func (l *loop) removeXattr(q *request, m *wire.RemoveXattr) {
	l.begin(l.changeAttr(q, m.Once, m.Ino, &state.RemoveXattr{Ino: m.Ino, Name: m.Name}))
}

// xattrsLogged is glimpsed for extended attributes. Mounts that share W change none of them asynchronously.
func (l *loop) xattrsLogged(q *request, ino inode.Ino) bool {
	writer := l.writerOf(q, ino)
	return writer == nil || l.caps.Shares(writer.id, ino) || l.inDirSlice(q, ino) && l.glimpsed(q, ino)
}

// getXattr answers wire.GetXattr.
func (l *loop) getXattr(q *request, m *wire.GetXattr) {
	l.load.CountRead()
	if !l.xattrsLogged(q, m.Ino) {
		return
	}
	value, ok := l.st.Xattr(q.s.shownDir(l.st, m.Ino), m.Name)
	if !ok {
		l.refuse(q, l.missing(m.Ino, status.NoAttr))
		return
	}
	l.reply(q, &wire.BytesReply{Bytes: value, Rights: l.caps.Grant(q.s.id, m.Ino, inode.R)})
}

// listXattr answers wire.ListXattr.
func (l *loop) listXattr(q *request, m *wire.ListXattr) {
	l.load.CountRead()
	if _, ok := l.st.Attr(m.Ino); !ok {
		l.refuse(q, l.missing(m.Ino, status.Stale))
		return
	}
	if !l.xattrsLogged(q, m.Ino) {
		return
	}
	shown, room := q.s.shownDir(l.st, m.Ino), wire.MaxListedXattrBytes
	reply := &wire.BytesReply{Bytes: l.st.Xattrs(shown), Rights: l.caps.Grant(q.s.id, m.Ino, inode.R)}
	names := strings.Split(string(reply.Bytes), "\x00")
	for _, name := range names[:min(len(names)-1, wire.MaxListedXattrs)] {
		if value, _ := l.st.Xattr(shown, name); len(value) <= room && q.s.access().MayGetXattr(m.Ino, name) {
			reply.Xattrs, room = append(reply.Xattrs, wire.ListedXattr{Name: name, Value: value}), room-len(value)
		}
	}
	l.reply(q, reply)
}

// hold answers wire.Hold. Who holds a file in the trash can empty it, so that is not for a mount that may not purge.
func (l *loop) hold(q *request, m *wire.Hold) {
	c := l.changeAttr(q, wire.Once{}, m.Ino, nil)
	c.op = func() (state.Op, error) {
		if l.st.InTrash(m.Ino) && (!l.st.Trash().Upgraded() || c.s.access().Rule().Disables(auth.Unlink)) {
			return nil, status.Unsupported
		}
		return &state.Hold{Ino: m.Ino}, nil
	}
	l.begin(c)
}

// release answers wire.Release.
func (l *loop) release(q *request, m *wire.Release) {
	var orphans []inode.Ino
	for _, h := range m.Rights {
		l.caps.Release(q.s.id, h.Ino, ^h.Rights)
		if h.Open {
			l.caps.Closed(q.s.id, h.Ino)
			// Another mount's removal may be about to add the hold. After one of its own, the mount releases again.
			if l.holdsOrphan(q.s, h.Ino) || l.conflicts.Logged(h.Ino) && !l.conflicts.MarkedBy(h.Ino, q.s.id) {
				orphans = append(orphans, h.Ino)
			}
		}
	}
	if len(orphans) == 0 {
		l.reply(q, &wire.Empty{})
		return
	}
	l.logFor(q.s, &state.ReleaseHold{Inos: orphans}, func(_ state.Result, err error) {
		if err != nil {
			l.refuse(q, err)
			return
		}
		for _, ino := range orphans {
			l.released(q.s, ino)
		}
		l.reply(q, &wire.Empty{})
	})
}

// released follows the end of a session's hold. If that was the last one, other mounts may have cached an inode that is
// freed now, or that has a link again in the trash.
func (l *loop) released(s *session, ino inode.Ino) {
	if len(l.st.Holds(ino)) > 0 || l.attr(ino).Nlink > 0 && !l.st.InTrash(ino) {
		return
	}
	l.caps.RevokeOthers(nil, s.id, ino, inode.R|inode.D)
	if !l.st.InTrash(ino) || l.caps.Others(ino, s.id) == 0 {
		l.lostName(s, ino)
	}
}
