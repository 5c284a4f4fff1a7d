package master

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/classes"
	"github.com/varvefs/varve/master/internal/inspect"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// treeStep is how many inodes one entry of a recursive change has, and about how
// many names one turn of the loop looks at for it.
const treeStep = 512

// treeChunks is about how many chunks the files of one such entry may have, unless it is one file.
const treeChunks = 16 << 10

const (
	// treePart is how long a part of a question about a tree takes, for those who want to see it go on.
	treePart = 200 * time.Millisecond
	// treeRest is the most directories that the answer to a part names. With more the
	// walk goes on until there are fewer.
	treeRest = 32 << 10
)

// treeWalk meets an inode and all files and directories below it, a step at a time; between two steps
// the loop serves others. Names that come or go meanwhile may be met or not. A file is met once for each of its names.
type treeWalk struct {
	l   *loop
	q   *request
	who *access.Caller
	// restricted: directories that the caller may not list are passed over, and count as denied.
	restricted bool
	until      time.Time       // answer then, and leave the rest for another request; zero: never
	dirs       []wire.DirPlace // still to be read, the last first
	reply      wire.GoalReply
	all        bool // symbolic links, devices and the like, too
	// anyway: the change does no harm to a file of which it is not known yet what its dead writer has synced.
	anyway bool
	// mirrored: the change is of something that a mirror has from its source. Others an administrator may make there.
	mirrored bool
	// refusal says why the last inode was denied, if that was for a class or a mirror.
	refusal error

	meet  func(a *inode.Attr) (change bool) // counts it in reply, unless it is to be changed
	set   func([]inode.Ino) state.Op        // the change; nil: there is none
	found []inode.Ino                       // to be changed by the next entry
	span  uint64                            // chunks that those have at most
	ended func()                            // answers in place of reply; may be nil

	// What earlier leaders have changed for the request. The walk meets it again, as unchanged.
	earlierInodes, earlierChunks uint64
}

// newWalk makes a walk for the caller that args name.
func (l *loop) newWalk(q *request, args *wire.GoalArgs) *treeWalk {
	w := &treeWalk{l: l, q: q}
	w.who, w.restricted = l.owner(q, args.User, args.Owner)
	return w
}

// askGetGoal answers wire.AskGetGoal: from counters, or by a walk in a snapshot, which has none.
func (l *loop) askGetGoal(q *request, args *wire.GoalArgs) {
	if !inode.Ino(args.Ino).ReadOnly() {
		reply, err := l.countedGoals(q, args)
		l.answer(q, reply, err)
		return
	}
	w := l.newWalk(q, args)
	w.countValues(func(a *inode.Attr) uint32 { return uint32(a.Goal) })
	w.begin(args)
}

func (l *loop) countedGoals(q *request, args *wire.GoalArgs) (*wire.GoalReply, error) {
	a, ok := l.st.Attr(inode.Ino(args.Ino))
	if !ok {
		return nil, status.Errorf(status.NotFound, "inode %d", args.Ino)
	}
	reply := &wire.GoalReply{Files: map[string]uint64{}, Dirs: map[string]uint64{}}
	goal := strconv.Itoa(int(a.Goal))
	if a.Kind != inode.Dir {
		reply.Files[goal]++
		return reply, nil
	}
	reply.Dirs[goal]++
	if !args.Recursive {
		return reply, nil
	}
	if err := l.caller(q, args.User).Inspect(a.Ino); err != nil {
		return nil, err
	}
	c, _ := l.st.Counters(a.Ino)
	for g := inode.GoalMin; g <= inode.GoalMax; g++ {
		if n := c.GoalFiles[g]; n > 0 {
			reply.Files[strconv.Itoa(g)] += n
		}
		if n := c.GoalDirs[g]; n > 0 {
			reply.Dirs[strconv.Itoa(g)] += n
		}
	}
	return reply, nil
}

