package writeback

import (
	"slices"

	"github.com/varvefs/varve/inode"
)

// A file can be stranded although it has nothing to lose: an fsync leaves size and mtime in a note, an fdatasync leaves
// the mtime here, and the master may refuse a Commit that only ends leases. So a file counts its changes, and remembers
// how many of them would outlive this mount.

// Changes is a number that grows with each local change.
func (f *File) Changes() uint64 { return f.stamp + f.touches }

// Secure notes the success of a sync that began at so many Changes.
func (f *File) Secure(changes uint64) { f.secured = max(f.secured, changes) }

// Secured reports whether a sync or a Commit has covered all changes. At most the mtime depends on this mount then.
func (f *File) Secured() bool {
	return f.secured == f.Changes() && !f.hasSets() && !f.exposed && !f.retained.untold && f.Durable(f.stamp)
}

// Supersede ends the stranding of a Secured file without a failure, if another mount has changed it since. It reports
// whether it did. The caller then replaces the local attributes with the master's.
//
// A master that has lost synced writes shows an earlier state of this mount: the mtime of an older note, or the ctime of
// a backup. That is left to RegainedW, which reports it, unless a later change of another mount hides it.
func (f *File) Supersede(local, master *inode.Attr) bool {
	if !f.mayWithdraw() {
		return false
	}
	written := master.Mtime > local.Mtime && master.Mtime != f.baseTime
	backdated := master.Mtime < f.baseTime && master.Ctime >= local.Ctime && master.Size >= local.Size
	if !written && !backdated && !f.overwritten || slices.ContainsFunc(f.found, f.explains(master.Size, master.Mtime)) {
		return false
	}
	f.withdraw(master)
	return true
}

// Resign is Supersede for a file on which the master denies W. It is also enough that the master has the local size, and
// is no older. If it reports false, DeniedW follows.
func (f *File) Resign(local, master *inode.Attr) bool {
	if !f.mayWithdraw() || master.Size < local.Size || master.Ctime < local.Ctime {
		return f.Supersede(local, master)
	}
	f.withdraw(master)
	return true
}

func (f *File) mayWithdraw() bool { return f.stranded && !f.commit.inFlight && f.Secured() }

// withdraw ends the stranding of a Secured file, which has nothing more to send or to commit.
func (f *File) withdraw(master *inode.Attr) {
	for _, w := range f.chunks {
		w.drop()
	}
	f.forgetUncommitted()
	f.unstrand("")
	f.knows(master.Size, master.Mtime)
	f.say(Withdrawn)
}
