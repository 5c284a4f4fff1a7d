package master

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/confine"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
)

// The tokens of a confined session must not outlast its rights. chunks.Tokens voids them; here it is told when.
//
//   - A token for writing is given only to the holder of W, and is voided when its lease ends, which the loss of W
//     brings about. A move out of the root, and a snapshot, wait until the chunkservers have confirmed that.
//   - A token for reading is given only while nobody else has W. So what others write later has a higher version than
//     the token allows. For the bytes that were there it is voided soon after the file has left the root.

// awaitVoided calls retry, and returns wait.ErrWaiting, if tokens of ended leases may still write at or below top.
// If top goes to a directory, those of the roots that contain it are left out: their mounts may go on for ever.
func (l *loop) awaitVoided(top, to inode.Ino, retry func()) error {
	w := l.waits.Group(retry)
	l.chunks.Tokens.Await(w, func(file, root inode.Ino) bool {
		return confine.Covers(l.st, top, file) && !confine.InTree(l.st, to, root)
	})
	if w.Waiting() {
		return wait.ErrWaiting
	}
	return nil
}

// voidReaders follows a change that has taken a name of ino from a directory. If ino lives on under another name, the
// tokens for reading of each root that it has left are voided.
func (l *loop) voidReaders(ino, dir inode.Ino) {
	tokens := l.chunks.Tokens
	if tokens.Idle() || l.attr(ino).Nlink == 0 {
		return
	}
	for _, root := range state.Ancestors(l.st, dir) {
		if tokens.Has(root) && !confine.InTree(l.st, ino, root) {
			tokens.Leave(root)
		}
	}
}

// voidAfterRestore is voidReaders and awaitVoided for what was restored into a directory, from whichever trash.
func (l *loop) voidAfterRestore(into inode.Ino, done func()) {
	for root := range l.chunks.Tokens.Roots() {
		if !confine.InTree(l.st, into, root) {
			l.chunks.Tokens.Leave(root)
		}
	}
	if l.awaitVoided(into, into, done) == nil {
		done()
	}
}
