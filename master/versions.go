package master

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// versionBudget is how many chunks of large files the loop looks at for the versions of one reply.
const versionBudget = wire.MaxVersioned / chunk.Size

// addVersions gives a reply the versions of the inodes that the mount may cache.
func (q *request) addVersions(l *loop, m wire.Message) {
	reply, ok := m.(wire.Versioned)
	if !ok || q.s == nil || !q.conn.Has(wire.Release6) {
		return
	}
	if *reply.MarkOf() = l.chunks.Rollback.Vouched(); reply.MarkOf().Term == 0 {
		return
	}
	versions := state.Versions{State: l.st, Salt: q.s.forks, Budget: versionBudget}
	of := func(ino inode.Ino, held inode.Rights) inode.Version {
		if held == 0 || held&inode.S != 0 {
			return 0
		}
		return versions.Of(q.s.shownDir(l.st, ino))
	}
	add := func(a *inode.Attr, held inode.Rights) { a.Version = of(a.Ino, held) }
	ofDir := func(dir inode.Ino, held inode.Rights) inode.Version { // the mount may keep its listing at this version
		v := of(dir, held)
		l.nameLog.Told(dir, v)
		return v
	}
	addDir := func(a *inode.Attr, held inode.Rights) { a.Version = ofDir(a.Ino, held) }
	switch m := m.(type) {
	case *wire.AttrReply:
		add(&m.Attr, m.Rights)
	case *wire.EntryReply:
		add(&m.Attr, m.Rights)
		addDir(&m.Parent, m.DirRights)
		if lookup, ok := q.m.(*wire.Lookup); ok {
			m.DirVersion = ofDir(lookup.Parent, m.DirRights)
		}
	case *wire.ReadDirReply:
		m.DirVersion = ofDir(q.m.(*wire.ReadDir).Ino, m.DirRights)
		for i := range m.Entries {
			add(&m.Entries[i].Attr, m.Entries[i].Rights)
		}
	case *wire.RevalidateReply:
		for i := range m.Inodes {
			add(&m.Inodes[i].Attr, m.Inodes[i].Rights)
		}
	case *wire.RemoveReply:
		add(&m.Attr, m.Rights)
		addDir(&m.Parent, m.DirRights)
	case *wire.RenameReply:
		add(&m.Moved, m.Rights)
		addDir(&m.Parent, m.DirRights)
		addDir(&m.NewParent, m.NewDirRights)
	case *wire.CommitReply:
		for i := range m.Attrs {
			if a := &m.Attrs[i]; a.Kind == inode.File { // else it may be outside the root of the credential
				add(a, l.caps.Held(a.Ino, q.s.id))
			}
		}
	}
}

// takeTimeline reports whether the changelog has forked from the one that the mount has seen. Then none of its versions
// matches again, and m claims only the files that it writes: under W, too, its names may be of the lost history.
func (s *session) takeTimeline(l *loop, m *wire.SessionOpen) (forked bool) {
	if s.forks = m.Timeline.Forks; !l.chunks.Rollback.Forked(m.Timeline.Seen) {
		return false
	}
	s.forks++
	m.Cached = nil
	for i := range m.Held {
		if h := &m.Held[i]; h.Rights&inode.W == 0 || l.attr(h.Ino).Kind != inode.File {
			h.Rights = 0
		}
	}
	return true
}

// revalidate answers wire.Revalidate. It costs the loop as much as a page of a listing.
func (l *loop) revalidate(q *request, m *wire.Revalidate) {
	l.load.CountRead()
	reply, id := &wire.RevalidateReply{Inodes: make([]wire.Revalidated, len(m.Inos))}, q.s.id
	for i, ino := range m.Inos {
		a := l.attr(ino)
		switch {
		case a.Nlink == 0, a.Flags&inode.Trashed != 0, ino.IsSnapDir(), state.SnapsOf(l.st).IsVersion(ino):
		case !q.s.access().Reaches(ino), q.mirrors.checkSeen(q, ino) != nil:
		case l.caps.Queued(ino), l.conflicts.MarkedByOthers(ino, id), a.Kind == inode.Dir && l.caps.Contended(id, ino):
		default:
			held := l.caps.Grant(id, ino, inode.R)
			if held&inode.R == 0 {
				continue
			}
			r := &reply.Inodes[i]
			if r.Rights, r.Attr = held, a; a.Kind == inode.Dir {
				r.Rights, r.Parent = l.caps.GrantNames(id, ino), q.s.shownParent(l.st, ino)
			}
		}
	}
	l.reply(q, reply)
}
