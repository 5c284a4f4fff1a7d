// Package finder searches a tree for wire.AskFind, and removes what matches for wire.AskDelete. It shows what find(1)
// would show the user, and removes what find -delete would.
//
// One request is one part of a search, which runs on the master's loop in short steps. The search goes depth first, so
// its whole position is the directories that it has entered and not left. The reply has those, and the next request
// brings them back. Each step checks that they are still in their places and open to the user. So nothing outlasts a
// request, a forged position reaches nothing, and a new leader can repeat a part.
//
// The package is pure. Package master is its Host.
package finder

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	// stepNames is how many names one turn of the loop visits at most, and how many count as one operation.
	stepNames = 256
	// partBytes is the size at which a reply is full. JSON can make six bytes of one.
	partBytes = 512 << 10
	// attrBytes is about what a wire.FindAttr takes there.
	attrBytes = 160
	// maxDepth bounds the position, which each step checks.
	maxDepth = 4096
	// maxMounts is more than a tool can send.
	maxMounts = 1024
)

var (
	errMoved    = status.Errorf(status.Stale, "it was moved during the search, which has left it unfinished")
	errExcluded = status.Errorf(status.Invalid, "its own name matches --exclude, so nothing was searched")
	errTooDeep  = status.Limitf(status.NameTooLong, "a search enters at most %d levels; begin further down", maxDepth)
)

// Host is the tree as the user's mount shows it, and the loop, during one request.
type Host interface {
	// Check returns an error if the request may not go on.
	Check() error
	// Overdue reports whether the part has taken long enough.
	Overdue() bool
	// Charge counts one operation, and reports whether the limit of the credential allows more.
	Charge() bool
	// Post runs f in a later turn.
	Post(f func())
	// Preempts reports whether the step is to end, because others wait for the loop.
	Preempts(removing bool) bool
	Waits() *wait.Table

	Lookup(dir inode.Ino, name string) inode.Ino
	// ReadDir gives the inode 0 for a name that is hidden.
	ReadDir(dir inode.Ino, cookie uint64, fn func(name string, cookie uint64, ino inode.Ino) bool)
	// Permits reports whether the user has inode.MayRead or MayExec on a directory.
	Permits(dir inode.Ino, need uint32) bool
	// Kind is 0 for an inode that does not exist.
	Kind(ino inode.Ino) inode.Kind
	// Look makes g wait until Stat, and for a directory the names, have all that any mount did before the request.
	Look(g *wait.Group, ino inode.Ino)
	Stat(ino inode.Ino) wire.FindAttr
	// Silent reports whether a mount that could write an inode when it was looked at has lost its session.
	Silent(ino inode.Ino) bool

	// MayRemove returns what the removal of a name would fail with.
	MayRemove(dir, ino inode.Ino) error
	// Keeps reports whether the trash would keep an inode.
	Keeps(ino inode.Ino) bool
	// Remove removes a name if check returns nil. It calls that when no mount has changes of the inode or a capability
	// to make them, with the attributes that the inode has then; known is false if a silent writer may have changed them.
	Remove(dir inode.Ino, name string, ino inode.Ino, check func(a *wire.FindAttr, known bool) error, done func(error))
}

// dir is a directory that was entered. The one above the top has the depth -1, and is never read.
type dir struct {
	wire.FindPlace
	parent     *dir
	depth      int
	searchable bool // else the user learns only names and kinds
	emptying
}

func (d *dir) ino() inode.Ino { return inode.Ino(d.Ino) }

// walk is one part of a search.
type walk struct {
	host   Host
	args   *wire.FindArgs
	tests  tests
	mounts map[string]*wire.FindAttr
	answer func(*wire.FindReply, error)

	at      *dir // the innermost directory
	begun   bool // the top has been visited
	over    bool // the part visits no more names
	unpaid  int  // work since the last charge, in names
	err     error
	waiting *wait.Group // that of the present step
	reply   wire.FindReply
	bytes   int    // of the reply
	row     *dir   // of the last wire.FindNames
	names   []byte // for that
	buffer  []byte

	deletes  bool
	inFlight int  // removals
	parked   bool // no step is due until removals have ended
}

// Find answers one part of a search.
func Find(h Host, args *wire.FindArgs, answer func(*wire.FindReply, error)) {
	(&walk{host: h, args: args, answer: answer}).start()
}

// Delete is Find that removes what matches.
func Delete(h Host, args *wire.FindArgs, answer func(*wire.FindReply, error)) {
	(&walk{host: h, args: args, answer: answer, deletes: true}).start()
}

