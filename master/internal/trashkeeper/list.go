package trashkeeper

import (
	"fmt"
	"math/rand/v2"
	"path"
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/trash"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	maxListed    = 1000      // entries of one answer
	maxPathBytes = 256 << 10 // an answer ends when its paths are longer
)

// Tool is where a request comes from.
type Tool struct {
	Session uint64 // of the mount that it came through; 0: none
	Caller  *access.Caller
	Request pipeline.Request
}

// query makes the query for what a tool has chosen in a directory. only may be nil.
func (k *Keeper) query(who *access.Caller, dir uint64, only *wire.TrashChoice) (trash.Query, error) {
	query := trash.Query{State: k.st, Caller: who, Dir: inode.Ino(dir)}
	switch a, exists := k.st.Attr(query.Dir); {
	case !exists:
		return query, status.Errorf(status.Stale, "inode %d", dir)
	case a.Kind != inode.Dir:
		return query, status.NotDir
	}
	if only == nil {
		return query, nil
	}
	if _, err := path.Match(only.Name, ""); err != nil {
		return query, status.Errorf(status.Invalid, "pattern %q: %v", only.Name, err)
	}
	query.Filter = trash.Filter{
		Name: only.Name, Owner: only.Owner, Kind: only.Kind, After: only.After, Before: only.Before,
	}
	query.Selection = state.Selection{At: only.At, All: only.Every}
	return query, nil
}

// List answers wire.AskTrashList. The place where a listing continues is the number of its parked plan.
func (k *Keeper) List(from Tool, args *wire.TrashListArgs) (*wire.TrashListReply, error) {
	query, err := k.query(from.Caller, args.Ino, &wire.TrashChoice{
		Name: args.Name, Owner: args.Owner, Kind: args.Kind, After: args.After, Before: args.Before, At: args.At,
	})
	if err != nil {
		return nil, err
	}
	query.Path = args.Path
	plans := &k.plans
	key := func(place wire.DirPlace) planKey {
		return planKey{from.Session, query.Caller.Uid, fmt.Sprint(query.Caller.Top(), place)}
	}
	var p *plan
	if len(args.From) == 0 {
		p = plans.begin(trash.List(query, args.Inside))
	} else if p = plans.resume(key(args.From[0])); p == nil {
		return nil, status.Errorf(status.Stale, "the listing has paused for too long, or another master leads; begin again")
	}
	limit := args.Max
	if limit <= 0 || limit > maxListed {
		limit = maxListed
	}
	reply := &wire.TrashListReply{Entries: []wire.TrashEntry{}}
	for looked, bytes := 0, 0; looked < StepsPerTurn && bytes < maxPathBytes && len(reply.Entries) < limit; looked++ {
		step, more := p.next()
		if !more || step.Err != nil {
			plans.end(p)
			return reply, step.Err
		}
		if step.Entry.Ino != 0 {
			reply.Entries, bytes = append(reply.Entries, listed(k.st, &step)), bytes+len(step.Path)
		}
	}
	reply.Next = []wire.DirPlace{{Ino: args.Ino, Cookie: uint64(rand.Uint32())}}
	plans.park(p, key(reply.Next[0]), k.host.Now())
	return reply, nil
}

// listed describes the entry of a step for tools.
func listed(st *state.State, step *trash.Step) wire.TrashEntry {
	e := &step.Entry
	a, _ := st.Attr(e.Ino)
	by := st.Trash().RemovedBy(e)
	out := wire.TrashEntry{
		Ino: uint64(e.Ino), Path: step.Path, Kind: trash.Kind(a.Kind),
		Mode: a.Mode, Uid: a.Uid, Gid: a.Gid, Size: a.Size, Inodes: 1,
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

// Files answers wire.AskTrashFiles.
func (k *Keeper) Files(who *access.Caller, args *wire.TrashFilesArgs) (*wire.TrashFilesReply, error) {
	r, top := &wire.TrashFilesReply{Files: []wire.TrashFile{}}, who.Top()
	above := strings.TrimPrefix(k.st.PathOf(top)+"/", "/")
	visit := func(ino inode.Ino) {
		home := strings.TrimPrefix(k.st.Restored(ino), above)
		a, _ := k.st.Attr(ino)
		e, known := k.st.Trash().Entry(ino)
		if home == "" || a.Kind == inode.Dir || known && e.Role != state.RemovedFile ||
			!k.st.Below(ino, k.st.TrashOf(top)) || k.st.Trash().Hides(trash.ViewOf(who), ino) {
			return
		}
		f := wire.TrashFile{
			Ino: uint64(ino), Home: home, Mode: a.Mode, Uid: a.Uid, Gid: a.Gid, Size: a.Size, Blocks: a.Blocks,
			Atime: a.Atime, Mtime: a.Mtime, Ctime: a.Ctime,
		}
		k.st.Names(ino, func(dir inode.Ino, name string) {
			if f.Dir == 0 {
				f.Dir, f.Name = uint64(dir), name
			}
		})
		r.Files = append(r.Files, f)
	}
	if len(args.Inos) > 0 {
		for _, ino := range args.Inos[:min(len(args.Inos), maxListed)] {
			visit(inode.Ino(ino))
		}
		return r, nil
	}
	parts := max(args.Parts, 1)
	if args.Part >= parts {
		return nil, status.Errorf(status.Invalid, "part %d of %d", args.Part, parts)
	}
	r.Next = k.st.TrashFiles(args.Part, parts, args.From, StepsPerTurn, func(ino inode.Ino) bool {
		visit(ino)
		return len(r.Files) < maxListed
	})
	return r, nil
}
