package finder

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The walk does not wait for its removals, so that many share one entry of the changelog. A directory follows when the
// last removal in it has ended, and a part is answered when all have.

// maxInFlight is about how many removals a part has in the pipeline, and so in front of another mount's change.
const maxInFlight = 256

var (
	errChanged = status.Errorf(status.Again, "it no longer matches")
	errSpared  = status.Errorf(status.Perm, "the trash would not keep it")
	errUnknown = status.Errorf(status.Busy, "a mount that was writing it does not answer, so it may no longer match")
)

// emptying is what a removal needs to know of a directory.
type emptying struct {
	// unsaved: the part ends before it removes anything here. As in find(1), a directory matches by the size and times
	// that it had before. If this part's reply were lost, the next leader would see others. The first part
	// removes nothing either, since its wire.FindReply.Time must reach the tool.
	unsaved bool
	read    bool // all its names have been visited
	pending int  // removals of its names, and subdirectories that wait for theirs
}

// leave follows the last name of a directory.
func (w *walk) leave(d *dir) {
	if w.deletes {
		d.read = true
		d.parent.pending++
		w.settle(d)
	}
}

// settle removes a directory that has matched, once nothing more happens in it.
func (w *walk) settle(d *dir) {
	if !d.read || d.pending > 0 {
		return
	}
	d.read = false
	if d.Left {
		d.parent.Left = true
	} else if d.Matched && w.err == nil {
		w.remove(d.parent, d.Name, d.ino(), w.tests.matchSteady)
	}
	d.parent.pending--
	w.settle(d.parent)
}

// remove removes a name of d, if its inode still matches when all mounts have reported their changes.
func (w *walk) remove(d *dir, name string, ino inode.Ino, matches func(*wire.FindAttr) bool) {
	var last wire.FindAttr
	check := func(a *wire.FindAttr, known bool) error {
		switch last = *a; {
		case !matches(a) || !w.inPlace(d, name, ino):
			return errChanged
		case !known && w.tests.needAttr():
			return errUnknown
		}
		return w.removable(d, ino, a)
	}
	// The first check spares other mounts the revocations. So a silent writer keeps the file, and later parts know of it.
	err := check(new(w.host.Stat(ino)), !w.host.Silent(ino))
	switch {
	case err != nil:
		w.removed(d, name, &last, err)
		return
	case d.Ino == 0:
		w.reply.RemoveTop = true
		w.found(d, name, &last)
		return
	}
	w.inFlight++
	d.pending++
	w.over = !w.host.Charge() || w.over
	w.host.Remove(d.ino(), name, ino, check, func(err error) {
		w.removed(d, name, &last, err)
		d.pending--
		w.settle(d)
		if w.inFlight--; w.parked && (w.inFlight == 0 || !w.over && w.inFlight < maxInFlight/2) {
			w.parked = false
			w.host.Post(w.step)
		}
	})
}

// inPlace reports whether a name of d means ino, and d is still where the search has found it.
func (w *walk) inPlace(d *dir, name string, ino inode.Ino) bool {
	for ; d.depth >= 0; d, name, ino = d.parent, d.Name, d.ino() {
		if w.host.Lookup(d.ino(), name) != ino {
			return false
		}
	}
	return d.Ino == 0 || w.host.Lookup(d.ino(), name) == ino
}

func (w *walk) removable(d *dir, ino inode.Ino, a *wire.FindAttr) error {
	if a.Kind == inode.Dir && a.Size > 0 {
		return status.NotEmpty
	}
	if d.Ino != 0 {
		if err := w.host.MayRemove(d.ino(), ino); err != nil {
			return err
		}
	}
	if !w.args.Permanent && !w.host.Keeps(ino) {
		return errSpared
	}
	return nil
}

// removed enters the result of a removal.
func (w *walk) removed(d *dir, name string, a *wire.FindAttr, err error) {
	switch {
	case err == nil:
		w.reply.Removed++
		w.found(d, name, a)
	case err == errChanged:
	case err == errSpared:
		w.reply.Spared++
		d.Left = true
	case status.CodeOf(err) == status.NotLeader: // the mount sends the request again
		w.err, w.over = err, true
	default:
		w.fail(d, name, err)
	}
}
