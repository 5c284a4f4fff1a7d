package master

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/sched/series"
	"github.com/varvefs/varve/master/internal/chunks"
	"github.com/varvefs/varve/master/internal/confine"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/quota"
	"github.com/varvefs/varve/master/internal/trashkeeper"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// maxReadDir bounds the entries of one ReadDirReply, and maxLocated its chunks.
const maxReadDir, maxLocated = 4096, 256

var errTooManyNumbers = status.Limitf(status.Invalid,
	"a session reserves at most %d inode numbers; use those first", state.MaxReserved)

// lookup answers wire.Lookup.
func (l *loop) lookup(q *request, m *wire.Lookup) {
	l.load.CountRead()
	parent, ok := l.st.Attr(m.Parent)
	switch {
	case !ok:
		l.refuse(q, status.Errorf(status.Stale, "directory %d", m.Parent))
		return
	case parent.Kind != inode.Dir:
		l.refuse(q, status.NotDir)
		return
	case len(m.Name) > inode.NameMax:
		l.refuse(q, status.NameTooLong)
		return
	}
	if !l.inDirSlice(q, m.Parent) || !l.settled(q, m.Parent) || !l.trashSettled(q, m.Parent, m.Name) {
		return // its names are being changed by another mount that alone knows them
	}
	if l.lookupTrash(q, m) {
		return
	}
	ino, found := q.s.lookup(l, m.Parent, m.Name)
	if parent.Flags&inode.Trashed != 0 {
		ino = l.confine.Shown(q.s.access(), ino)
	}
	if found && !l.glimpsed(q, ino) {
		return
	}
	reply := &wire.EntryReply{Found: found}
	if ino.IsSnapDir() || l.conflicts.LockedByOthers(pipeline.Name{Dir: m.Parent, Name: m.Name}, q.s.id) ||
		l.caps.ContendedForLookup(q.s.id, m.Parent) {
		// What is held already stays; this answer may not be kept.
		reply.DirRights = l.caps.Holds(m.Parent, q.s.id) &^ inode.D
	} else {
		reply.DirRights = l.caps.GrantNames(q.s.id, m.Parent)
	}
	if found {
		reply.Cookie = l.cookie(m.Parent, m.Name)
		l.describe(q.s, ino, reply)
		l.show(q, &reply.Attr)
	} else {
		reply.Page = l.namePage(q.s, &parent, reply.DirRights, m.Fill)
	}
	reply.Difference = l.difference(q.s, m.Parent, reply.DirRights, m.Since)
	l.reply(q, reply)
}

// describe fills in what a mount wants to know of an inode that it has found:
// attributes with right R, a link's target, where the first chunk is.
func (l *loop) describe(s *session, ino inode.Ino, reply *wire.EntryReply) {
	reply.Attr = l.attr(ino)
	reply.Rights = l.caps.Grant(s.id, ino, inode.R)
	switch reply.Attr.Kind {
	case inode.Symlink:
		target, _ := l.st.Target(ino)
		reply.Target = []byte(target)
	case inode.File:
		reply.Chunks = l.firstChunk(s, &reply.Attr, reply.Rights)
	}
}

// firstChunk locates the beginning of a file for a mount that has got these capabilities, if it may read there.
func (l *loop) firstChunk(s *session, a *inode.Attr, held inode.Rights) []wire.ChunkLoc {
	if a.Size == 0 || held&inode.R == 0 {
		return nil
	}
	_, open := l.chunks.Recovery.Undecided(a.Ino, 0, 1)
	mount, replicas := mountOf(s, s.conn), l.chunks.Replicas
	if open || s.access().MayFetch(a.Ino) != nil || replicas.CheckMount(mount, a.Ino, 0, 1) != nil {
		return nil
	}
	return replicas.Locate(mount, a.Ino, 0, 1)
}

