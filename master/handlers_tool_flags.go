package master

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// askSetFlags changes the flags of an inode or of a whole tree. All mounts give up what they hold on it before, so that
// none goes on changing what must not change any more.
func (l *loop) askSetFlags(q *request, text []byte) {
	var args wire.TreeArgs
	err := decodeArgs(text, &args)
	switch {
	case err != nil:
	case args.Flags == nil:
		err = status.Errorf(status.Invalid, "no flags")
	case args.Owner != nil && !l.settled(q, inode.Ino(args.Ino)):
		return // another mount may know of another owner
	}
	if err != nil {
		l.refuse(q, err)
		return
	}
	w := l.newWalk(q, &args.GoalArgs)
	w.all, w.anyway, w.mirrored = true, true, true
	if args.Flags.Guarded {
		w.who.Dropped |= access.CapImmutable
	}
	w.meet = func(a *inode.Attr) bool {
		switch becomes := a.Extra.Change(args.Flags.Set, args.Flags.Clear, a.Kind); {
		case !w.who.MayFlag(a, becomes):
			w.reply.Denied++
		case becomes != a.Extra:
			return true
		default:
			w.reply.Unchanged++
		}
		return false
	}
	w.set = func(found []inode.Ino) state.Op {
		return &state.SetExtra{Inos: found, Set: args.Flags.Set, Clear: args.Flags.Clear}
	}
	w.begin(&args.GoalArgs)
}
