package master

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// askPaths lists the names of an inode that the caller could find.
func (l *loop) askPaths(q *request, args wire.PathsArgs) (*wire.PathsReply, error) {
	who, ino := l.caller(q, args.User), inode.Ino(args.Ino)
	below := cmp.Or(inode.Ino(args.Below), who.Top())
	top := strings.TrimSuffix(l.st.PathOf(below), "/") + "/"
	reply := &wire.PathsReply{Ino: args.Ino, Paths: []string{}, Checked: args.User != nil}
	if ino == below {
		reply.Paths = append(reply.Paths, "")
		return reply, nil
	}
	for _, path := range who.Paths(l.st, ino, math.MaxInt) {
		if rest, ok := strings.CutPrefix(path, top); ok {
			reply.Paths = append(reply.Paths, rest)
		}
	}
	switch {
	case len(reply.Paths) > 0:
		return reply, nil
	case l.st.Within(ino, below):
		return nil, status.Access
	}
	return nil, status.NotFound
}

// maxSustained bounds the files of one answer.
const maxSustained = 10000

// askSustained lists what was removed and is open. A mount of a subdirectory learns only of mounts at or below its root.
func (l *loop) askSustained(q *request, args wire.SustainedArgs) (*wire.SustainedReply, error) {
	who := l.caller(q, &wire.Asker{Root: args.Root})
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
