package client

import (
	"time"

	"github.com/varvefs/varve/client/internal/saved"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/memtable"
	"github.com/varvefs/varve/status"
)

// With Config.State a client keeps for its successor what it has promised to the kernel and to programs. A node is
// saved whenever its lock is released, and so before anything is answered that follows from a change.

// ErrWritesLost is the error of a file whose last writes were not durable when an earlier process of the mount died.
// Files that were open then fail with it until they are closed; of others the next Sync does. So it does if writes
// were given up and no Sync has reported that; then reads fail, too. Its code is status.IO.
var ErrWritesLost = status.Errorf(status.IO, "changes were lost in an outage or a crash of the mount; close the file and open it again")

// savedNode is a node's place in the state. It is guarded by node.mu.
type savedNode struct {
	key      memtable.Key
	record   *saved.Inode // nil: it needs none
	mark     *inode.Ino   // in Client.marks; nil: it has none
	unlogged bool         // see saved.Unlogged

	writes, durable uint64 // counts of changes of its bytes
}

// savedFile is a File's place in the state. It is guarded by node.mu, but for key.
type savedFile struct {
	key    memtable.Key
	record *saved.File // nil: there is no state, or it is closed
}

// save brings the node's record up to date. mu is held.
func (n *node) save(state *saved.State) {
	var flags saved.InodeFlags
	if n.dirty() || n.volatile() {
		flags |= saved.Dirty
	}
	if n.loss.unreported() && !n.life.Freed() {
		flags |= saved.Failed
	}
	if n.loss.state == lossFailsReads {
		flags |= saved.FailsReads
	}
	if n.saved.unlogged {
		flags |= saved.Unlogged
	}
	if n.loss.state == lossOfEarlier {
		flags |= saved.Earlier
	}
	if n.life.HeldForKernel() {
		flags |= saved.Held
	}
	n.setMark(flags&(saved.Dirty|saved.Failed) != 0)
	if n.saved.record == nil {
		if flags == 0 && n.proto.Claim() == 0 {
			return
		}
		n.saved.key, n.saved.record = state.Inodes.Add(saved.Inode{Ino: n.ino})
	}
	r := n.saved.record
	r.Flags, r.Rights, r.Mode = flags, uint8(n.proto.Claim()), n.attr.Mode
	if n.known || n.dir != nil && !n.dir.names.Empty() {
		r.Until = state.Session.Lease.Load()
	}
}

// dirty reports whether the death of this process would lose a write. mu is held.
func (n *node) dirty() bool {
	s, d := &n.saved, n.data
	if s.durable != s.writes && (n.life.Freed() || !d.Undelivered() && !d.Stranded() && d.Durable(d.Stamp()) && d.Counted()) &&
		n.c.ctx.Err() == nil { // a client that ends drops its unanswered commits
		s.durable = s.writes
	}
	return s.durable != s.writes
}

// volatile reports whether the death of this process would lose async operations, since the mount has no intent log. It
// makes them only on files that have never had a name. mu is held.
func (n *node) volatile() bool {
	return n.c.cfg.Intents == "" && !n.life.Freed() && (n.proto.Async.Any() || n.data != nil && n.data.Intends())
}

// lendName returns ttl when a successor would know that the kernel may have a name, and else 0.
func (c *Client) lendName(dir inode.Ino, name string, ttl time.Duration) time.Duration {
	if s := c.state; s != nil && ttl > 0 && !s.Names.Add(dir, name, s.Session.Lease.Load()) {
		return 0
	}
	return ttl
}

// Key names the File in Client.Inherited of a successor. It is 0 without Config.State.
func (f *File) Key() uint64 { return uint64(f.saved.key) }

// saveOpen gives a new File its record. n.mu is held.
func (f *File) saveOpen() {
	if state := f.c.state; state != nil {
		f.saved.key, f.saved.record = state.Files.Add(saved.File{Ino: f.n.ino, Open: f.flags, Kind: uint8(f.n.attr.Kind)})
		f.save()
	}
}

// saveClose undoes saveOpen. n.mu is held.
func (f *File) saveClose() {
	if f.saved.record != nil {
		f.saved.record = nil
		f.c.state.Files.Remove(f.saved.key)
	}
}

// save brings the File's record up to date. n.mu is held.
func (f *File) save() {
	r, x := f.saved.record, &f.fence
	if r == nil {
		return
	}
	flags := r.Flags & saved.Reported
	if x.lost.Load() {
		flags |= saved.Fenced
	}
	if x.lostWrites {
		flags |= saved.LostWrites
	}
	if x.anyOwner || x.owners != nil && len(*x.owners) > 0 {
		flags |= saved.Locker
	}
	if f.cursor.toWrite {
		flags |= saved.Warned
	}
	if f.late {
		flags |= saved.Removed
	}
	r.Flags, r.Thread, r.Error = flags, x.thread, uint32(status.CodeOf(f.behind()))
}

// reporting must precede the clearing of a failure.
func (s *savedFile) reporting() {
	if s.record != nil {
		s.record.Flags |= saved.Reported
	}
}
