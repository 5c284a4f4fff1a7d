package master

import (
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	trashPart   = 200 * time.Millisecond // how long a part of a restore or purge takes
	trashErrors = 100                    // most of them in one answer
	trashGlance = 64                     // names of a directory that are looked at in one turn
)

// trashWork restores or purges what a tool has named, one thing after the other; between them the loop serves others.
type trashWork struct {
	l       *loop
	q       *request
	args    wire.TrashWorkArgs
	restore bool
	start   inode.Ino // in the trash; 0: nothing was removed there
	until   time.Time
	dirs    []wire.DirPlace // directories in which things were removed, still to be gone through, the last first
	found   []trashName     // what is to be done next, the last first
	asked   wire.TrashItem  // what the tool has named, as it did
	reply   wire.TrashWorkReply
}

type trashName struct {
	dir  inode.Ino
	name string
}

func (l *loop) askTrashRestore(q *request, text []byte) { l.workOnTrash(q, text, true) }
func (l *loop) askTrashPurge(q *request, text []byte)   { l.workOnTrash(q, text, false) }

func (l *loop) workOnTrash(q *request, text []byte, restore bool) {
	w := &trashWork{l: l, q: q, restore: restore, until: l.now.Add(trashPart)}
	err := decodeArgs(text, &w.args)
	switch {
	case err != nil:
	case q.s != nil && q.s.readOnly:
		err = status.ReadOnly
	case !l.mastersHave(wire.Trash):
		err = status.Errorf(status.Unsupported, "not all masters know the trash")
	case w.args.Into && (!restore || w.args.All || len(w.args.Paths) > 0):
		err = status.Errorf(status.Invalid, "what is restored into a directory is named by inode")
	case !w.args.Into:
		w.start, err = l.trashRoot(w.args.Ino)
	}
	if err != nil {
		l.refuse(q, err)
		return
	}
	w.step()
}

// step does the next thing, or answers.
func (w *trashWork) step() {
	for len(w.found) == 0 {
		switch {
		case len(w.dirs) > 0:
			w.readOne()
		case !w.nextAsked():
			w.l.answer(w.q, &w.reply, nil)
			return
		}
	}
	top := len(w.found) - 1
	next := w.found[top]
	w.found = w.found[:top]
	// A part ends only before something that the next one will find again: what the tool has named may be gone with the last of it.
	if _, there := w.l.st.Lookup(next.dir, next.name); there && w.l.now.After(w.until) {
		w.reply.More = true
		w.l.answer(w.q, &w.reply, nil)
		return
	}
	w.do(next)
}

// readOne looks at some names of a directory in which things were removed.
func (w *trashWork) readOne() {
	top := len(w.dirs) - 1
	d := w.dirs[top]
	names, next := w.l.trashNames(inode.Ino(d.Ino), d.Cookie, trashGlance)
	if len(names) == 0 {
		w.dirs = w.dirs[:top]
		return
	}
	w.dirs[top].Cookie = next
	for _, name := range names {
		w.found = append(w.found, trashName{inode.Ino(d.Ino), name})
	}
}

// nextAsked takes up the next of what the tool has named; false: that was all.
func (w *trashWork) nextAsked() bool {
	if w.asked != (wire.TrashItem{}) {
		w.asked = wire.TrashItem{}
		w.reply.Done++
	}
	var n trashName
	var err error
	switch i := w.reply.Done; {
	case i < len(w.args.Paths):
		w.asked.Path = w.args.Paths[i]
		if err = status.NotFound; w.start != 0 {
			n.dir, n.name, err = w.l.trashNamed(w.args.User, w.start, w.asked.Path)
		}
	case i < len(w.args.Paths)+len(w.args.Inos):
		w.asked.Ino = w.args.Inos[i-len(w.args.Paths)]
		n.dir, n.name, err = w.l.trashPlace(w.args.User, inode.Ino(w.asked.Ino))
	case w.args.All && w.start != 0:
		w.args.All = false
		w.dirs = append(w.dirs, wire.DirPlace{Ino: uint64(w.start)})
		return true
	default:
		return false
	}
	if err != nil {
		w.failed(w.asked, err)
		return true
	}
	w.found = append(w.found, n)
	return true
}

func (w *trashWork) failed(item wire.TrashItem, err error) {
	if len(w.reply.Items) < trashErrors {
		item.Error, item.Code = err.Error(), uint32(status.CodeOf(err))
		w.reply.Items = append(w.reply.Items, item)
	}
}

