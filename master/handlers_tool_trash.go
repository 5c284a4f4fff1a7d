package master

import (
	"fmt"
	"math/rand/v2"
	"path"
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/trash"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	trashListed = 1000      // most entries of one answer
	trashPaths  = 256 << 10 // bytes of paths behind which it ends
)

// withTrash makes a question wait for version 2 of the trash.
func withTrash(answer handler) handler {
	return handler{serve: func(l *loop, q *request) {
		switch k := l.trash; {
		case l.st.Trash().Upgraded() || l.st.TrashTop() == 0:
			answer.serve(l, q)
		case k.upgraded():
			k.whenFilled(func() { l.later(q.again) })
		default:
			l.refuse(q, status.Errorf(status.Again, "a master is of an earlier version, or has not been heard of; "+
				"until all are upgraded, use ls, mv and rm in %s", inode.TrashName))
		}
	}}
}

// trashQuery is what a question asks about in a directory.
func trashQuery(l *loop, q *request, dir uint64, user *wire.Asker, only *wire.TrashChoice) (trash.Query, error) {
	query := trash.Query{State: l.st, Caller: l.caller(q, user), Dir: inode.Ino(dir)}
	if a, ok := l.st.Attr(query.Dir); !ok || a.Kind != inode.Dir {
		return query, l.missing(query.Dir, status.NotDir)
	}
	if only == nil {
		return query, nil
	}
	if _, err := path.Match(only.Name, ""); err != nil {
		return query, status.Errorf(status.Invalid, "pattern %q: %v", only.Name, err)
	}
	query.Filter = trash.Filter{Name: only.Name, Owner: only.Owner, Kind: only.Kind, After: only.After, Before: only.Before}
	query.Selection = state.Selection{At: only.At, All: only.Every}
	return query, nil
}

// askTrashList answers wire.AskTrashList. The place where it goes on is the number of a plan.
func askTrashList(l *loop, q *request, args wire.TrashListArgs) (*wire.TrashListReply, error) {
	query, err := trashQuery(l, q, args.Ino, args.User, &wire.TrashChoice{
		Name: args.Name, Owner: args.Owner, Kind: args.Kind, After: args.After, Before: args.Before, At: args.At,
	})
	if err != nil {
		return nil, err
	}
	query.Path = args.Path
	plans := &l.trash.plans
	key := func(place wire.DirPlace) planKey {
		return planKey{sessionID(q.s), query.Caller.Uid, fmt.Sprint(query.Caller.Top(), place)}
	}
	var plan *trashPlan
	if len(args.From) == 0 {
		plan = plans.begin(trash.List(query, args.Inside))
	} else if plan = plans.resume(key(args.From[0])); plan == nil {
		return nil, status.Errorf(status.Stale, "the listing has paused for too long, or another master leads; begin again")
	}
	if args.Max <= 0 || args.Max > trashListed {
		args.Max = trashListed
	}
	reply := &wire.TrashListReply{Entries: []wire.TrashEntry{}}
	for looked, bytes := 0, 0; looked < trashLooked && bytes < trashPaths && len(reply.Entries) < args.Max; looked++ {
		step, more := plan.next()
		if !more || step.Err != nil {
			plans.end(plan)
			return reply, step.Err
		}
		if step.Entry.Ino != 0 {
			reply.Entries, bytes = append(reply.Entries, listed(l.st, &step)), bytes+len(step.Path)
		}
	}
	reply.Next = []wire.DirPlace{{Ino: args.Ino, Cookie: uint64(rand.Uint32())}}
	plans.park(plan, key(reply.Next[0]), l.now)
	return reply, nil
}

// listed describes the entry of a step for tools.
func listed(st *state.State, step *trash.Step) wire.TrashEntry {
	e := &step.Entry
	a, _ := st.Attr(e.Ino)
	by := st.Trash().RemovedBy(e)
	out := wire.TrashEntry{
		Ino: uint64(e.Ino), Path: step.Path, Kind: trash.Kind(a.Kind), Mode: a.Mode, Uid: a.Uid, Gid: a.Gid, Size: a.Size, Inodes: 1,
		Removed: e.Removed, Expires: e.Expires, Open: len(st.Holds(e.Ino)) > 0,
		Cause: e.Cause.String(), ByPid: by.Pid, ByCommand: by.Command, ByHost: by.Host, ByMount: by.Mount,
	}
	if e.Was != e.Name {
		out.Was = e.Was
	}
	if e.Role == state.RemovedLink {
		file, _ := st.Attr(e.Target)
		out.Ino, out.Link, out.Mode = uint64(e.Target), out.Ino, file.Mode
	}
	if by.Known {
		out.ByUid = &by.Uid
	}
	if c, isDir := st.Counters(e.Ino); isDir {
		out.Size, out.Inodes = c.Length, c.Inodes+1
	}
	return out
}

// askTrashFiles answers wire.AskTrashFiles.
func askTrashFiles(l *loop, q *request, args wire.TrashFilesArgs) (*wire.TrashFilesReply, error) {
	r := &wire.TrashFilesReply{Files: []wire.TrashFile{}}
	top := l.caller(q, nil).Top()
	above := strings.TrimPrefix(l.st.PathOf(top)+"/", "/")
	meet := func(ino inode.Ino) {
		home, a := strings.TrimPrefix(l.st.Restored(ino), above), l.attr(ino)
		e, known := l.st.Trash().Entry(ino)
		if home == "" || a.Kind == inode.Dir || known && e.Role != state.RemovedFile || !l.st.Below(ino, l.st.TrashOf(top)) {
			return
		}
		f := wire.TrashFile{
			Ino: uint64(ino), Home: home, Mode: a.Mode, Uid: a.Uid, Gid: a.Gid, Size: a.Size, Blocks: a.Blocks,
			Atime: a.Atime, Mtime: a.Mtime, Ctime: a.Ctime,
		}
		l.st.Names(ino, func(dir inode.Ino, name string) {
			if f.Dir == 0 {
				f.Dir, f.Name = uint64(dir), name
			}
		})
		r.Files = append(r.Files, f)
	}
	if len(args.Inos) > 0 {
		for _, ino := range args.Inos[:min(len(args.Inos), trashListed)] {
			meet(inode.Ino(ino))
		}
		return r, nil
	}
	parts := max(args.Parts, 1)
	if args.Part >= parts {
		return nil, status.Errorf(status.Invalid, "part %d of %d", args.Part, parts)
	}
	r.Next = l.st.TrashFiles(args.Part, parts, args.From, trashLooked, func(ino inode.Ino) bool {
		meet(ino)
		return len(r.Files) < trashListed
	})
	return r, nil
}