func (w *walk) start() {
	args := w.args
	var err error
	if w.tests, err = newTests(args); err == nil && (len(args.Mounts) > maxMounts || len(args.From) > maxDepth ||
		len(args.From) > 0 && args.From[0].Ino != args.Ino || len(args.Name) > inode.NameMax) {
		err = status.Errorf(status.Invalid, "no search has this position")
	}
	if err != nil {
		w.answer(nil, err)
		return
	}
	w.mounts = map[string]*wire.FindAttr{}
	for i := range args.Mounts {
		w.mounts[args.Mounts[i].Path] = &args.Mounts[i].FindAttr
	}
	w.at = &dir{FindPlace: wire.FindPlace{Ino: args.Parent}, depth: -1, searchable: true}
	for _, place := range args.From {
		w.at, w.begun = &dir{FindPlace: place, parent: w.at, depth: w.at.depth + 1}, true
	}
	w.step()
}

// step is what the walk does in one turn of the loop.
func (w *walk) step() {
	if w.err == nil {
		w.err = w.host.Check()
	}
	if w.over = w.over || w.err != nil; !w.over {
		var g *wait.Group
		g = w.host.Waits().Group(func() {
			if w.waiting == g {
				w.step()
			}
		})
		if w.waiting = g; w.advance() {
			return
		}
		w.waiting = nil
		w.over = w.over || w.at.depth < 0 || w.host.Overdue() || !w.pay()
	}
	switch {
	case w.inFlight >= maxInFlight || w.over && w.inFlight > 0:
		w.parked = true
	case !w.over:
		w.host.Post(w.step)
	case w.err != nil:
		w.answer(nil, w.err)
	default:
		w.endRow()
		w.reply.Rest = make([]wire.FindPlace, w.at.depth+1)
		for d := w.at; d.depth >= 0; d = d.parent {
			w.reply.Rest[d.depth] = d.FindPlace
		}
		w.answer(&w.reply, nil)
	}
}

// pay charges for the names visited, and reports whether the limit of the credential allows more.
func (w *walk) pay() bool {
	if w.unpaid < stepNames {
		return true
	}
	w.unpaid = 0
	return w.host.Charge()
}

// advance visits names for one turn, and reports whether it waits for mounts.
func (w *walk) advance() (waits bool) {
	if w.verify(w.at); w.waiting.Waiting() {
		return true
	}
	if !w.begun {
		w.begun = w.visit(w.at, w.args.Name, inode.Ino(w.args.Ino))
	}
	for preempted := false; w.unpaid < stepNames && !preempted && w.at.depth >= 0 && !w.over && !w.waiting.Waiting(); {
		d, ended := w.at, true
		cost := w.tests.cost + d.depth/16
		w.host.ReadDir(d.ino(), d.Cookie, func(name string, cookie uint64, ino inode.Ino) bool {
			visited := w.visit(d, name, ino)
			if visited {
				d.Cookie, w.unpaid = cookie, w.unpaid+cost
			}
			preempted = w.host.Preempts(w.inFlight > 0)
			ended = visited && w.at == d && w.unpaid < stepNames && !preempted && !w.over
			return ended
		})
		if ended {
			w.at, w.unpaid = d.parent, w.unpaid+1
			w.leave(d)
		} else if w.waiting.Waiting() {
			w.lookAhead(d)
		}
	}
	return w.waiting.Waiting()
}

// verify checks the directories from the top to d, and gives up those that the user could not have entered now. It
// reports whether d is good; not if it has to wait for a mount.
func (w *walk) verify(d *dir) bool {
	if d.depth < 0 {
		return true
	}
	if !w.verify(d.parent) {
		return false
	}
	if d.depth > 0 && (!d.parent.searchable || w.host.Lookup(d.parent.ino(), d.Name) != d.ino()) {
		if w.at = d.parent; !d.parent.searchable {
			w.fail(d.parent, d.Name, status.Access)
		} else if w.host.Kind(d.ino()) != 0 {
			w.report(d.parent, d.Name, errMoved)
		}
		return false
	}
	if w.host.Look(w.waiting, d.ino()); w.waiting.Waiting() {
		return false
	}
	if !w.host.Permits(d.ino(), inode.MayRead) {
		if w.at = d.parent; w.host.Kind(d.ino()) != 0 {
			w.fail(d.parent, d.Name, status.Access)
		}
		return false
	}
	d.searchable = w.host.Permits(d.ino(), inode.MayExec)
	return true
}

// needsStat reports whether it takes more than a listing to deal with a name that passes tests.matchEntry.
func (w *walk) needsStat() bool { return w.deletes || w.args.Attrs || w.tests.needAttr() }

// lookAhead asks the writers of the next names, too, so that one round trip serves them all.
func (w *walk) lookAhead(d *dir) {
	work := 0
	w.host.ReadDir(d.ino(), d.Cookie, func(name string, _ uint64, ino inode.Ino) bool {
		if kind := w.host.Kind(ino); kind == inode.Dir || w.needsStat() && w.tests.matchEntry(name, kind) {
			w.host.Look(w.waiting, ino)
		}
		work += w.tests.cost
		return work < stepNames
	})
}

