package fileproto

import (
	"context"

	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Where possible, an fsync sends size and mtime as a wire.Note with its last write, instead of committing them at the
// master (see package writeback).

// Is returns the file's current size and mtime as a wire.Note.
func (f *Inode) Is() wire.Note { return wire.Note{Size: f.attr.Size, Mtime: f.attr.Mtime} }

// NoteCopies returns how many replicas a chunk needs for a wire.Note to replace the commit of an fsync. It returns 0 if
// no note may be used, as when the master has to learn more than size and mtime.
func (f *Inode) NoteCopies() int {
	if !f.Can(inode.W) || f.life.Freed() || f.Async.Any() || f.caps.Barred() {
		return 0
	}
	if f.attr.Mtime > f.attr.Ctime {
		return 0 // mtime was set to the future, and the next write will lower it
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

// Moment returns the mtime for a change of the contents: the current time, but not earlier than any wire.Note that the
// master may find.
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

// Touch updates size, mtime and ctime after a write under W that ends at offset end.
func (f *Inode) Touch(end uint64) {
	a := f.attr
	f.cached.version = 0
	f.data.Changed(f.m.Host.Now(), end > a.Size)
	a.Size, a.Mtime = max(a.Size, end), f.Moment()
	a.Ctime = max(a.Ctime, a.Mtime)
}

// endNotes ends the file's chunk leases before a change to the size and mtime in is. It does so if their notes would
// undo the change after a crash of this mount, or if their bytes would count twice in a quota. The caller has claimed
// the file and keeps writers out; after an error the file is no longer claimed.
func (f *Inode) endNotes(ctx context.Context, is wire.Note) error {
	d := f.data
	for !f.life.Freed() && f.holdsW() && (d.Outgrown(is) || is.Size > f.attr.Size && f.owner.Owes()) {
		err := f.FlushDurable(ctx)
		for err == nil && !f.life.Freed() && !d.AtRest() {
			err = f.Wait(ctx)
		}
		if err != nil {
			d.Unclaim()
			return err
		}
		err = f.Commit(ctx, writeback.CommitAll)
		if err != nil && status.CodeOf(err) != status.NoLease { // NoLease: W is lost, and the notes with it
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
