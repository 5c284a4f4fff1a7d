package master

import (
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/caps"
	"github.com/varvefs/varve/master/internal/confine"
	"github.com/varvefs/varve/master/internal/finder"
	"github.com/varvefs/varve/master/internal/grants"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Package finder searches trees, and removes what it finds. This file connects it to the loop.

// clockLead is how far the clock of a host that removes files by their age may be ahead of the master's.
const clockLead = time.Minute

// askFind answers wire.AskFind.
func (l *loop) askFind(q *request, args *wire.FindArgs) {
	if h := l.newSearch(q, args); h != nil {
		finder.Find(h, args, h.answer)
	}
}

// askDelete answers wire.AskDelete.
func (l *loop) askDelete(q *request, args *wire.FindArgs) {
	switch lead := time.Duration(args.Now - (host{l}).TrustedTime()); {
	case args.By == nil || len(args.By.Command) > wire.MaxCommand:
		l.refuse(q, status.Errorf(status.BadMessage, "arguments: they do not say who removes"))
	case args.Now != 0 && lead > clockLead:
		l.refuse(q, status.Errorf(status.Invalid,
			"this host's clock is %v ahead of the master's, so files seem older than they are; set the clocks", lead.Round(time.Second)))
	case l.st.InTrash(changedBy(q.m.(*wire.Admin))):
		l.refuse(q, status.Errorf(status.Invalid, "it is in the trash already; use 'varve trash purge'"))
	default:
		if h := l.newSearch(q, args); h != nil {
			finder.Delete(h, args, h.answer)
		}
	}
}

// search is the loop as the finder.Host of one request.
type search struct {
	host
	q     *request
	args  *wire.FindArgs
	who   *access.Caller
	table *grants.Manager // replaced when leadership is lost
	began time.Time
	time  int64 // the same, as entries of the changelog have it
	paid  bool  // the operation for which the gate has charged is used up

	// looker has no session, so that the mount that asks shows its own changes, too.
	looker  request
	writers map[inode.Ino][]*session // that held W when they were looked at
}

// newSearch returns nil if it has refused the request.
func (l *loop) newSearch(q *request, args *wire.FindArgs) *search {
	if args.Class != "" && state.ClassesOf(l.st).Find(args.Class) == nil {
		l.refuse(q, status.Errorf(status.Invalid, "there is no class %q; 'varve class list' shows them", args.Class))
		return nil
	}
	return &search{
		host: host{l}, q: q, args: args, who: l.caller(q, args.User), table: l.caps,
		began: l.now, time: l.steps.ForEntries(l.wall()), writers: map[inode.Ino][]*session{},
	}
}

func (h *search) answer(reply *wire.FindReply, err error) {
	if err != nil {
		h.l.refuse(h.q, err)
		return
	}
	reply.Time = h.time
	h.l.answerLater(h.q, func() (any, error) { return reply, nil })
}

func (h *search) Check() error {
	switch q := h.q; {
	case h.l.caps != h.table:
		return notLeading
	case q.s.conn != q.conn: // the mount sends the request again, or has given it up
		return status.Closed
	}
	return h.q.check()
}

func (h *search) Overdue() bool { return h.l.now.Sub(h.began) > treePart }
func (h *search) Post(f func()) { h.l.idle.post(f, h.l.time()) }

func (h *search) Preempts(removing bool) bool { return h.l.preempts(removing) }

func (h *search) Charge() bool {
	ops := 1
	if !h.paid {
		h.paid, ops = true, 0
	}
	return h.l.throttle.Charged(h.q.s.forThrottle(), ops)
}

// hides reports whether a listing leaves a name out.
func (h *search) hides(dir inode.Ino, name string, ino inode.Ino) bool {
	return h.q.s.access().Hidden(ino) || hidesHistory(h.l.st, dir, name)
}

func (h *search) Lookup(dir inode.Ino, name string) inode.Ino {
	ino, _ := h.q.s.lookup(h.l, dir, name)
	return ino
}

func (h *search) ReadDir(dir inode.Ino, cookie uint64, fn func(string, uint64, inode.Ino) bool) {
	trashed := h.l.st.InTrash(dir)
	h.q.s.readDir(h.l.st, dir, cookie, func(name string, cookie uint64, ino inode.Ino) bool {
		if h.hides(dir, name, ino) {
			ino = 0
		} else if trashed {
			ino = h.l.confine.Shown(h.q.s.access(), ino)
		}
		return fn(name, cookie, ino)
	})
}

func (h *search) Permits(dir inode.Ino, need uint32) bool {
	a, list, ok := h.l.st.Permissions(dir)
	if shown, shownList, isShown := h.l.st.Permissions(h.q.s.shownDir(h.l.st, dir)); isShown {
		a, list = shown, shownList
	}
	return ok && a.Kind == inode.Dir && h.who.Permits(&access.Inode{Attr: a, ACL: list}, need)
}

func (h *search) Kind(ino inode.Ino) inode.Kind {
	a, _, _ := h.l.st.Permissions(ino)
	return a.Kind
}

func (h *search) Look(g *wait.Group, ino inode.Ino) {
	h.noteWriters(ino)
	h.l.look(&h.looker, g, ino)
	h.l.trash.AwaitRestore(g, ino)
	h.l.chunks.Recovery.AwaitSize(g, ino)
}

func (h *search) noteWriters(ino inode.Ino) {
	var few [1]caps.Holder
	for _, holder := range h.l.caps.Holders(few[:0], ino, 0, inode.W) {
		h.writers[ino] = append(h.writers[ino], h.l.sessions[holder.Session])
	}
}

func (h *search) Silent(ino inode.Ino) bool {
	return slices.ContainsFunc(h.writers[ino], (*session).gone)
}

func (h *search) Stat(ino inode.Ino) wire.FindAttr {
	a := h.l.attr(ino)
	h.l.show(&h.looker, &a)
	return h.describe(&a)
}

// describe gives an inode the owners that the user's mount would show.
func (h *search) describe(a *inode.Attr) wire.FindAttr {
	shown := wire.FindAttr{
		Kind: a.Kind, Mode: a.Mode, Nlink: a.Nlink, Uid: a.Uid, Gid: a.Gid, Size: int64(a.Size),
		Atime: a.Atime, Mtime: a.Mtime, Ctime: a.Ctime,
	}
	if a.Extra&inode.NoOwner != 0 && h.who.Uid != 0 {
		shown.Uid, shown.Gid, shown.Mode = h.who.Uid, h.who.Gid, a.Mode&^0o77|a.Mode>>3&0o70|a.Mode>>6&0o7
	}
	if real := h.args.Real; real != nil && (a.Kind != inode.File || a.Mode&0o6000 == 0) {
		if shown.Uid == h.who.Uid {
			shown.Uid = real.Uid
		}
		if shown.Gid == h.who.Gid {
			shown.Gid = real.Gid
		}
	}
	if h.args.Class != "" || h.args.Attrs {
		if c := state.ClassesOf(h.l.st).Of(a.Ino); c != nil {
			shown.Class = c.Name
		}
	}
	return shown
}

func (h *search) MayRemove(dir, ino inode.Ino) error {
	if dir.ReadOnly() || ino.ReadOnly() {
		return errInSnap
	}
	return h.who.Remove(dir, ino)
}

func (h *search) Keeps(ino inode.Ino) bool { return h.l.attr(ino).Trash > 0 && h.l.trash.Enabled() }

// removalRow is what the checks of a change read of the row of wire.Remove.
var removalRow = &row{confined: confine.OfRemove}

// Remove makes a change that is checked like a wire.Remove of the mount, and logged in its name. But the mount has not
// sent it, and so loses its capabilities like all others.
func (h *search) Remove(
	dir inode.Ino, name string, ino inode.Ino, check func(*wire.FindAttr, bool) error, done func(error),
) {
	l, isDir, touched := h.l, h.Kind(ino) == inode.Dir, []inode.Ino{ino}
	q := &request{
		m: &wire.Remove{Parent: dir, Name: name, Dir: isDir, By: h.args.By}, row: removalRow, inodes: []inode.Ino{dir},
		s: h.q.s, process: h.q.process, mirrors: h.q.mirrors,
	}
	if err := q.check(); err != nil {
		done(err)
		return
	}
	c := &change{q: q, author: q.s.id, fail: done}
	c.claim.Names = []pipeline.Name{{Dir: dir, Name: name}}
	c.touch = func() []inode.Ino {
		h.noteWriters(ino)
		return touched
	}
	c.op = func() (state.Op, error) {
		if err := l.awaitApplied(c, ino); err != nil {
			return nil, err
		}
		if l.chunks.Recovery.Unread(ino) && l.chunks.Recovery.AwaitNotes(waitingChange{c}, touched) {
			return nil, wait.ErrWaiting
		}
		if err := check(new(h.describe(new(l.attr(ino)))), !h.Silent(ino) && !l.chunks.Recovery.Unread(ino)); err != nil {
			return nil, err
		}
		op := &state.Remove{Parent: dir, Name: name, Dir: isDir, Hold: l.openIn(ino, nil, ino, false)}
		return l.trash.RemoveOp(op, h.args.By), nil
	}
	c.done = func(res state.Result) {
		if res.Code == status.OK {
			l.trash.Changed(&res)
			l.voidReaders(ino, dir)
			l.confine.Unlinked(nil, ino)
			l.lostName(q.s, ino)
		}
		done(pipeline.Err(&res, nil))
	}
	l.begin(c)
}