// firstChunks answers wire.FirstChunks.
func (l *loop) firstChunks(q *request, m *wire.FirstChunks) {
	l.load.CountRead()
	reply := &wire.LayoutReply{Chunks: make([]wire.ChunkLoc, len(m.Files))}
	for i, ino := range m.Files {
		if a, ok := l.st.Attr(ino); ok && a.Kind == inode.File {
			copy(reply.Chunks[i:i+1], l.firstChunk(q.s, &a, l.caps.Holds(ino, q.s.id)))
		}
	}
	l.reply(q, reply)
}

// reserve answers wire.Reserve.
func (l *loop) reserve(q *request, m *wire.Reserve) {
	c := l.change(q, m.Once)
	c.op = func() (state.Op, error) {
		if int(m.Count) > state.MaxReserved {
			return nil, errTooManyNumbers
		}
		if count := l.reserveNumbers(c, m.Count); count > 0 {
			return &state.Reserve{Count: count}, nil
		}
		return nil, nil // no error, which a mount would log at each create
	}
	c.done = c.finish(l, func(res state.Result) wire.Message { return &wire.ReserveReply{Inos: res.Inos} })
	c.explain(status.Invalid, errTooManyNumbers)
	l.begin(c)
}

// makeInode answers wire.Make.
func (l *loop) makeInode(q *request, m *wire.Make) {
	if m.Name == "" && (!m.Open || m.What != inode.File) {
		l.refuse(q, status.Errorf(status.Invalid, "a file without a name must be open"))
		return
	}
	var place chunks.Placed
	c := l.change(q, m.Once)
	if m.Name != "" {
		c.claim.Names, c.claim.Blind = []pipeline.Name{{Dir: m.Parent, Name: m.Name}}, m.Time != 0
	}
	c.op = func() (state.Op, error) {
		if m.Ino == 0 { // else its memory was counted when the number was reserved
			if err := l.checkMemory(0); err != nil {
				return nil, err
			}
		}
		if err := l.quota.ReserveMake(c, m); err != nil {
			return nil, err
		}
		lease := m.Lease && m.Open && m.What == inode.File && !l.barriers.MadeBehind(m) &&
			!c.s.access().MadeBarred(m)
		if c.s.heldToQuotas(l) {
			if err := l.quota.StopMake(m); err != nil {
				return nil, err
			}
			lease = lease && l.quota.StopFirstChunk(m) == nil
		}
		policy := l.classes.Making(c, m)
		if lease {
			// Without room for its first chunk the file is made all the same:
			// the write will say what is wrong.
			place = place[:0]
			lease = l.chunks.Placer.First(&place, c.s.id, policy, &c.s.small) == nil
		}
		return &state.Make{
			Parent: m.Parent, Name: m.Name, What: m.What, Mode: m.Mode, Umask: m.Umask, Uid: m.Uid, Gid: m.Gid,
			Rdev: m.Rdev, Target: m.Target, Hold: m.Open && m.Name == "", Lease: lease, Ino: m.Ino, Time: m.Time,
		}, nil
	}
	c.done = c.finish(l, func(res state.Result) wire.Message {
		reply := &wire.EntryReply{Found: true, Changed: true, Parent: l.attr(m.Parent)}
		reply.DirRights = c.dirRights(m.Parent, m.Name, m.Want)
		reply.Attr, reply.Cookie = l.attr(res.Ino), l.cookie(m.Parent, m.Name)
		rights := rightsOfMade(m)
		if l.barriers.MadeBehind(m) || c.s.access().MadeBarred(m) {
			rights &^= inode.W
		}
		if !res.Repeat {
			l.caps.Made(c.s.id, res.Ino)
		}
		reply.Rights = l.caps.GrantMade(c.s.id, res.Ino, rights, m)
		if res.Repeat && m.Time != 0 { // also what is being revoked: the mount has to write what it did under that
			reply.Rights |= l.caps.Held(res.Ino, c.s.id)
		}
		if m.What == inode.Symlink {
			reply.Target = []byte(m.Target)
		}
		if res.Repeat && m.Lease {
			l.chunks.Leases.Repeated(c.s.id, m.Once.Seq, res.Ino, 0)
		}
		reply.Chunks = l.leasesFor(c.s, res.Ino, 0, 1, &place)
		reply.Lease = len(reply.Chunks) > 0
		return reply
	})
	l.begin(c)
}

