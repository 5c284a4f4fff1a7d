package data

import (
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Notes (wire.Note): what package client does with them.

// is says what the file is, and noteCopies whether the chunkservers may keep that for the master.
func (f *file) is() wire.Note { return wire.Note{Size: f.attr.Size, Mtime: f.attr.Mtime} }

func (f *file) noteCopies() int {
	if !f.m.w.plan.notes || !f.can(inode.W) || f.caps.Barred() || f.attr.Mtime > f.attr.Ctime {
		return 0
	}
	return min(wire.NoteReplicas, int(f.attr.Goal))
}

// moment is the time of a change: not before what the master may find in a note.
func (f *file) moment() int64 { return max(f.m.w.wall().UnixNano(), f.data.NotedTime()) }

// endNotes ends the leases whose notes say more than the file is to become. It is claimed, before and after.
func (f *file) endNotes(is wire.Note) {
	for f.caps.Holds(inode.W) && f.data.Outgrown(is) {
		f.flushDurable()
		for !f.data.AtRest() {
			f.wait()
		}
		_ = f.commit(writeback.CommitAll) // without W there are no notes any more
		for f.data.Stranded() || !f.data.Claim() {
			f.wait()
		}
	}
}
