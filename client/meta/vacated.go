package meta

import (
	"slices"

	"github.com/varvefs/varve/inode"
)

// A program that replaces a file again and again creates the same temporary name right after each rename. That creation is
// sent behind the rename without waiting for its answer, so that both share a sync of the changelog. It cannot overtake the
// rename, which has locked the name (Op.Vacates). But it may have to wait at the master, and so counts as Slow, for its name
// and for its inode.

// vacate notes that a change is being sent.
func (q *Queue[C]) vacate(o *Op) {
	if o.Vacates {
		q.vacated[o.Names[0]] = o
	}
}

// followsRename reports whether a change creates a file under a name for which only a rename that Vacates it is in flight.
func (q *Queue[C]) followsRename(o *Op) bool {
	return len(q.vacated) > 0 && len(o.Names) == 1 && o.createsFile() && q.vacated[o.Names[0]] != nil && q.slow[o.Names[0]] == 1
}

// follow precedes the departure of a creation that followsRename.
func (q *Queue[C]) follow(o *Op) {
	o.Slow, q.following[o.Made] = true, true
	o.deferred = true // later changes of its directory may pass it at the master
	for _, i := range o.Inodes {
		q.unsettled[i]++
	}
}

// behindCreation reports whether a change speaks of a file whose creation follows a rename, and has no answer yet.
func (q *Queue[C]) behindCreation(o *Op) bool {
	return len(q.following) > 0 && slices.ContainsFunc(o.Inodes, func(i inode.Ino) bool { return q.following[i] })
}

// endFollowing ends what vacate and follow have noted.
func (q *Queue[C]) endFollowing(o *Op) {
	if o.Vacates && q.vacated[o.Names[0]] == o {
		delete(q.vacated, o.Names[0])
	}
	if o.createsFile() {
		delete(q.following, o.Made)
	}
}