// askCount counts what is in a tree. Directories have counters for most of that, which are there at once, and which pass
// over files whose first name is elsewhere.
func (l *loop) askCount(q *request, text []byte) {
	var args wire.TreeArgs
	if err := decodeArgs(text, &args); err != nil {
		l.refuse(q, err)
		return
	}
	w := l.newWalk(q, &args.GoalArgs)
	switch args.Of {
	case wire.CountGoals:
		w.countValues(func(a *inode.Attr) uint32 { return uint32(a.Goal) })
	case wire.CountTrash:
		w.countValues(func(a *inode.Attr) uint32 { return a.Trash })
	case wire.CountFlags:
		w.all = true
		w.countValues(func(a *inode.Attr) uint32 { return uint32(a.Extra) })
	case wire.CountInfo, wire.CountUnique:
		w.sumUp(args.Of == wire.CountUnique)
		args.Part = args.Part && args.Of == wire.CountInfo // else it would have to remember whom it has met
	default:
		l.refuse(q, status.Errorf(status.Unsupported, "counts of %q", args.Of))
		return
	}
	w.begin(&args.GoalArgs)
}

// countValues makes a walk that counts files and directories by a value that they have.
func (w *treeWalk) countValues(of func(*inode.Attr) uint32) {
	w.countNames(func(a *inode.Attr) string { return strconv.FormatUint(uint64(of(a)), 10) })
}

// countNames is countValues for a value that is a name.
func (w *treeWalk) countNames(of func(*inode.Attr) string) {
	w.reply.Files, w.reply.Dirs = map[string]uint64{}, map[string]uint64{}
	w.meet = func(a *inode.Attr) bool {
		counts := w.reply.Files
		if a.Kind == inode.Dir {
			counts = w.reply.Dirs
		}
		counts[of(a)]++
		return false
	}
}

// sumUp makes a walk that adds up what all inodes have.
func (w *treeWalk) sumUp(unique bool) {
	w.all, w.reply.Info = true, &wire.DirInfo{}
	met := map[inode.Ino]bool{} // that have several names
	w.meet = func(a *inode.Attr) bool {
		if unique && a.Nlink > 1 && a.Kind != inode.Dir {
			if met[a.Ino] {
				return false
			}
			met[a.Ino] = true
		}
		c, _ := w.l.st.Own(a.Ino)
		if unique {
			c.Real = w.l.tree().Stored(a)
		} else if a.Kind == inode.Symlink {
			c.Length = a.Size
		}
		inspect.AddCounters(w.reply.Info, &c)
		return false
	}
}

// askSet changes the goal or the trash time of an inode or of a whole tree. Of a tree, what is not the
// user's is only counted.
func (l *loop) askSet(q *request, text []byte) {
	var args wire.TreeArgs
	if err := decodeArgs(text, &args); err != nil {
		l.refuse(q, err)
		return
	}
	want, has := uint32(args.Goal), func(a *inode.Attr) uint32 { return uint32(a.Goal) }
	set := state.SetMany{Valid: inode.SetGoal, Goal: args.Goal}
	if args.Trash != nil {
		if err := l.trash.CheckTrashTime(q.s.access().Limited(args.Owner), *args.Trash); err != nil {
			l.refuse(q, err)
			return
		}
		want, has = *args.Trash, func(a *inode.Attr) uint32 { return a.Trash }
		set = state.SetMany{Valid: inode.SetTrash, Trash: want}
	} else if args.Goal < inode.GoalMin || args.Goal > inode.GoalMax {
		l.refuse(q, status.Errorf(status.Invalid, "goal %d: it must be %d to %d", args.Goal, inode.GoalMin, inode.GoalMax))
		return
	}
	table, goal := state.ClassesOf(l.st), args.Trash == nil
	w := l.setWalk(q, &args.GoalArgs, treeChange{
		differs: func(a *inode.Attr) bool {
			v := has(a)
			return (v != want || goal && table.Of(a.Ino).Named()) &&
				(args.Least == nil || v >= *args.Least) && (args.Most == nil || v <= *args.Most)
		},
		classes: func(a *inode.Attr) []*state.StorageClass {
			if !goal {
				return nil
			}
			return []*state.StorageClass{table.Of(a.Ino)}
		},
		op: func(found []inode.Ino) state.Op {
			set := set
			set.Inos = found
			return &set
		},
	})
	if w != nil {
		w.begin(&args.GoalArgs)
	}
}