// dirRights is what the reply to a change of a name grants on the directory. It lacks D if the change has overtaken that of
// another mount, which has revoked the name already.
func (c *change) dirRights(dir inode.Ino, name string, wantW bool) inode.Rights {
	held := c.loop.caps.GrantAlone(c.s.id, dir, wantW)
	if c.loop.conflicts.LockedByOthers(pipeline.Name{Dir: dir, Name: name}, c.s.id) {
		held &^= inode.D
	}
	return held
}

// cookie returns the place of a name in listings, so that the mount that has made it can keep its listing.
func (l *loop) cookie(dir inode.Ino, name string) uint64 {
	if hidesHistory(l.st, dir, name) {
		return 0
	}
	return l.st.Cookie(dir, name)
}

func rightsOfMade(m *wire.Make) inode.Rights {
	switch {
	case m.Open:
		return inode.R | inode.W
	case m.What == inode.Dir && m.Want:
		return inode.R | inode.D | inode.W
	case m.What == inode.Dir:
		return inode.R | inode.D
	case m.Want: // its maker is likely to set attributes next
		return inode.R | inode.W
	}
	return inode.R
}

// finish makes a change's done: an error is refused, success gets build's reply.
func (c *change) finish(l *loop, build func(state.Result) wire.Message) func(state.Result) {
	return func(res state.Result) {
		if res.Code != status.OK {
			c.fail(res.Code)
			return
		}
		l.reply(c.q, build(res))
	}
}

// remove answers wire.Remove.
func (l *loop) remove(q *request, m *wire.Remove) {
	c := l.change(q, m.Once)
	c.claim.Names = []pipeline.Name{{Dir: m.Parent, Name: m.Name}}
	target := func() inode.Ino { ino, _ := l.st.Lookup(m.Parent, m.Name); return ino }
	c.keepsBytes = l.outsideTrash
	c.touch = func() []inode.Ino { return present(target()) }
	c.op = func() (state.Op, error) {
		if c.s.fenced() && c.s.access().Hidden(target()) {
			return nil, status.NotFound
		}
		if err := c.s.access().DrainUnlink(c, target(), m.Time != 0); err != nil {
			return nil, err
		}
		hold := l.openIn(target(), c.s, m.Ino, m.Open)
		return l.trash.RemoveOp(&state.Remove{Parent: m.Parent, Name: m.Name, Dir: m.Dir, Hold: hold, Time: m.Time}, m.By), nil
	}
	c.done = c.finish(l, func(res state.Result) wire.Message {
		l.trash.Changed(&res)
		l.voidReaders(res.Ino, m.Parent)
		reply := &wire.RemoveReply{Attr: l.last(&res, res.Ino), Orphan: res.Orphan && l.holdsOrphan(c.s, res.Ino), Parent: l.attr(m.Parent)}
		l.confine.Unlinked(c.s.access(), res.Ino)
		reply.Rights = l.lostName(c.s, res.Ino)
		reply.DirRights = c.dirRights(m.Parent, m.Name, m.Want)
		return reply
	})
	l.begin(c)
}

// present lists an inode that exists.
func present(inos ...inode.Ino) (list []inode.Ino) {
	for _, ino := range inos {
		if ino != 0 {
			list = append(list, ino)
		}
	}
	return list
}

// openIn lists the sessions in which ino may be open: those that have said so
// when they gave up their rights, and the one that asks, if it says so or did
// not know what it removes.
func (l *loop) openIn(ino inode.Ino, asks *session, believed inode.Ino, open bool) (hold []uint64) {
	if ino == 0 {
		return nil
	}
	for id := range l.caps.Openers(ino) {
		if l.sessions[id].access().Reaches(ino) {
			hold = append(hold, id)
		}
	}
	if open || believed != ino {
		if i, found := slices.BinarySearch(hold, asks.id); !found {
			hold = slices.Insert(hold, i, asks.id)
		}
	}
	return hold
}

