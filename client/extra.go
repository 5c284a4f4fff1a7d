package client

import (
	"context"
	"syscall"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// What the flags of an inode (inode.Extra) forbid is refused by the master. So nothing that they could forbid is done
// early, and only what the master does not see, or sees too late, is refused here: to open a file for writing,
// to write to it elsewhere than at its end, to cut off what was not sent yet.

// SetExtra sets some flags of an inode, and clears others. Who may is for the caller to say.
func (c *Client) SetExtra(ctx context.Context, ino inode.Ino, set, reset inode.Extra) error {
	if c.ReadOnly() {
		return status.ReadOnly
	}
	args, err := json.Marshal(wire.TreeArgs{GoalArgs: wire.GoalArgs{Ino: uint64(ino)}, Flags: &wire.FlagChange{Set: set, Clear: reset}})
	if err == nil {
		_, err = c.Ask(ctx, ino, wire.AskSetFlags, args)
	}
	return err
}

// mayOpen says whether the file can be opened with these flags of open(2). mu is held, and R.
func (n *node) mayOpen(flags uint32) error {
	cuts := flags&syscall.O_TRUNC != 0
	switch changes := cuts || flags&syscall.O_ACCMODE != syscall.O_RDONLY; {
	case changes && (n.ino.ReadOnly() || n.life.Trashed() && !n.life.KeptOpen()):
		return status.ReadOnly
	case changes && n.attr.Extra&inode.Guards != 0 && !n.attr.Extra.MayOpen(flags&syscall.O_APPEND != 0, cuts):
		return status.Perm
	}
	return nil
}

// mayWrite says whether the flags allow a write at off. What could be written anywhere before the file was made append-only
// still can, as on a local disk. mu is held, and W.
func (f *File) mayWrite(off int64) error {
	e := f.n.attr.Extra
	if !e.MayWrite() || e&inode.AppendOnly != 0 && f.flags&syscall.O_APPEND != 0 && uint64(off) < f.n.attr.Size {
		return status.Perm
	}
	return nil
}
