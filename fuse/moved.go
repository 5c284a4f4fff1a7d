package fuse

import (
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
)

// A directory has one dentry. When another mount has moved the directory and a LOOKUP finds it in its new parent, the
// kernel moves that dentry, with the working directories and mounts below it. For this it tries to take the mount's
// rename mutex and the lock of the old parent (__d_unalias). If one is held, by another thread or by the call itself,
// the call fails with ESTALE and is repeated once. The kernel reports neither outcome. So, until the dentry has been
// seen at its new name:
//
//   - A LOOKUP that only revalidates a dentry cannot fail, and gets the directory.
//   - A call's first attempt gets it, too, and from then on may be in its second.
//   - For a second attempt the old dentry is evicted. Unless it is in use nothing is left to move.
//   - Otherwise the call gets a stand-in: another node for the same inode, without a dentry. The next LOOKUP replaces it.
//     Nothing is cached of or below a stand-in, since no notification reaches it, and directories there are stand-ins.

// isStandIn says whether a request is about a stand-in.
func isStandIn(h *gofuse.InHeader) bool { return state.StandsIn(h.NodeId) }

// foundDir prepares an answer with the entry of a directory. It returns whether that is to be a stand-in.
// When it has had to wait it takes n's TTLs: a revocation may have come while the kernel did not know the inode.
func (f *fileSystem) foundDir(ctx *transport.Request, h *gofuse.InHeader, n *client.Node, name string) (substitute bool) {
	ino, at := n.Attr.Ino, state.EntryName{Dir: f.nodes.Ino(h.NodeId), Name: name}
	mayStandIn := ino < 1<<state.StandInBits
	if isStandIn(h) && mayStandIn {
		n.EntryTTL, n.AttrTTL = 0, 0
		return true
	}
	if f.aliases.Moved(ino, at) == nil {
		f.aliases.Answered(ino, at)
		return false
	}
	n.EntryTTL, n.AttrTTL = 0, 0
	ctx.Waits()
	second := f.retries.Failed(ctx.Thread)
	move := f.aliases.Moved(ino, at)
	if move == nil {
		f.aliases.Answered(ino, at)
		return false
	}
	switch probe := f.notify.Probe(at); {
	case probe.Revalidates():
		if f.aliases.Answered(ino, state.EntryName{}); move.Offered == at {
			f.aliases.Arrived(ino, move)
		}
	case !second && !move.Inherited || !mayStandIn:
		offer := f.aliases.Offer(ino, at)
		f.retries.MayFail(ctx.Thread, func() bool { return !probe.Exists() || !f.aliases.Arrived(ino, offer) })
	case f.evict(ino, move):
		f.aliases.Arrived(ino, f.aliases.Offer(ino, at))
	default:
		return true
	}
	return false
}

// evict drops a directory's old dentry, and reports whether the kernel has forgotten the directory. It gives up when the
// kernel is asleep with that: the lock of the old parent may be held by a thread that waits for this LOOKUP.
func (f *fileSystem) evict(ino inode.Ino, move *state.Move) bool {
	for _, from := range move.From {
		if !f.aliases.MayEvict(ino, from) {
			continue
		}
		// A change in work has all its locks, and ends without us.
		for since, evicted := time.Now(), f.notify.Evict(from); !evicted.Await(evictPatience); {
			if !f.dirs.Changing(from.Dir) || time.Since(since) > cache.Patience {
				return false
			}
		}
	}
	return f.notify.Forgotten(ino)
}

// evictPatience is after what time of sleep an eviction is believed to wait for the LOOKUP that waits for it.
const evictPatience = 10 * time.Millisecond

// listDirEntry says whether a READDIRPLUS may give the kernel the entry of a directory, and counts it if so. It gives
// none for which the dentry would have to be moved: the kernel tells no one when that fails.
func (f *fileSystem) listDirEntry(h *gofuse.InHeader, ino inode.Ino, name string) bool {
	at := state.EntryName{Dir: f.nodes.Ino(h.NodeId), Name: name}
	if isStandIn(h) || f.aliases.Moved(ino, at) != nil {
		return false
	}
	f.aliases.Answered(ino, at)
	return true
}
