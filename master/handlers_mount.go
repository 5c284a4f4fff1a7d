package master

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/grants"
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

// settled makes sure that the master knows all that other mounts had done to some inodes when q arrived. If it may not,
// q is served again when they have committed that. Another mount may hold W again by then: q does not wait for that one,
// and is answered without R.
func (l *loop) settled(q *request, inos ...inode.Ino) bool {
	return l.flushed(q, l.arrival(q), inos...)
}

func (l *loop) arrival(q *request) grants.Moment {
	if q.arrived == 0 {
		q.arrived = l.caps.Now()
	}
	return q.arrived
}

// flushed reports whether no other mount holds W on some inodes since before a moment, nor has left changes behind. If
// one does, its W is revoked, and q is served again.
func (l *loop) flushed(q *request, before grants.Moment, inos ...inode.Ino) bool {
	w := l.waits.Group(q.again)
	for _, ino := range inos {
		l.caps.Flush(w, sessionID(q.s), ino, before)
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
