package master

import (
	"iter"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/internal/confine"
	"github.com/varvefs/varve/master/internal/trashkeeper"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// trashHost is the loop as a trashkeeper.Host.
type trashHost struct{ host }

func (h trashHost) Held(ino inode.Ino, session uint64) inode.Rights {
	return h.l.caps.Held(ino, session)
}

func (h trashHost) Replicas(id chunk.ID) iter.Seq2[chunk.Server, uint64] {
	return h.l.chunks.Replicas.Places(id)
}

func (h trashHost) CountPurged(entries int) { h.l.met.trashGivenUp.Add(entries) }

func (h trashHost) Space() (total, free uint64) { return h.l.chunks.Servers.Space() }

func (h trashHost) SpaceAway() bool {
	return h.l.chunks.Servers.Missing() || h.l.chunks.Disks.Away() > 0
}

func (h trashHost) Disks() iter.Seq2[chunk.Server, []wire.Disk] {
	return func(yield func(chunk.Server, []wire.Disk) bool) {
		for s := range h.l.chunks.Servers.All() {
			if s.Connected && !yield(s.ID, s.Beat.Disks) {
				return
			}
		}
	}
}

// trashSettled is settled for a directory that may be in the trash, and for a name in it.
func (l *loop) trashSettled(q *request, dir inode.Ino, name string) bool {
	committed := func(ino inode.Ino) bool {
		w := l.waits.Group(q.again)
		l.caps.Flush(w, 0, ino, l.arrival(q))
		return !w.Waiting()
	}
	return l.trash.Settled(dir, name, committed, func(ino inode.Ino) bool { return l.settled(q, ino) })
}

// lookup finds a name that is not hidden from s.
func (s *session) lookup(l *loop, dir inode.Ino, name string) (inode.Ino, bool) {
	if hidesHistory(l.st, dir, name) && s.foreignMirror(l.st, dir) != 0 { // an import sets the class of the real one
		return s.lookupSnap(l.st, dir, name)
	}
	if ino, found := l.st.Lookup(s.shownDir(l.st, dir), name); found && !s.access().Hidden(ino) {
		return ino, true
	}
	return s.lookupSnap(l.st, dir, name)
}

// hasChunks reports whether a file has its chunks. A removed hard link first gets those of its file, and q is then
// served again, or refused.
func (l *loop) hasChunks(q *request, ino inode.Ino) bool {
	if !l.st.Trash().Hollow(ino) {
		return true
	}
	l.trash.FillLink(ino, q.again, func(err error) { l.refuse(q, err) })
	return false
}

// lookupTrash answers a Lookup of the trash in the root of a mount; false: m is another one.
func (l *loop) lookupTrash(q *request, m *wire.Lookup) bool {
	if m.Name != inode.TrashName || q.s == nil || m.Parent != q.s.root || !l.trash.Shown(m.Parent) {
		return false
	}
	l.trash.Open(m.Parent, func(ino inode.Ino, err error) {
		if err != nil {
			l.refuse(q, err)
			return
		}
		// Without D: the mount may not cache the name.
		reply := &wire.EntryReply{Found: true, DirRights: l.caps.Holds(q.s.root, q.s.id) &^ inode.D}
		l.describe(q.s, ino, reply)
		l.reply(q, reply)
	})
	return true
}

// makeRoom answers wire.MakeRoom.
func (l *loop) makeRoom(q *request, m *wire.MakeRoom) {
	if l.memoryLevel() == wire.MemoryFull { // the write may lack memory, for which the trash is not given up
		l.refuse(q, status.NoSpace)
		return
	}
	if c := state.ClassesOf(l.st).Get(m.Class); c != nil && l.chunks.Capacity.Refuses(c.Policy(class.Write)) {
		l.refuse(q, status.NoSpace)
		return
	}
	reclaim := l.trash.Reclaim
	if q.s.confined() {
		reclaim = l.trash.ReclaimMissing
	}
	reclaim(m.Bytes, func(err error) { l.respond(q, &wire.Empty{}, err) })
}

// hasRoom answers wire.HasRoom.
func (l *loop) hasRoom(q *request, m *wire.HasRoom) {
	l.respond(q, &wire.Empty{}, l.trash.CheckReclaimable(m.Bytes))
}

// withTrash makes a handler wait for version 2 of the trash.
func withTrash(h handler) handler {
	return handler{serve: func(l *loop, q *request) {
		switch ready, err := l.trash.AwaitUpgrade(q.again); {
		case err != nil:
			l.refuse(q, err)
		case ready:
			h.serve(l, q)
		}
	}}
}

func (l *loop) trashTool(q *request, user *wire.Asker) trashkeeper.Tool {
	return trashkeeper.Tool{Session: sessionID(q.s), Caller: l.caller(q, user), Request: q.once()}
}

func (l *loop) askTrashList(q *request, args wire.TrashListArgs) (*wire.TrashListReply, error) {
	return l.trash.List(l.trashTool(q, args.User), &args)
}

func (l *loop) askTrashFiles(q *request, args wire.TrashFilesArgs) (*wire.TrashFilesReply, error) {
	who := l.caller(q, nil)
	if who.Uid != 0 {
		return nil, status.Errorf(status.Perm, "only root lists the files of all users, and this credential maps it")
	}
	return l.trash.Files(who, &args)
}

func (l *loop) askTrashRestore(q *request, args *wire.TrashWorkArgs) {
	l.trash.Restore(l.trashTool(q, args.User), args, func(reply *wire.TrashWorkReply, err error) {
		if into := inode.Ino(args.Ino); args.Into && into != confine.Everywhere {
			l.confine.Restored(into)
			l.voidAfterRestore(into, func() { l.answer(q, reply, err) })
			return
		}
		l.answer(q, reply, err)
	})
}

func (l *loop) askTrashPurge(q *request, args *wire.TrashWorkArgs) {
	l.trash.Purge(l.trashTool(q, args.User), args, answerer[wire.TrashWorkReply](l, q))
}
