package master

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// mountHandler serves the connections of mounts. Its methods run on the
// connections' read goroutines.
type mountHandler struct{ in *inbox }

// mountHandlers has what a mount may ask.
var mountHandlers = map[wire.Kind]handler{
	wire.KindSessionOpen:  serve((*loop).sessionOpen),
	wire.KindSessionClose: serve((*loop).sessionClose),
	wire.KindPing:         serve((*loop).ping),
	wire.KindLookup:       serve((*loop).lookup),
	wire.KindGetAttr:      serve((*loop).getAttr),
	wire.KindWasRead:      serve((*loop).wasRead),
	wire.KindSetAttr:      serve((*loop).setAttr),
	wire.KindMake:         serve((*loop).makeInode),
	wire.KindRemove:       serve(func(l *loop, q *request, m *wire.Remove) { l.remove(q, m, nil) }),
	wire.KindRemoveBy:     serve(func(l *loop, q *request, m *wire.RemoveBy) { l.remove(q, &m.Remove, &m.By) }),
	wire.KindRename:       serve(func(l *loop, q *request, m *wire.Rename) { l.rename(q, m, nil) }),
	wire.KindRenameBy:     serve(func(l *loop, q *request, m *wire.RenameBy) { l.rename(q, &m.Rename, &m.By) }),
	wire.KindLink:         serve((*loop).link),
	wire.KindReadlink:     serve((*loop).readlink),
	wire.KindReadDir:      serve((*loop).readDir),
	wire.KindGetXattr:     serve((*loop).getXattr),
	wire.KindSetXattr:     serve((*loop).setXattr),
	wire.KindRemoveXattr:  serve((*loop).removeXattr),
	wire.KindListXattr:    serve((*loop).listXattr),
	wire.KindAcquire:      serve((*loop).acquire),
	wire.KindRelease:      serve((*loop).release),
	wire.KindReserve:      serve((*loop).reserve),
	wire.KindLease:        serve((*loop).lease),
	wire.KindLeaseFail:    serve((*loop).leaseFail),
	wire.KindLeaseRefill:  serve((*loop).leaseRefill),
	wire.KindProbe:        answerProbe,
	wire.KindFaults:       serve((*loop).faults),
	wire.KindCommit:       serve((*loop).commit),
	wire.KindLayout:       serve((*loop).layout),
	wire.KindNextChunk:    serve((*loop).nextChunk),
	wire.KindLock:         serve((*loop).lock),
	wire.KindLockCancel:   serve((*loop).lockCancel),
	wire.KindStatFS:       serve((*loop).statFS),
	wire.KindWho:          serve((*loop).who),
	wire.KindClock:        serve((*loop).clock),
	wire.KindKnowsNotes:   serve((*loop).knowsNotes),
	wire.KindKnows:        serve((*loop).mountKnows),
	wire.KindBorrow:       serve((*loop).borrow),
	wire.KindStatDir:      serve((*loop).statDir),
	wire.KindActivity:     serve((*loop).activity),
	wire.KindMakeRoom:     serve(func(l *loop, q *request, m *wire.MakeRoom) { l.trash.space.makeRoom(q, m) }),
	wire.KindSmallFiles:   serve((*loop).expectSmall),
	wire.KindHasRoom:      serve(func(l *loop, q *request, m *wire.HasRoom) { l.trash.space.hasRoom(q, m) }),
	wire.KindAskFeatures:  answerFeatures,
	wire.KindAdmin:        serve((*loop).admin),
}

// answerFeatures answers wire.AskFeatures on the connection's goroutine, and so before any later request.
func answerFeatures(_ *inbox, _ *link.Conn, r *link.Request) {
	r.Free()
	r.Reply(&wire.Knows{Features: wire.Supported}, nil, nil)
}

// Serve decodes a request and hands it to the loop.
func (d *mountHandler) Serve(c *link.Conn, r *link.Request) { dispatch(mountHandlers, d.in, c, r) }

// Pause has the loop serve what has come.
func (d *mountHandler) Pause(*link.Conn) { d.in.ring() }

// Opened does nothing: a mount begins with SessionOpen.
func (d *mountHandler) Opened(*link.Conn) {}

// Closed tells the loop that a mount's connection has ended.
func (d *mountHandler) Closed(c *link.Conn, _ error) { d.in.post(func(l *loop) { l.detach(c) }) }

// attr gives the attributes of an inode for a reply. One that is gone has
// nothing but its number: only the answer to a repeated request names such.
func (l *loop) attr(ino inode.Ino) inode.Attr {
	a, ok := l.st.Attr(ino)
	if !ok {
		a.Ino = ino
	}
	l.unnamed.mark(&a)
	return a
}

// settled makes sure that no other mount has changes of ino which the master
// does not know, nor has left any. If one may have, q is served again when it has told them.
func (l *loop) settled(q *request, inos ...inode.Ino) bool {
	w := l.waits.Group(q.again)
	for _, ino := range inos {
		if l.caps.Others(ino, sessionID(q.s))&inode.W != 0 {
			l.revokeAll(w, q.s, ino, inode.W)
		}
		if l.trash.filling(ino) {
			l.trash.whenFilled(w.Add())
		}
	}
	if !w.Waiting() {
		for _, ino := range inos {
			l.awaitSize(w, ino)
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
