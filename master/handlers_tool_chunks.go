package master

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// askForget answers wire.AskForget.
func (l *loop) askForget(q *request, args *wire.ForgetArgs) {
	l.chunks.Decommission.ForgetServer(args, answerer[wire.ForgetReply](l, q))
}

// askForgetDisk answers wire.AskForgetDisk.
func (l *loop) askForgetDisk(q *request, args *wire.ForgetDiskArgs) {
	l.chunks.Decommission.ForgetDisk(args, answerer[wire.ForgetDiskReply](l, q))
}

// askMaintain answers wire.AskMaintain.
func (l *loop) askMaintain(q *request, args *wire.MaintainArgs) {
	l.chunks.Maintenance.Set(args, answerer[wire.ForgetReply](l, q))
}

// askRepair answers wire.AskRepair.
func (l *loop) askRepair(q *request, args *wire.RepairArgs) {
	if args.Owner != nil && !l.settled(q, inode.Ino(args.Ino)) {
		return
	}
	a, err := l.tree().File(args.Ino)
	switch who, _ := l.owner(q, args.User, args.Owner); {
	case err != nil:
		l.refuse(q, err)
	case !who.Owns(&a):
		l.refuse(q, status.Access)
	case !a.Extra.MayOpen(false, false):
		l.refuse(q, status.Errorf(status.Perm, "the file is immutable or append-only; root must clear that flag first"))
	default:
		l.chunks.Salvage.File(a.Ino, answerer[wire.RepairReply](l, q))
	}
}