// last gives the attributes of an inode that has lost a name.
func (l *loop) last(res *state.Result, ino inode.Ino) inode.Attr {
	if !res.Repeat && res.Last.Ino == ino {
		a := res.Last
		l.quota.FlagOrphan(&a)
		return a
	}
	a := l.attr(ino)
	if a.Flags&inode.Trashed != 0 { // where it is nobody has seen it yet
		a.Nlink = 0
	}
	return a
}

// holdsOrphan tells whether the session keeps an inode without a name alive.
func (l *loop) holdsOrphan(s *session, ino inode.Ino) bool {
	for _, id := range l.st.Holds(ino) {
		if id == s.id {
			return true
		}
	}
	return false
}

// lostName tells what s still holds on an inode that has lost a name, and
// forgets all about one that is gone, or in the trash and open nowhere.
func (l *loop) lostName(s *session, ino inode.Ino) inode.Rights {
	a, exists := l.st.Attr(ino)
	if !exists || a.Flags&inode.Trashed != 0 && len(l.st.Holds(ino)) == 0 {
		l.goneInode(ino)
	} else if a.Kind == inode.File { // it may have left the root of a credential whose mount has kept its pages
		for _, h := range l.caps.Holders(nil, ino, s.id, inode.D) {
			l.sessions[h.Session].access().DropOutside(ino)
		}
	}
	return l.caps.Holds(ino, s.id)
}

// goneInode forgets what the loop knows of an inode that no longer exists, or only in the trash.
func (l *loop) goneInode(ino inode.Ino) {
	if ino != 0 && l.caps.Forget(ino) {
		l.wakeLocks(l.locks.Forget(ino))
	}
}

// rename answers wire.Rename.
func (l *loop) rename(q *request, m *wire.Rename) {
	c := l.change(q, m.Once)
	c.claim.Names = []pipeline.Name{{Dir: m.Parent, Name: m.Name}, {Dir: m.NewParent, Name: m.NewName}}
	replaced := func() inode.Ino { ino, _ := l.st.Lookup(m.NewParent, m.NewName); return ino }
	c.keepsBytes = l.outsideTrash
	c.touch = func() []inode.Ino {
		moved, _ := l.st.Lookup(m.Parent, m.Name)
		return present(moved, replaced(), l.trash.LinkTarget(moved))
	}
	var out trashkeeper.MoveOut
	leaving := confine.DeparturesOf(m)
	c.op = func() (state.Op, error) {
		op := &state.Rename{Parent: m.Parent, Name: m.Name, NewParent: m.NewParent, NewName: m.NewName, Flags: m.Flags, Time: m.Time}
		op.Hold = l.openIn(replaced(), c.s, m.Ino, m.Open)
		if m.NewName == inode.TrashName && m.NewParent == c.s.root && m.Time == 0 && replaced() == 0 && l.st.TrashOf(m.NewParent) != 0 {
			return nil, status.Errorf(status.ReadOnly, "it would hide the trash")
		}
		moved, _ := l.st.Lookup(m.Parent, m.Name)
		if c.s.access().Hidden(moved) {
			return nil, status.NotFound
		}
		if m.Flags&state.RenameKeepMode != 0 {
			return nil, status.Invalid
		}
		err := l.admitWhiteout(c, m)
		if err != nil {
			return nil, err
		}
		if e, restores := l.st.Trash().Entry(moved); restores {
			if replaced() != 0 && l.mastersHave(wire.Release6) {
				op.Flags |= state.RenameKeepMode
			}
			err = l.trash.AdmitMove(c, l.caller(c.q, nil), &out, &e, m.NewParent)
		} else {
			err = l.quota.ReserveRename(c, m)
		}
		if err == nil {
			err = c.s.access().DrainUnlink(c, replaced(), m.Time != 0)
		}
		if err != nil {
			return nil, err
		}
		if err := l.admitMove(c, m.Parent, m.NewParent); err != nil {
			return nil, err
		}
		return l.trash.RenameOp(op, m.By), l.confine.DrainRename(c, c.s.access(), leaving)
	}
	c.done = c.finish(l, func(res state.Result) wire.Message {
		l.confine.Renamed(c.s.access(), leaving, &res)
		l.voidReaders(res.Ino, m.Parent)
		l.voidReaders(res.Gone, m.NewParent)
		l.quota.Renamed(res.Ino, m)
		l.trash.Changed(&res)
		reply := &wire.RenameReply{Moved: l.attr(res.Ino), Parent: l.attr(m.Parent), NewParent: l.attr(m.NewParent)}
		reply.Rights = l.caps.Grant(c.s.id, res.Ino, inode.R)
		reply.Whiteout = l.leftWhiteout(c.s, m, &res)
		reply.Cookie, reply.NewCookie = l.cookie(m.Parent, m.Name), l.cookie(m.NewParent, m.NewName)
		if res.Gone != 0 {
			reply.Replaced = true
			reply.Gone = l.last(&res, res.Gone)
			reply.Orphan = res.Orphan && l.holdsOrphan(c.s, res.Gone)
			l.confine.Unlinked(c.s.access(), res.Gone)
			l.lostName(c.s, res.Gone)
		}
		reply.DirRights = c.dirRights(m.Parent, m.Name, m.Want)
		reply.NewDirRights = c.dirRights(m.NewParent, m.NewName, m.Want)
		return reply
	})
	l.afterCommit(c, m.After, m.Moved, m.NewParent)
	l.begin(c)
}