// treeChange is a change that the owners of inodes may make.
type treeChange struct {
	differs func(*inode.Attr) bool // it would change the inode
	// classes are those that it gives to the inode, takes from it or acts on; nil: none.
	classes func(*inode.Attr) []*state.StorageClass
	op      func([]inode.Ino) state.Op
}

// setWalk makes a walk that logs a change of an inode, or of all in a tree. It returns nil if q waits.
func (l *loop) setWalk(q *request, args *wire.GoalArgs, c treeChange) *treeWalk {
	if args.Owner != nil && !l.settled(q, inode.Ino(args.Ino)) {
		return nil // another mount may know of another owner
	}
	w := l.newWalk(q, args)
	w.set = c.op
	w.meet = func(a *inode.Attr) bool {
		switch {
		case !w.who.Owns(a):
			w.reply.Denied++
		case !c.differs(a):
			w.reply.Unchanged++
		case c.classes == nil:
			return true
		default:
			if w.refusal = classes.MayUse(w.who, c.classes(a)...); w.refusal == nil {
				return true
			}
			w.reply.Denied++
			w.reply.AdminOnly++
		}
		return false
	}
	return w
}

// begin meets the inode that args name, or goes on where an earlier part has ended.
func (w *treeWalk) begin(args *wire.GoalArgs) {
	if args.Part {
		w.until = w.l.now.Add(treePart)
	}
	if last, ok := w.q.once().Resume(w.l.st); ok {
		w.earlierInodes = last.Counted
		w.earlierChunks, _ = pipeline.Progress[uint64](&last) // they are only counted
	}
	w.dirs = args.From
	if len(w.dirs) == 0 {
		a, ok := w.l.st.Attr(inode.Ino(args.Ino))
		if !ok {
			w.l.refuse(w.q, status.Errorf(status.NotFound, "inode %d", args.Ino))
			return
		}
		w.see(&a)
		if a.Kind == inode.Dir && args.Recursive {
			w.dirs = append(w.dirs, wire.DirPlace{Ino: args.Ino})
		} else if w.reply.Denied > 0 {
			w.l.refuse(w.q, cmp.Or[error](w.refusal, status.Perm))
			return
		}
	}
	w.step()
}

// see meets one inode.
func (w *treeWalk) see(a *inode.Attr) {
	if w.set != nil && (w.mirrored || !w.who.Capable(access.CapSysAdmin)) && w.q.s.foreignMirror(w.l.st, a.Ino) != 0 {
		w.refusal = state.ErrInMirror
		w.reply.Denied++
	} else if w.meet(a) {
		w.found = append(w.found, a.Ino)
		w.span += a.Size / chunk.Size
	}
}

// step reads names until there is enough to change or it has taken long enough.
func (w *treeWalk) step() {
	for looked := 0; len(w.dirs) > 0 && len(w.found) < treeStep && w.span < treeChunks && looked < treeStep; {
		looked += 1 + w.read(treeStep-looked)
	}
	switch {
	case len(w.found) > 0:
		w.change()
	case len(w.dirs) > 0:
		w.next()
	default:
		w.answer()
	}
}

// answer tells what was done, and what is left.
func (w *treeWalk) answer() {
	if w.ended != nil {
		w.ended()
		return
	}
	w.reply.Rest = w.dirs
	w.reply.Changed += w.earlierInodes
	w.reply.Unchanged -= min(w.earlierInodes, w.reply.Unchanged)
	if n := min(w.earlierChunks, w.reply.Chunks[wire.ChunksUnchanged]); n > 0 {
		w.reply.Chunks[wire.ChunksChanged] += n
		w.reply.Chunks[wire.ChunksUnchanged] -= n
	}
	w.l.answer(w.q, &w.reply, nil)
}

