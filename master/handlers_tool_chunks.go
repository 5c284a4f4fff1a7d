package master

import (
	"fmt"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// askForget answers wire.AskForget.
func (l *loop) askForget(q *request, args *wire.ForgetArgs) {
	l.chunks.Decommission.ForgetServer(args, recordingAnswerer(l, q, func(r *wire.ForgetReply) wire.Event {
		return wire.Event{Kind: wire.EventServerForgotten, Subject: r.Addr, ID: r.ID, Text: givenUp(r.Lost)}
	}))
}

// askForgetDisk answers wire.AskForgetDisk.
func (l *loop) askForgetDisk(q *request, args *wire.ForgetDiskArgs) {
	l.chunks.Decommission.ForgetDisk(args, recordingAnswerer(l, q, func(r *wire.ForgetDiskReply) wire.Event {
		return wire.Event{Kind: wire.EventDiskForgotten, Subject: r.Addr + ":" + r.Path, ID: r.Disk, Text: givenUp(r.Lost)}
	}))
}

// askDiscardLogs answers wire.AskDiscardLogs.
func (l *loop) askDiscardLogs(q *request, args *wire.DiscardLogsArgs) {
	l.chunks.Logs.Discard(args, q.by(), answerer[wire.Empty](l, q))
}

// askUnknown answers wire.AskUnknown.
func (l *loop) askUnknown(q *request, args *wire.UnknownArgs) {
	answer := answerer[wire.UnknownReply](l, q)
	if args.Remove {
		answer = recordingAnswerer(l, q, func(r *wire.UnknownReply) wire.Event {
			text := fmt.Sprintf("%d chunks with %s", r.Chunks, units.Bytes(r.Bytes))
			return wire.Event{Kind: wire.EventUnknownRemoved, Subject: "cluster", Text: text}
		})
	}
	l.chunks.Unknown.Ask(args, answer)
}

// askMaintain answers wire.AskMaintain.
func (l *loop) askMaintain(q *request, args *wire.MaintainArgs) {
	answer := recordingAnswerer(l, q, func(r *wire.ForgetReply) wire.Event {
		e := wire.Event{Kind: wire.EventMaintenanceBegun, Subject: r.Addr, ID: r.ID}
		if !args.On {
			e.Kind = wire.EventMaintenanceEnded
		} else if args.Seconds > 0 {
			e.Text = "for " + time.Duration(args.Seconds*float64(time.Second)).String()
		}
		return e
	})
	l.chunks.Maintenance.Set(args, func(r *wire.ForgetReply, err error) {
		if err == nil && args.On {
			r.Warning = l.chunks.MaintenanceRisk()
		}
		answer(r, err)
	})
}

// askLimits answers wire.AskLimits.
func (l *loop) askLimits(q *request, args *wire.LimitsArgs) {
	l.chunks.Limits.Change(args, q.by(), answerer[wire.Limits](l, q))
}

// askRepair answers wire.AskRepair.
func (l *loop) askRepair(q *request, args *wire.RepairArgs) {
	if ino := inode.Ino(args.Ino); args.Owner != nil && !l.settled(q, ino) || !l.openedSettled(q, ino) {
		return
	}
	a, err := l.tree().File(args.Ino)
	switch who, _ := l.owner(q, args.User, args.Owner); {
	case err != nil:
		l.refuse(q, err)
	case a.Ino.ReadOnly() && q.s != nil:
		l.refuse(q, status.Errorf(status.ReadOnly, "no mount changes a snapshot; the administrator can run "+
			"'varve filerepair varve:/PATH' with the path that 'varve missing' shows"))
	case !who.Owns(&a):
		l.refuse(q, status.Access)
	case !a.Ino.ReadOnly() && !a.Extra.MayOpen(false, false):
		l.refuse(q, status.Errorf(status.Perm, "the file is immutable or append-only; root must clear that flag first"))
	case args.Scrub:
		l.chunks.Salvage.Scrub(a.Ino, args.From, answerer[wire.RepairReply](l, q))
	default:
		l.chunks.Salvage.File(a.Ino, q.once(), func(r *wire.RepairReply, err error) {
			if args.Partial && status.CodeOf(err) == status.Again && r.Erased+r.Repaired > 0 {
				r.Waits, err = err.Error(), nil
			}
			l.answer(q, r, err)
		})
	}
}