func (s *session) forQuota() quota.Mount {
	return quota.Mount{Features: s.peer.Features(), Confined: s.confined()}
}

// link answers wire.Link.
func (l *loop) link(q *request, m *wire.Link) {
	c := l.change(q, m.Once)
	c.claim.Names = []pipeline.Name{{Dir: m.Parent, Name: m.Name}}
	c.keepsBytes = l.outsideTrash
	c.touch = func() []inode.Ino { return []inode.Ino{m.Ino} }
	c.op = func() (state.Op, error) {
		if err := l.checkMemoryFor(c.s, true); err != nil {
			return nil, err
		}
		if err := l.quota.ReserveLink(c, c.s.forQuota(), m); err != nil {
			return nil, err
		}
		return &state.Link{Ino: m.Ino, Parent: m.Parent, Name: m.Name}, l.admitMove(c, 0, m.Parent)
	}
	c.done = c.finish(l, func(res state.Result) wire.Message {
		reply := &wire.EntryReply{Found: true, Changed: true, Parent: l.attr(m.Parent), DirRights: c.dirRights(m.Parent, m.Name, false)}
		reply.Attr, reply.Cookie = l.attr(res.Ino), l.cookie(m.Parent, m.Name)
		reply.Rights = l.caps.Grant(c.s.id, res.Ino, inode.R)
		return reply
	})
	l.afterCommit(c, m.After, m.Ino, m.Parent)
	l.begin(c)
}

// readlink answers wire.Readlink.
func (l *loop) readlink(q *request, m *wire.Readlink) {
	l.load.CountRead()
	target, ok := l.st.Target(m.Ino)
	if !ok {
		l.refuse(q, l.missing(m.Ino, status.Invalid))
		return
	}
	l.reply(q, &wire.BytesReply{Bytes: []byte(target), Rights: l.caps.Grant(q.s.id, m.Ino, inode.R)})
}

// missing is Stale for an inode that does not exist and code for one that does.
func (l *loop) missing(ino inode.Ino, code status.Code) error {
	if _, exists := l.st.Attr(ino); exists {
		return code
	}
	return status.Errorf(status.Stale, "inode %d", ino)
}

