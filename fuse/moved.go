package fuse

import (
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/client"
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

// The node id of a stand-in has standIn, a serial number and the inode's number. An earlier stand-in may still
// have a dentry, too.
const standInBits = 48 // for the inode's number

// isStandIn says whether a request is about one.
func isStandIn(h *gofuse.InHeader) bool { return h.NodeId&nodeKind == standIn }

// newStandIn returns the node id of one.
func (t *aliases) newStandIn(ino inode.Ino) uint64 {
	return standIn | t.serial.Add(1)<<standInBits&^nodeKind | uint64(ino)
}

// foundDir prepares the answer to a LOOKUP that has found a directory. It returns whether that is to be a stand-in.
// When it has had to wait it takes n's TTLs: a revocation may have come while the kernel did not know the inode.
func (f *fileSystem) foundDir(ctx *request, n *client.Node, at entryName) (substitute bool) {
	ino := n.Attr.Ino
	elsewhere, busy := f.aliases.elsewhere(ino, at.dir, ctx.thread)
	if elsewhere {
		n.EntryTTL, n.AttrTTL = 0, 0
		ctx.Waits()
		renames, known := renamesAcross(ctx.thread, at.name)
		if renames && ino < 1<<standInBits {
			return true
		}
		busy = busy || !known
	}
	f.aliases.answered(ino, at, ctx.thread)
	if elsewhere && !busy {
		return false
	}
	due, blocked := f.evict(ctx, ino, busy)
	if due {
		n.EntryTTL, n.AttrTTL = 0, 0
	}
	if blocked && ino < 1<<standInBits {
		f.aliases.forget(ino, 1) // the kernel does not get the entry that was counted
		return true
	}
	return false
}

// evict waits for the eviction of a directory's old dentry, if one is due, unless the kernel is asleep with it: the
// lock of the old parent may be held by a thread that waits for this LOOKUP.
func (f *fileSystem) evict(ctx *request, ino inode.Ino, now bool) (due, blocked bool) {
	evicted, from := f.aliases.eviction(ino, ctx.thread, now, func(by *carrier, from entryName) bool {
		return f.notify.evict(by, ino, from)
	})
	if evicted == nil {
		return false, false
	}
	ctx.Waits()
	// A change in work has all its locks, and ends without us.
	for since := time.Now(); !evicted.await(evictPatience); {
		if !f.dirs.changing(from.dir) || time.Since(since) > patience {
			return true, true
		}
	}
	return true, false
}

// evictPatience is after what time of sleep an eviction is believed to wait for the LOOKUP that waits for it.
const evictPatience = 10 * time.Millisecond

// evict makes the kernel drop the dentry of a directory and all that are not in use below it. It blocks, and returns
// whether the kernel still has the directory.
func (n *Notifier) evict(by *carrier, ino inode.Ino, at entryName) (pinned bool) {
	return n.send(by, encodeEntry(n.nodes.node(at.dir), at.name, 0)) == nil &&
		n.send(by, encodeInode(n.nodes.node(ino), -1, wholeFile)) == nil
}

// listDirEntry says whether a READDIRPLUS may give the kernel the entry of a directory, and counts it if so. It gives
// none for which the dentry would have to be moved: the kernel tells no one when that fails.
func (f *fileSystem) listDirEntry(ino inode.Ino, at entryName) bool {
	if elsewhere, _ := f.aliases.elsewhere(ino, at.dir, 0); elsewhere {
		return false
	}
	f.aliases.answered(ino, at, 0)
	return true
}
