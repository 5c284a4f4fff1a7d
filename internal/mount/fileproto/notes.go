package fileproto

import (
	"context"

	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// What an fsync would tell the master goes with the last write, where that can be (see package writeback).

// Is returns what the master, or the chunkservers, must know of the file as it is.
func (f *Inode) Is() wire.Note { return wire.Note{Size: f.attr.Size, Mtime: f.attr.Mtime} }

// NoteCopies is how many copies a chunk must have that keeps a note of the file as it is; 0: there must be none, since
// the master has to learn more than that.
func (f *Inode) NoteCopies() int {
	if !f.Can(inode.W) || *f.dead || f.owner.Presence().Async || f.caps.Barred() {
		return 0
	}
	if f.attr.Mtime > f.attr.Ctime {
		return 0 // it was set to the future: the next write takes it back
	}
	return f.owner.Notes()
}

// Becomes returns size and mtime after a SetAttr.
func (f *Inode) Becomes(set *wire.SetAttr) wire.Note {
	is := f.Is()
	if set.Valid&wire.SetSize != 0 {
		is = wire.Note{Size: set.Size, Mtime: f.Moment()}
	}
	if set.Valid&wire.SetMtime != 0 {
		is.Mtime = set.Mtime
	}
	return is
}

// Moment is the time of a change of the content: not before what the master may find in a note.
func (f *Inode) Moment() int64 {
	now := f.m.Host.Wall()
	if f.data != nil {
		now = max(now, f.data.NotedTime())
	}
	if f.caps.Shared() {
		now = max(now, f.attr.Mtime+1, f.share.earliest)
	}
	return now
}

// Touch notes that bytes before end have changed under W. The file reaches at least that far.
func (f *Inode) Touch(end uint64) {
	a := f.attr
	f.cached.version = 0
	f.data.Changed(f.m.Host.Now(), end > a.Size)
	a.Size, a.Mtime = max(a.Size, end), f.Moment()
	a.Ctime = max(a.Ctime, a.Mtime)
}

// endNotes ends the leases of chunks before a change after which the file is as told: if their notes would undo it
// after the death of this mount, or their bytes would count twice in a quota. The caller has claimed the file and keeps
// writers out; after an error it is not claimed any more.
func (f *Inode) endNotes(ctx context.Context, is wire.Note) error {
	d := f.data
	for !*f.dead && f.holdsW() && (d.Outgrown(is) || is.Size > f.attr.Size && f.owner.Owes()) {
		err := f.FlushDurable(ctx)
		for err == nil && !*f.dead && !d.AtRest() {
			err = f.Wait(ctx)
		}
		if err != nil {
			d.Unclaim()
			return err
		}
		err = f.Commit(ctx, writeback.CommitAll)
		if err != nil && status.CodeOf(err) != status.NoLease { // else W is lost, and the notes with it
			return err
		}
		for d.Stranded() || !d.Claim() {
			if err := f.Wait(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}