// visit deals with one name of d. It returns false if it has to be called again, after a wait or in the next part.
func (w *walk) visit(d *dir, name string, ino inode.Ino) bool {
	kind, mount := w.host.Kind(ino), w.mountOn(d, name)
	switch {
	case kind == 0:
		return true
	case mount != nil:
		kind = mount.Kind
	}
	matched := d.depth+1 >= w.args.MinDepth && w.tests.matchEntry(name, kind)
	var a wire.FindAttr
	switch stat := matched && w.needsStat(); {
	case w.tests.excludes(name):
		if d.Left, matched, kind = true, false, 0; d.depth < 0 {
			w.report(d, name, errExcluded)
		}
	case !d.searchable && (stat || kind == inode.Dir):
		// find(1) does not trust the listing for a directory, and so does not know its type.
		w.fail(d, name, status.Access)
		matched, kind = matched && !stat && len(w.tests.Kinds) == 0, 0
	case mount != nil:
		a = *mount
	case stat || kind == inode.Dir:
		if w.host.Look(w.waiting, ino); w.waiting.Waiting() {
			return false
		}
		a = w.host.Stat(ino)
	}
	matched = matched && w.tests.matchAttr(&a)
	if matched && w.deletes && d.unsaved {
		w.over = true
		return false
	}
	w.reply.Seen++
	if matched && !w.deletes {
		w.found(d, name, &a)
	}
	descends := kind == inode.Dir && (w.args.MaxDepth == nil || d.depth+1 < *w.args.MaxDepth)
	switch {
	case descends && mount != nil:
		d.Left, w.reply.Mounts = true, append(w.reply.Mounts, w.pathOf(d, name))
	case descends && (a.Size > 0 || !w.deletes):
		w.enter(d, wire.FindPlace{Ino: uint64(ino), Name: name, Matched: matched})
	case matched && w.deletes && mount != nil:
		w.fail(d, name, status.Busy)
	case matched && w.deletes:
		w.remove(d, name, ino, w.tests.matchAttr)
	}
	return true
}

// mountOn returns the attributes of what is mounted on a name, or nil.
func (w *walk) mountOn(d *dir, name string) *wire.FindAttr {
	if len(w.mounts) == 0 {
		return nil
	}
	w.buffer = appendPath(w.buffer[:0], d, name)
	return w.mounts[string(w.buffer)]
}

func (w *walk) enter(parent *dir, place wire.FindPlace) {
	d := &dir{FindPlace: place, parent: parent, depth: parent.depth + 1}
	switch {
	case !w.host.Permits(d.ino(), inode.MayRead):
		w.fail(parent, d.Name, status.Access)
	case d.depth == maxDepth:
		w.fail(parent, d.Name, errTooDeep)
	default:
		d.searchable = w.host.Permits(d.ino(), inode.MayExec)
		d.unsaved = len(w.args.From) == 0 || w.tests.unsteady() && w.tests.matchEntry(d.Name, inode.Dir)
		w.at = d
	}
}

// found adds a name to the reply.
func (w *walk) found(d *dir, name string, a *wire.FindAttr) {
	if !w.args.Paths {
		return
	}
	if d.depth < 0 {
		name = ""
	}
	if d == w.row {
		w.names = append(w.names, '/')
	} else {
		w.endRow()
		w.row, w.reply.Found = d, append(w.reply.Found, wire.FindNames{Dir: w.pathOf(d, "")})
		w.grow(len(`{"dir":"","names":""},`))
	}
	w.names = append(w.names, name...)
	if w.grow(len(name) + 1); w.args.Attrs {
		w.reply.Attrs = append(w.reply.Attrs, *a)
		w.grow(attrBytes)
	}
}

// endRow completes the last wire.FindNames.
func (w *walk) endRow() {
	if w.row != nil {
		w.reply.Found[len(w.reply.Found)-1].Names, w.names = string(w.names), w.names[:0]
	}
}

// grow counts bytes of the reply, and ends the part when that is full.
func (w *walk) grow(bytes int) {
	w.bytes += bytes
	w.over = w.over || w.bytes >= partBytes
}

// fail reports a name that stays in d.
func (w *walk) fail(d *dir, name string, err error) {
	d.Left = true
	w.report(d, name, err)
}

func (w *walk) report(d *dir, name string, err error) {
	f := wire.FindFailure{Path: w.pathOf(d, name), Error: status.DetailOf(err), NotEmpty: err == status.NotEmpty}
	if f.Error == "" {
		f.Error = err.Error()
	}
	w.reply.Failures = append(w.reply.Failures, f)
	w.grow(len(f.Error))
}

// pathOf makes a path for the reply.
func (w *walk) pathOf(d *dir, name string) string {
	w.buffer = appendPath(w.buffer[:0], d, name)
	w.grow(len(w.buffer))
	return string(w.buffer)
}

func appendPath(to []byte, d *dir, name string) []byte {
	switch d.depth {
	case -1:
		return to
	case 0:
	default:
		to = append(appendPath(to, d.parent, d.Name), '/')
	}
	return append(to, name...)
}