// do restores or purges one thing. A directory that was not removed itself is gone through.
func (w *trashWork) do(n trashName) {
	l, u := w.l, w.args.User
	item := w.asked
	if item == (wire.TrashItem{}) || len(w.dirs) > 0 {
		item = wire.TrashItem{Path: l.below(w.start, n.dir, n.name)}
	}
	ino, ok := l.st.Lookup(n.dir, n.name)
	if !ok {
		w.later()
		return
	}
	a, _ := l.st.Attr(ino)
	dir, _ := l.st.Attr(n.dir)
	if a.Kind == inode.Dir && l.st.Mirrors(ino) != 0 {
		if !l.allows(u, ino, inode.MayRead|inode.MayExec) {
			w.failed(item, status.Access)
		} else {
			w.dirs = append(w.dirs, wire.DirPlace{Ino: uint64(ino)})
		}
		w.later()
		return
	}
	to, home := inode.Ino(0), inode.Ino(w.args.Ino)
	if w.args.Into {
		to = home
	} else if w.restore {
		home, _ = l.st.HomeOf(n.dir)
	}
	switch {
	case !l.allows(u, n.dir, inode.MayWrite|inode.MayExec), w.restore && !l.allows(u, home, inode.MayWrite|inode.MayExec):
		w.failed(item, status.Access)
		w.later()
	case u != nil && !dir.MayRemove(&a, u.Uid):
		w.failed(item, status.Perm)
		w.later()
	case w.restore:
		w.bringBack(n, ino, home, to, item)
	default:
		w.purge(n, item)
	}
}

// later goes on when others have had their turn.
func (w *trashWork) later() {
	if !w.l.in.post(func(*loop) { w.step() }) {
		w.l.refuse(w.q, status.Closed)
	}
}

// change makes a change of what is named, in nobody's name: the mount that asks has to hear of it, too.
func (w *trashWork) change(n trashName, touch []inode.Ino, op state.Op, item wire.TrashItem, done func(state.Result)) {
	w.l.begin(&change{
		q: w.q, names: []nameKey{{n.dir, n.name}},
		touch: func() []inode.Ino { return touch },
		op:    func() (state.Op, error) { return op, nil },
		done: func(res state.Result) {
			w.l.trashChanged(&res)
			if res.Code != status.OK {
				w.failed(item, res.Code)
				w.later()
				return
			}
			done(res)
		},
		fail: func(err error) { w.l.refuse(w.q, err) },
	})
}

func (w *trashWork) bringBack(n trashName, ino, home, to inode.Ino, item wire.TrashItem) {
	l := w.l
	if err := l.allowBack(ino, home); err != nil {
		w.failed(item, err)
		w.later()
		return
	}
	w.change(n, []inode.Ino{ino, home}, &state.Restore{Parent: n.dir, Name: n.name, To: to}, item, func(res state.Result) {
		size, inodes := l.weight(ino)
		w.reply.Bytes += size
		w.reply.Inodes += inodes
		if len(w.reply.Items) < trashListed {
			top := inode.Ino(w.args.Ino)
			if real := l.st.Mirrors(top); real != 0 {
				top = real
			}
			item.To = l.below(top, ino, "")
			w.reply.Items = append(w.reply.Items, item)
		}
		// Whoever has looked there may believe that the name is free.
		wait := &waiter{run: w.step}
		for _, dir := range present(home, l.st.ParentOf(ino)) {
			l.revokeAll(wait, nil, dir, inode.R|inode.W|inode.D)
		}
		if wait.left == 0 {
			w.later()
		}
	})
}

// weight is how many bytes files have and how many inodes there are, in an inode and below it.
func (l *loop) weight(ino inode.Ino) (size, inodes uint64) {
	if c, isDir := l.st.Counters(ino); isDir {
		return c.Length, c.Inodes + 1
	}
	return l.attr(ino).Size, 1
}

func (w *trashWork) purge(n trashName, item wire.TrashItem) {
	before, _ := w.l.st.Counters(w.l.st.TrashTop())
	w.change(n, nil, &state.Purge{Parent: n.dir, Name: n.name, Max: trashStep}, item, func(res state.Result) {
		after, _ := w.l.st.Counters(w.l.st.TrashTop())
		w.reply.Inodes += uint64(res.Count)
		w.reply.Bytes += before.Length - min(before.Length, after.Length)
		if res.More {
			w.found = append(w.found, n)
		}
		w.later()
	})
}
