package client

import (
	"context"
	"slices"

	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/class"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// What a Sync would tell the master goes with the last write, where that can be (see package writeback).

// is says what the master, or the chunkservers, must know of the file as it is. mu is held.
func (n *node) is() wire.Note { return wire.Note{Size: n.attr.Size, Mtime: n.attr.Mtime} }

// noteCopies is how many copies a chunk must have that keeps a note of the file as it is; 0: there must be none,
// since the master has to learn more than that. mu is held.
func (n *node) noteCopies() int {
	if !n.c.ses.Notes() || !n.can(inode.W) || n.dead || n.early > 0 || n.caps.Barred() {
		return 0
	}
	if n.attr.Mtime > n.attr.Ctime {
		return 0 // it was set to the future: the next write takes it back
	}
	return class.Of(n.attr.Goal).Quorum(wire.NoteReplicas)
}

// haveNotes reports whether all chunkservers of a chunk are connected and store notes.
func haveNotes(conns []*link.Conn) bool {
	return !slices.ContainsFunc(conns, func(conn *link.Conn) bool { return !conn.Has(wire.Notes) })
}

// becomes says what size and time of writing are after a SetAttr. mu is held.
func (n *node) becomes(set *wire.SetAttr) wire.Note {
	is := n.is()
	if set.Valid&wire.SetSize != 0 {
		is = wire.Note{Size: set.Size, Mtime: n.moment()}
	}
	if set.Valid&wire.SetMtime != 0 {
		is.Mtime = set.Mtime
	}
	return is
}

// moment is the time of a change of the content: not before what the master may find in a note. mu is held.
func (n *node) moment() int64 {
	now := n.c.wallTime()
	if n.data != nil {
		now = max(now, n.data.NotedTime())
	}
	return now
}

// endNotes ends the leases of chunks whose notes would undo a change, after which the file is as told, if
// this mount died, or whose bytes would count twice in a quota that the master asks for more. The caller has claimed the file and keeps others from writing; after an error it is not
// claimed any more. n.mu is held before and after.
func (d *fileData) endNotes(ctx context.Context, is wire.Note) error {
	n := d.n
	for !n.dead && n.holdsW() && (d.Outgrown(is) || is.Size > n.attr.Size && d.bill.owes()) {
		err := d.flushDurable(ctx)
		for err == nil && !n.dead && !d.AtRest() {
			err = n.await(ctx)
		}
		if err != nil {
			d.Unclaim()
			n.dispatch()
			return err
		}
		n.mu.Unlock()
		err = n.c.commit(ctx, []*node{n}, writeback.CommitAll)[0]
		n.mu.Lock()
		if err != nil && status.CodeOf(err) != status.NoLease { // else W is lost, and the notes with it
			return err
		}
		for d.Stranded() || !d.Claim() {
			if err := n.await(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}
