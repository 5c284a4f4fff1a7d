package nameproto

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/internal/mount/lifecycle"
)

// CommitFiles is the most files of one wire.Commit.
const CommitFiles = 1024

// longestPause is between two passes of CommitWrites. A second pass follows a failed replica, or a Commit in flight.
const longestPause = 20 * time.Millisecond

// Unsynced is how far a file was written at some moment.
type Unsynced struct {
	Ino         inode.Ino
	stamp, size uint64
}

// Unsynced lists all files that NeedSync.
func (m *Mount) Unsynced() []Unsynced { return m.unsynced((*Inode).NeedsSync) }

// unsynced is unsyncedOf for all files that are being written.
func (m *Mount) unsynced(want func(*Inode) bool) []Unsynced {
	files := m.Host.Writing()
	defer unpin(files)
	return unsyncedOf(files, want)
}

// unsyncedOf lists the files that want accepts under their locks.
func unsyncedOf(files []*Inode, want func(*Inode) bool) (list []Unsynced) {
	for _, n := range files {
		n.locked(func() {
			if want(n) {
				list = append(list, Unsynced{n.Ino(), n.Data().Stamp(), n.Attr().Size})
			}
		})
	}
	return list
}

func unpin(files []*Inode) {
	for _, n := range files {
		n.owner.Unpin()
	}
}

// NeedsSync reports whether a disk or the master lacks bytes or attributes of the file.
func (n *Inode) NeedsSync() bool { return n.Life().KeepsWrites() && n.undelivered() }

// undelivered is NeedsSync that also counts a file that may be freed.
func (n *Inode) undelivered() bool {
	return n.Data() != nil && !n.Life().Freed() && (n.owner.Dirty() || n.Data().Undelivered())
}

// CommitWrites makes writes durable, with one Sync for each chunkserver and one Commit for many files. It fails only
// when ctx or the mount ends.
//
// Revocations may wait for it. So it waits for no async operation but the files' creation, and leaves out a file that
// has lost W, which may come back only after such a revocation.
func (m *Mount) CommitWrites(ctx context.Context, writes []Unsynced) error {
	left := make(map[*Inode]Unsynced, len(writes))
	for _, w := range writes {
		n := m.Host.Pin(w.Ino)
		earlier, twice := left[n]
		if left[n] = (Unsynced{w.Ino, max(w.stamp, earlier.stamp), max(w.size, earlier.size)}); twice {
			n.owner.Unpin()
		}
	}
	files := slices.SortedFunc(maps.Keys(left), func(a, b *Inode) int { return cmp.Compare(a.Ino(), b.Ino()) })
	defer unpin(slices.Clone(files))
	for pause := time.Millisecond; ; pause = min(2*pause, longestPause) {
		if err := m.commitOnce(ctx, files, left); err != nil {
			return err
		}
		if files = slices.DeleteFunc(files, func(n *Inode) bool { return n.reached(left[n]) }); len(files) == 0 {
			return nil
		}
		if m.Host.Sleep(ctx, pause); ctx.Err() != nil || m.Life.Err() != nil {
			return caller.Error(ctx)
		}
	}
}

// commitOnce is one pass of CommitWrites.
func (m *Mount) commitOnce(ctx context.Context, files []*Inode, writes map[*Inode]Unsynced) error {
	m.Host.SendAsync()
	if err := each(files, func(n *Inode) error { return n.AwaitMade(ctx) }); err != nil {
		return err
	}
	all := protosOf(files, func(*Inode) bool { return true })
	m.Host.Send(all)
	if err := each(files, func(n *Inode) error { return n.awaitAccepted(ctx, writes[n]) }); err != nil {
		return err
	}
	m.Host.Sync(all)
	for batch := range slices.Chunk(files, CommitFiles) {
		claimed := protosOf(batch, func(n *Inode) bool { return n.claimFor(writes[n]) })
		_ = m.Commit(ctx, claimed, writeback.CommitNews) // each file acts on its own result
	}
	return nil
}

// protosOf lists the files that want accepts, as package fileproto takes them.
func protosOf(files []*Inode, want func(*Inode) bool) (list []*fileproto.Inode) {
	for _, n := range files {
		if want(n) {
			list = append(list, &n.Inode)
		}
	}
	return list
}

// each calls do for files under their locks, until it fails.
func each(files []*Inode, do func(*Inode) error) (err error) {
	for i := 0; err == nil && i < len(files); i++ {
		files[i].locked(func() { err = do(files[i]) })
	}
	return err
}

// awaitAccepted waits until the replicas have w. That goes for a file that was removed meanwhile, too: the removal may be
// queued behind the operation that publishes w, and a crash can come between the two.
func (n *Inode) awaitAccepted(ctx context.Context, w Unsynced) error {
	for n.committable() && !n.Data().Settled(w.stamp) {
		if n.Life().State() == lifecycle.MaybeFreed {
			n.Life().Exists()
			n.Data().Push()
		}
		if err := n.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// committable reports whether CommitWrites has anything to do for the file.
func (n *Inode) committable() bool { return n.undelivered() && !n.Data().Stranded() }

// claimFor claims the file for a Commit that covers w, if those bytes are durable. The lock is not held.
func (n *Inode) claimFor(w Unsynced) bool {
	n.owner.Lock()
	defer n.owner.Unlock()
	d := n.Data()
	if !n.committable() || !d.Durable(w.stamp) || !d.Claim() {
		return false
	}
	d.Owe(min(w.size, n.Attr().Size))
	return true
}

// reached reports whether CommitWrites is done with w. The lock is not held.
func (n *Inode) reached(w Unsynced) bool {
	n.owner.Lock()
	defer n.owner.Unlock()
	d := n.Data()
	return !n.committable() || d.Durable(w.stamp) && d.Counted() && d.Known() >= min(w.size, n.Attr().Size)
}