// read meets up to limit names of the last directory and tells how many. The
// directories among them are read before it goes on.
func (w *treeWalk) read(limit int) (n int) {
	top := len(w.dirs) - 1
	dir := w.dirs[top]
	if !w.q.s.access().Reaches(inode.Ino(dir.Ino)) { // it has been moved, or the tool has named it
		w.dirs = w.dirs[:top]
		return 0
	}
	if w.restricted && w.who.List(inode.Ino(dir.Ino)) == status.Access {
		w.dirs = w.dirs[:top]
		w.reply.Denied++
		return 0
	}
	w.l.st.ReadDir(inode.Ino(dir.Ino), dir.Cookie, limit, func(_ string, cookie uint64, ino inode.Ino) bool {
		n++
		w.dirs[top].Cookie = cookie
		if w.q.s.access().Hidden(ino) {
			return true
		}
		a := w.l.attr(ino)
		if w.all || a.Kind == inode.File || a.Kind == inode.Dir {
			w.see(&a)
		}
		if a.Kind == inode.Dir {
			w.dirs = append(w.dirs, wire.DirPlace{Ino: uint64(ino)})
		}
		return w.span < treeChunks
	})
	if n == 0 {
		w.dirs = w.dirs[:top]
	}
	return n
}

// next lets others have their turn first.
func (w *treeWalk) next() {
	if !w.until.IsZero() && w.l.now.After(w.until) && len(w.dirs) <= treeRest && w.reply.Unchanged >= w.earlierInodes {
		w.answer()
		return
	}
	if !w.l.in.post(func(*loop) { w.step() }) {
		w.l.refuse(w.q, status.Closed)
	}
}

// unread tells whether a file must stay as it is: how many copies have what its dead writer has synced is told by
// the number that were wanted then.
func (w *treeWalk) unread(ino inode.Ino) bool {
	if !w.l.chunks.Recovery.Unread(ino) {
		return false
	}
	w.l.slog.Warn("a file is not changed before the copies are back that a dead writer has left", "inode", ino)
	return true
}

// change logs what was found, when nobody else relies on the old state.
func (w *treeWalk) change() {
	met := uint64(len(w.found))
	slices.Sort(w.found)
	found := slices.Compact(w.found) // of several names in this step
	w.found, w.span = nil, 0
	var c *change
	c = &change{
		q:     w.q,
		touch: func() []inode.Ino { return found },
		op: func() (state.Op, error) {
			if w.l.chunks.Recovery.AwaitNotes(waitingChange{c}, found) {
				return nil, wait.ErrWaiting
			}
			if !w.anyway {
				found = slices.DeleteFunc(found, w.unread)
			}
			if w.restricted { // a mount may have known of another owner until now
				before := len(found)
				found = slices.DeleteFunc(found, func(ino inode.Ino) bool {
					a, exists := w.l.st.Attr(ino)
					return exists && (!w.q.s.access().Reaches(ino) || !w.meet(&a))
				})
				met -= uint64(before - len(found))
			}
			if len(found) == 0 {
				return nil, nil
			}
			op := w.set(found)
			c.Remember(pipeline.With(w.q.once().At(state.StageRunning), new(w.earlierChunks+w.reply.Chunks[wire.ChunksChanged])))
			return op, w.l.quota.ReserveGoal(c, op)
		},
		done: func(res state.Result) {
			if res.Code != status.OK {
				w.l.refuse(w.q, res.Code)
				return
			}
			w.reply.Changed += uint64(res.Count)
			w.reply.Unchanged += met - uint64(res.Count)
			w.next()
		},
		fail: func(err error) { w.l.refuse(w.q, err) },
	}
	w.l.begin(c)
}
