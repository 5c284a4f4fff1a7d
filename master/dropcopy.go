package master

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/rights"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// dropStep is how many names one turn of the loop looks at, and how many are removed at once.
const dropStep = 512

// dropCopy removes a tree that a snapshot has made. First it looks whether nobody has changed any of it, and whether who
// asks may remove it; with DropArgs.Part that is only asked of each inode by itself. What changes meanwhile
// is left, also then.
type dropCopy struct {
	l     *loop
	q     *request
	args  wire.DropArgs
	who   *rights.Caller
	dirs  []dropDir // that are being walked, each in the one before
	look  bool      // nothing is removed yet
	open  int       // removals under way
	reply wire.DropReply
}

// dropDir is a directory and its own name.
type dropDir struct {
	ino    inode.Ino
	name   nameKey
	cookie uint64
}

// askDropCopy answers wire.AskDropCopy.
func (l *loop) askDropCopy(q *request, text []byte) {
	d := &dropCopy{l: l, q: q}
	l.whenShared(q, text, &d.args, func() {
		d.look, d.who = !d.args.Part, l.caller(q, &d.args.Asker)
		d.begin()
	})
}

// begin walks the tree, or removes it.
func (d *dropCopy) begin() {
	l, at := d.l, nameKey{inode.Ino(d.args.Parent), d.args.Name}
	ino, found := l.st.Lookup(at.dir, at.name)
	err := d.who.Search(at.dir)
	switch {
	case err != nil:
	case !found:
		err = status.NotFound
	case d.look:
		err = d.who.Add(at.dir) // as unlink(2) says
	}
	if err != nil {
		l.refuse(d.q, err)
		return
	}
	d.reply = wire.DropReply{}
	d.meet(at, ino)
	d.step()
}

// meet deals with one name.
func (d *dropCopy) meet(at nameKey, ino inode.Ino) {
	a := d.l.attr(ino)
	switch {
	case a.Kind == inode.Dir && a.Size > 0 && d.who.List(ino) != nil:
		d.reply.Left++
	case a.Kind == inode.Dir:
		d.dirs = append(d.dirs, dropDir{ino: ino, name: at})
	case d.look:
		d.check(at, &a)
	default:
		d.remove(at, &a)
	}
}

// check counts what cannot be removed.
func (d *dropCopy) check(at nameKey, a *inode.Attr) {
	if !d.allowed(at, a) {
		d.reply.Left++
	}
}

// allowed tells whether an inode is as a snapshot has made it, and who asks may take its name.
func (d *dropCopy) allowed(at nameKey, a *inode.Attr) bool {
	return a.Extra&inode.Snapshot != 0 && d.who.Remove(at.dir, a.Ino) == nil
}

// step goes on with the walk: others are served between two steps.
func (d *dropCopy) step() {
	for n := 0; n < dropStep && d.open < dropStep && len(d.dirs) > 0; n++ {
		if !d.next() {
			break
		}
	}
	switch {
	case d.open > 0: // the last removal goes on
	case len(d.dirs) > 0:
		if !d.l.in.post(func(*loop) { d.step() }) {
			d.l.refuse(d.q, status.Closed)
		}
	case !d.args.Part && d.reply.Left > 0:
		d.l.refuse(d.q, status.Errorf(status.Perm, "%d files or directories have been changed, or are not yours to remove", d.reply.Left))
	case d.look:
		d.look = false
		d.begin()
	default:
		d.l.answer(d.q, &d.reply, nil)
	}
}

// next meets the next name of the innermost directory, or leaves it; false: what was in it is still being removed.
func (d *dropCopy) next() bool {
	l, top := d.l, len(d.dirs)-1
	dir := &d.dirs[top]
	var name string
	var child inode.Ino
	l.st.ReadDir(dir.ino, dir.cookie, 1, func(n string, cookie uint64, ino inode.Ino) bool {
		name, child, dir.cookie = n, ino, cookie
		return false
	})
	if child != 0 {
		d.meet(nameKey{dir.ino, name}, child)
		return true
	}
	if d.open > 0 {
		return false
	}
	a, at := l.attr(dir.ino), dir.name
	d.dirs = d.dirs[:top]
	if d.look {
		d.check(at, &a)
	} else {
		d.remove(at, &a)
	}
	return d.look
}

// remove has one name removed, if it still is as a snapshot has made it.
func (d *dropCopy) remove(at nameKey, a *inode.Attr) {
	l, ino := d.l, a.Ino
	if !d.allowed(at, a) {
		d.reply.Left++
		return
	}
	d.open++
	ended := func(code status.Code) {
		if code == status.OK {
			d.reply.Removed++
		} else {
			d.reply.Left++
		}
		if d.open--; d.open == 0 {
			l.later(d.step)
		}
	}
	l.begin(&change{
		q: d.q, names: []nameKey{at},
		touch: func() []inode.Ino { return present(ino) },
		op: func() (state.Op, error) {
			// Mounts have told by now what they had changed.
			if now, _ := l.st.Lookup(at.dir, at.name); now != ino || d.who.Remove(at.dir, ino) != nil {
				return nil, status.Perm
			}
			return &state.DropCopied{Remove: state.Remove{
				Parent: at.dir, Name: at.name, Dir: a.Kind == inode.Dir, Hold: l.openIn(ino, nil, ino, false),
			}}, nil
		},
		done: func(res state.Result) {
			if _, exists := l.st.Attr(ino); !exists {
				l.goneInode(ino)
			}
			ended(res.Code)
		},
		fail: func(err error) { ended(status.CodeOf(err)) },
	})
}
