package master

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// attr gives the attributes of an inode for a reply. One that is gone has
// nothing but its number: only the answer to a repeated request names such.
func (l *loop) attr(ino inode.Ino) inode.Attr {
	a, ok := l.st.Attr(ino)
	if !ok {
		a.Ino = ino
	}
	l.quota.FlagOrphan(&a)
	showMirror(l.st, &a)
	flagSnapRoot(l.st, &a)
	return a
}

// settled makes sure that no other mount has changes of ino which the master
// does not know, nor has left any. If one may have, q is served again when it has told them.
func (l *loop) settled(q *request, inos ...inode.Ino) bool {
	w := l.waits.Group(q.again)
	for _, ino := range inos {
		l.caps.RevokeOthers(w, sessionID(q.s), ino, inode.W)
		l.trash.AwaitRestore(w, ino)
	}
	if !w.Waiting() {
		for _, ino := range inos {
			l.chunks.Recovery.AwaitSize(w, ino)
		}
	}
	return !w.Waiting()
}

// change makes a changing request of q's mount. The request to answer is the
// change's, not q: it may have been sent again.
func (l *loop) change(q *request, once wire.Once) *change {
	c := &change{q: q, s: q.s, once: once}
	c.fail = func(err error) { l.refuse(c.q, err) }
	return c
}
