package fuse

import (
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/notify"
	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
)

// A directory has one dentry. When another mount has moved the directory and a LOOKUP finds it in its new parent, the
// kernel moves that dentry, with the working directories and mounts below it. For this it tries to take the mount's
// rename mutex and the lock of the old parent (__d_unalias). If one is held the call fails with ESTALE, and is repeated
// once. So:
//
//   - A rename between directories holds the mutex itself while it looks its two names up. It gets a stand-in: another
//     node for the same inode, without a dentry and with TTL 0. RENAME goes by names, and the next LOOKUP replaces
//     the stand-in.
//   - While other threads rename, or when the call comes again, the old dentry is evicted before the answer. Unless it
//     is in use nothing is left to move. Where the eviction waits for a lock that such a rename holds, the kernel could
//     not move the dentry either, and the call gets a stand-in, too. Nothing is cached of or below a stand-in, since no
//     notification reaches it.
//   - Otherwise the kernel moves it.

// isStandIn says whether a request is about a stand-in.
func isStandIn(h *gofuse.InHeader) bool { return state.StandsIn(h.NodeId) }

// foundDir prepares the answer to a LOOKUP that has found a directory. It returns whether that is to be a stand-in.
// When it has had to wait it takes n's TTLs: a revocation may have come while the kernel did not know the inode.
func (f *fileSystem) foundDir(ctx *transport.Request, n *client.Node, at state.EntryName) (substitute bool) {
	ino := n.Attr.Ino
	elsewhere, busy := f.aliases.Elsewhere(ino, at.Dir, ctx.Thread)
	if elsewhere {
		n.EntryTTL, n.AttrTTL = 0, 0
		ctx.Waits()
		renames, known := proc.RenamesAcross(ctx.Thread, at.Name)
		if renames && ino < 1<<state.StandInBits {
			return true
		}
		busy = busy || !known
	}
	f.aliases.Answered(ino, at, ctx.Thread)
	if elsewhere && !busy {
		return false
	}
	due, blocked := f.evict(ctx, ino, busy)
	if due {
		n.EntryTTL, n.AttrTTL = 0, 0
	}
	if blocked && ino < 1<<state.StandInBits {
		f.aliases.Forget(ino, 1) // the kernel does not get the entry that was counted
		return true
	}
	return false
}

// evict waits for the eviction of a directory's old dentry, if one is due, unless the kernel is asleep with it: the
// lock of the old parent may be held by a thread that waits for this LOOKUP.
func (f *fileSystem) evict(ctx *transport.Request, ino inode.Ino, now bool) (due, blocked bool) {
	evicted, from := f.aliases.Eviction(ino, ctx.Thread, now, func(by *notify.Sender, from state.EntryName) bool {
		return f.notify.Evict(by, ino, from)
	})
	if evicted == nil {
		return false, false
	}
	ctx.Waits()
	// A change in work has all its locks, and ends without us.
	for since := time.Now(); !evicted.Await(evictPatience); {
		if !f.dirs.Changing(from.Dir) || time.Since(since) > cache.Patience {
			return true, true
		}
	}
	return true, false
}

// evictPatience is after what time of sleep an eviction is believed to wait for the LOOKUP that waits for it.
const evictPatience = 10 * time.Millisecond

// listDirEntry says whether a READDIRPLUS may give the kernel the entry of a directory, and counts it if so. It gives
// none for which the dentry would have to be moved: the kernel tells no one when that fails.
func (f *fileSystem) listDirEntry(ino inode.Ino, at state.EntryName) bool {
	if elsewhere, _ := f.aliases.Elsewhere(ino, at.Dir, 0); elsewhere {
		return false
	}
	f.aliases.Answered(ino, at, 0)
	return true
}
