package master

import (
	"errors"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/internal/classes"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// classHost is the loop as a classes.Host.
type classHost struct{ quotaHost }

func (h classHost) Capacity(policy class.Class) (uint64, error) {
	room, unmet := h.l.chunks.Capacity.Of(policy)
	if unmet == nil && policy.Code().Coded() {
		if err := h.CodingLacks(); !errors.Is(err, status.Again) { // that passes, and is no fault of the class
			unmet = err
		}
	}
	return room, unmet
}

func (h classHost) Copies(id chunk.ID, policy class.Class) (valid, staying int) {
	return h.l.chunks.Capacity.Copies(id, policy)
}

func (h classHost) CodingLacks() error { return h.l.chunks.Coding.Lacking() }

// askClasses answers wire.AskClasses.
func (l *loop) askClasses(q *request, args wire.ClassesArgs) (*wire.ClassList, error) {
	list := l.classes.List(l.caller(q, args.User))
	for i := range list.Classes {
		q.s.limitRoom(l, &list.Classes[i])
	}
	return list, nil
}

// limitRoom cuts the room of a class to what the quotas of a session's root have left.
func (s *session) limitRoom(l *loop, c *wire.ClassInfo) {
	if !s.fenced() {
		return
	}
	left := l.quota.StatDir(s.rule().Root, &wire.StatFSReply{Free: wire.NoLimit}).Avail
	for i := range c.States {
		c.States[i].Room = min(c.States[i].Room, left)
	}
}

// askEditClass answers wire.AskEditClass.
func (l *loop) askEditClass(q *request, args *wire.EditClassArgs) {
	l.classes.Edit(l.caller(q, args.User), args, q.once(), recordingAnswerer(l, q, func(c *wire.ClassInfo) wire.Event {
		return classes.Event(args, c)
	}))
}

// askGetClass answers wire.AskGetClass.
func (l *loop) askGetClass(q *request, args *wire.ClassTreeArgs) {
	w, table := l.newWalk(q, &args.GoalArgs), state.ClassesOf(l.st)
	w.countNames(func(a *inode.Attr) string { return table.Of(a.Ino).Name })
	w.begin(&args.GoalArgs)
}

// askSetClass answers wire.AskSetClass.
func (l *loop) askSetClass(q *request, args *wire.ClassTreeArgs) {
	if w, _ := l.classWalk(q, args); w != nil {
		w.begin(&args.GoalArgs)
	}
}

// askPlanClass answers wire.AskPlanClass.
func (l *loop) askPlanClass(q *request, args *wire.ClassTreeArgs) {
	w, to := l.classWalk(q, args)
	if w == nil {
		return
	}
	w.reply.Plan = &wire.ClassPlan{Class: l.classes.Info(w.who, to)}
	q.s.limitRoom(l, &w.reply.Plan.Class)
	demands := l.quota.Demands(w.who, w.reply.Plan)
	changes, met := w.meet, map[inode.Ino]bool{} // that have several names
	w.meet = func(a *inode.Attr) bool {
		if met[a.Ino] {
			w.reply.Unchanged++
		} else if changes(a) {
			if a.Kind == inode.File && a.Nlink > 1 {
				met[a.Ino] = true
			}
			w.reply.Changed++
			l.classes.Estimate(w.reply.Plan, a, to)
			demands.Add(a, to)
		}
		return false
	}
	w.begin(&args.GoalArgs)
}

// classWalk makes the walk that sets a class. It returns nil if q has been refused, or waits. Classes are found by
// their names in each step: a number may stand for another one by then.
func (l *loop) classWalk(q *request, args *wire.ClassTreeArgs) (*treeWalk, *state.StorageClass) {
	to, err := l.classes.Find(args.Class)
	if err == nil && args.Only != "" {
		_, err = l.classes.Find(args.Only)
	}
	if err == nil {
		err = q.s.access().CheckClassLimits(to.Number)
	}
	if err != nil {
		l.refuse(q, err)
		return nil, nil
	}
	table := state.ClassesOf(l.st)
	return l.setWalk(q, &args.GoalArgs, treeChange{
		differs: func(a *inode.Attr) bool {
			has := table.Of(a.Ino).Name
			return has != to.Name && (args.Only == "" || has == args.Only) && (a.Kind == inode.File || a.Kind == inode.Dir)
		},
		classes: func(a *inode.Attr) []*state.StorageClass { return []*state.StorageClass{to, table.Of(a.Ino)} },
		op: func(found []inode.Ino) state.Op {
			set := &state.SetMany{Inos: found, Valid: inode.SetGoal} // without a class the state refuses it
			if c := table.Find(to.Name); c != nil {
				set.Goal = c.Number
			}
			return set
		},
	}), to
}

// askSetArchive answers wire.AskSetArchive.
func (l *loop) askSetArchive(q *request, args *wire.ClassTreeArgs) {
	table, action := state.ClassesOf(l.st), state.ArchiveClear
	if args.Archive {
		action = state.ArchiveSet
	}
	var w *treeWalk
	w = l.setWalk(q, &args.GoalArgs, treeChange{
		differs: func(a *inode.Attr) bool {
			changes := table.ArchiveChanges(a.Ino, action, 0)
			if !changes {
				w.countChunks(wire.ChunksUnchanged, a.Ino)
			}
			return changes
		},
		classes: func(a *inode.Attr) []*state.StorageClass { return []*state.StorageClass{table.Of(a.Ino)} },
		op: func(found []inode.Ino) state.Op {
			w.countChunks(wire.ChunksChanged, found...)
			return &state.Archive{Inos: found, Action: action}
		},
	})
	if w == nil {
		return
	}
	changes := w.meet
	w.anyway, w.meet = true, func(a *inode.Attr) bool { return a.Kind == inode.File && changes(a) }
	w.begin(&args.GoalArgs)
}

// askCheckArchive answers wire.AskCheckArchive.
func (l *loop) askCheckArchive(q *request, args *wire.ClassTreeArgs) {
	w, table := l.newWalk(q, &args.GoalArgs), state.ClassesOf(l.st)
	w.reply.Files = map[string]uint64{}
	w.meet = func(a *inode.Attr) bool {
		if a.Kind == inode.File {
			in := table.StateOf(a.Ino).String()
			w.reply.Files[in]++
			w.countChunks(in, a.Ino)
		}
		return false
	}
	w.begin(&args.GoalArgs)
}

// countChunks adds the chunks of files to a count of the reply.
func (w *treeWalk) countChunks(key string, files ...inode.Ino) {
	if w.reply.Chunks == nil {
		w.reply.Chunks = map[string]uint64{}
	}
	for _, ino := range files {
		own, _ := w.l.st.Own(ino)
		w.reply.Chunks[key] += own.Chunks
	}
}