// readDir answers wire.ReadDir.
func (l *loop) readDir(q *request, m *wire.ReadDir) {
	l.load.CountRead()
	limit := maxReadDir
	if m.Max > 0 {
		limit = min(limit, int(m.Max))
	}
	reply := &wire.ReadDirReply{Parent: q.s.shownParent(l.st, m.Ino), End: true}
	if m.IfFree && l.caps.Others(m.Ino, sessionID(q.s))&inode.W != 0 {
		l.refuse(q, status.Busy)
		return
	}
	if !l.settled(q, m.Ino) || !l.trashSettled(q, m.Ino, "") {
		return
	}
	view, skipped, last := l.st.Trash().ViewOf(sessionID(q.s)), 0, m.Cookie
	ok := l.eachEntry(q.s, m, func(name string, cookie uint64, ino inode.Ino) bool {
		if len(reply.Entries) == limit || skipped == maxReadDir {
			reply.End = false
			return false
		}
		if last = cookie; l.st.Trash().Hides(view, ino) || hidesHistory(l.st, m.Ino, name) {
			skipped++
			return true
		}
		shown := inode.Attr{Ino: l.confine.Shown(q.s.access(), ino)}
		reply.Entries = append(reply.Entries, wire.DirEntry{Name: name, Cookie: cookie, Attr: shown})
		return true
	})
	if !ok {
		l.refuse(q, l.missing(m.Ino, status.NotDir))
		return
	}
	if len(reply.Entries) == 0 && !reply.End { // only hidden names so far: other requests come first
		if m.Cookie = last; !l.in.post(q.enter) {
			l.refuse(q, status.Closed)
		}
		return
	}
	if l.pageGlimpsed(q, reply.Entries, m) {
		l.describePage(q, m, reply)
		l.reply(q, reply)
	}
}

// eachEntry calls fn with the names that m asks for, until it returns false. It reports whether m is about a directory.
func (l *loop) eachEntry(s *session, m *wire.ReadDir, fn func(name string, cookie uint64, ino inode.Ino) bool) bool {
	if m.After == "" {
		return s.readDir(l.st, m.Ino, m.Cookie, fn)
	}
	for name := m.After; !l.st.InTrash(m.Ino); {
		name = series.Next(name, int(m.Suffix))
		if ino, found := s.lookup(l, m.Ino, name); name == "" || !found || !fn(name, 0, ino) {
			break
		}
	}
	return l.attr(m.Ino).Kind == inode.Dir
}

// describePage fills in the attributes of a page of names, and grants capabilities.
func (l *loop) describePage(q *request, m *wire.ReadDir, reply *wire.ReadDirReply) {
	if l.conflicts.MarkedByOthers(m.Ino, q.s.id) || l.caps.Contended(q.s.id, m.Ino) {
		reply.DirRights = l.caps.Holds(m.Ino, q.s.id) &^ inode.D // the listing may not be kept
	} else {
		reply.DirRights = l.caps.GrantNames(q.s.id, m.Ino)
	}
	reply.Difference = l.difference(q.s, m.Ino, reply.DirRights, m.Since)
	if m.Ahead && !m.NoChunks {
		reply.Chunks = make([]wire.ChunkLoc, min(len(reply.Entries), maxLocated))
	}
	for i := range reply.Entries {
		e := &reply.Entries[i]
		e.Attr = l.attr(e.Attr.Ino)
		e.Rights = l.caps.Grant(q.s.id, e.Attr.Ino, inode.R)
		if l.show(q, &e.Attr); i < len(reply.Chunks) && e.Attr.Kind == inode.File {
			copy(reply.Chunks[i:i+1], l.firstChunk(q.s, &e.Attr, e.Rights))
		}
	}
}

// explain has the change fail with err where the state answers with a bare code. It follows the setting of done.
func (c *change) explain(code status.Code, err error) {
	done := c.done
	c.done = func(res state.Result) {
		if res.Code == code {
			c.fail(err)
			return
		}
		done(res)
	}
}
