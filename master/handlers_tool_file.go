package master

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/statino"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/chunks"
	"github.com/varvefs/varve/master/internal/confine"
	"github.com/varvefs/varve/master/internal/inspect"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// tree is the loop's state as package inspect sees it.
func (l *loop) tree() inspect.Tree { return inspect.Tree{State: l.st, Replicas: l.chunks.Replicas} }

// aboutInode is the handler of a question that package inspect answers.
func aboutInode[Answer any](f func(inspect.Tree, *access.Caller, wire.InoArgs) (*Answer, error)) handler {
	return askLater(func(l *loop, q *request, args *wire.InoArgs) {
		if l.openedSettled(q, inode.Ino(args.Ino)) {
			answer, err := f(l.tree(), l.caller(q, args.User), *args)
			l.answer(q, answer, err)
		}
	})
}

// openedSettled is settled for a file that a tool has opened on a mount: the open has left a writer its W.
func (l *loop) openedSettled(q *request, ino inode.Ino) bool {
	return q.s == nil || l.attr(ino).Kind != inode.File || l.settled(q, ino)
}

// askDirInfo answers wire.AskDirInfo. It walks a directory in a snapshot, as far as the caller may list it.
func (l *loop) askDirInfo(q *request, args *wire.InoArgs) {
	if !l.openedSettled(q, inode.Ino(args.Ino)) {
		return
	}
	info, err := l.tree().DirInfo(l.caller(q, args.User), *args)
	if err != nil || info.File || !inode.Ino(args.Ino).ReadOnly() {
		l.answer(q, info, err)
		return
	}
	below := &wire.GoalArgs{User: args.User, From: []wire.DirPlace{{Ino: args.Ino}}}
	w, linked := l.newWalk(q, below), map[inode.Ino]bool{}
	w.all, w.ended = true, func() { l.answer(q, info, nil) }
	w.meet = func(a *inode.Attr) bool {
		if c, _ := l.st.Own(a.Ino); !linked[a.Ino] {
			inspect.AddCounters(info, &c)
		}
		if a.Nlink > 1 && a.Kind != inode.Dir {
			linked[a.Ino] = true
		}
		return false
	}
	w.begin(below)
}

// askPaths answers wire.AskPaths.
func (l *loop) askPaths(q *request, args wire.PathsArgs) (*wire.PathsReply, error) {
	if args.Typed {
		ino := state.ByStatIno(l.st, statino.Numbering{Narrow: args.Inode32}, args.Ino)
		if !q.s.access().Reaches(ino) {
			return nil, status.NotFound
		}
		args.Ino = uint64(ino)
	}
	return l.tree().Paths(l.caller(q, args.User), args)
}

// askCutOff answers wire.AskCutOff.
func (l *loop) askCutOff(args wire.CutOffArgs) (*wire.CutOffReply, error) {
	return l.tree().CutOff(args, chunks.ScanStep), nil
}

// maxSustained bounds the files of one answer.
const maxSustained = 10000

// askSustained lists what was removed and is open. A mount of a subdirectory learns only of mounts at or below its root.
func (l *loop) askSustained(q *request, args wire.SustainedArgs) (*wire.SustainedReply, error) {
	who := l.caller(q, &wire.Asker{Root: args.Root})
	if user := q.s.access().Asker(confine.AskerOf(args.Owner, nil)); user != nil && user.Uid != 0 {
		args.Owner = &user.Uid
	}
	seen := func(id uint64) bool {
		s := l.sessions[id]
		return who.Top() == inode.Root || s != nil && who.Inside(s.root)
	}
	reply := &wire.SustainedReply{Files: []wire.SustainedFile{}}
	l.st.Orphans(func(ino inode.Ino, holds []uint64) bool {
		a := l.attr(ino)
		if args.Owner != nil && a.Uid != *args.Owner || !slices.ContainsFunc(holds, seen) {
			return true
		}
		f := wire.SustainedFile{Ino: uint64(ino), Uid: a.Uid, Size: a.Size, Mounts: []string{}}
		for _, id := range holds {
			if s, ok := l.st.Session(id); ok && seen(id) {
				f.Mounts = append(f.Mounts, s.Host+":"+s.Mount)
			}
		}
		reply.Files = append(reply.Files, f)
		return len(reply.Files) < maxSustained
	})
	return reply, nil
}
