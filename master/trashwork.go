package master

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/trash"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	trashPart   = 200 * time.Millisecond // how long a part of a restore or purge takes
	trashErrors = 100                    // most of them in one answer
)

// trashWork restores or purges what a tool has named, one batch of entries after the other; between them the loop serves
// others. It answers after trashPart, and the plan waits for the next question.
type trashWork struct {
	k       *trashKeeper
	q       *request
	args    wire.TrashWorkArgs
	query   trash.Query // of what is being worked on
	restore bool
	until   time.Time
	plan    *trashPlan // nil: the next of what the tool has named has not begun
	reply   wire.TrashWorkReply
	errors  int
}

func askTrashRestore(l *loop, q *request, text []byte) { workOnTrash(l, q, text, true) }
func askTrashPurge(l *loop, q *request, text []byte)   { workOnTrash(l, q, text, false) }

func workOnTrash(l *loop, q *request, text []byte, restore bool) {
	w := &trashWork{k: l.trash, q: q, restore: restore, until: l.now.Add(trashPart)}
	err := decodeArgs(text, &w.args)
	switch {
	case err != nil:
	case w.args.Into && (!restore || w.args.All || len(w.args.Paths) > 0):
		err = status.Errorf(status.Invalid, "what is restored into a directory is named by inode")
	default:
		w.query, err = trashQuery(l, q, w.args.Ino, w.args.User, w.args.Only)
	}
	if err != nil {
		l.refuse(q, err)
		return
	}
	if w.args.Into {
		w.query.Into = w.query.Dir
	}
	w.step()
}

// step plans the next batch and carries it out, or answers.
func (w *trashWork) step() {
	l, plans := w.k.l, &w.k.plans
	if w.plan == nil && !w.begin() {
		l.answer(w.q, &w.reply, nil)
		return
	}
	w.gather()
	switch {
	case w.plan.ended && len(w.plan.ready) == 0:
		plans.end(w.plan)
		if w.plan = nil; w.reply.Done < len(w.args.Paths)+len(w.args.Inos) {
			w.reply.Done++
		} else {
			w.args.All = false
		}
		w.later()
	case l.now.After(w.until):
		plans.park(w.plan, w.key(), l.now)
		w.reply.More = true
		l.answer(w.q, &w.reply, nil)
	case len(w.plan.ready) == 0:
		w.later()
	case w.restore:
		w.bringBack(w.batch())
	default:
		w.purge(w.batch())
	}
}

// begin takes up the next of what the tool has named; false: that was all.
func (w *trashWork) begin() bool {
	w.query.Path, w.query.Ino = "", 0
	switch i := w.reply.Done; {
	case i < len(w.args.Paths):
		w.query.Path = cmp.Or(w.args.Paths[i], "\x00") // no entry has the empty name
	case i < len(w.args.Paths)+len(w.args.Inos):
		w.query.Ino = cmp.Or(inode.Ino(w.args.Inos[i-len(w.args.Paths)]), inode.Root) // nor the number 0
	case !w.args.All:
		return false
	}
	steps := trash.Purge
	if w.restore {
		steps = trash.Restore
	}
	if w.plan = w.k.plans.resume(w.key()); w.plan == nil {
		w.plan = w.k.plans.begin(steps(w.query))
	}
	return true
}

// key names the plan for the next question, which has the same arguments from this path or inode on.
func (w *trashWork) key() planKey {
	q := &w.query
	return planKey{sessionID(w.q.s), q.Caller.Uid, fmt.Sprintln(w.restore, w.args.Call, q.Caller.Top(), q.Dir, q.Into, q.Ino, q.Path)}
}

// gather follows the plan until it has a batch, for one turn of the loop at most.
func (w *trashWork) gather() {
	p := w.plan
	for looked := 0; looked < trashLooked && len(p.ready) < trashStep && !p.ended; looked++ {
		if n := len(p.ready); w.restore && n > 0 && (p.ready[n-1].Alone || p.ready[n-1].Entry.Dir != p.ready[0].Entry.Dir) {
			return
		}
		step, more := p.next()
		p.ended, w.reply.Left = !more, w.reply.Left+step.Left
		if step.Err != nil {
			w.failed(step.Path, step.Err)
		} else if step.Entry.Ino != 0 {
			p.ready = append(p.ready, step)
		}
	}
}

// batch takes the steps for one op. A restore has one that is alone, or entries of the same directory.
func (w *trashWork) batch() []trash.Step {
	ready := w.plan.ready
	n := len(ready)
	if last := &ready[n-1]; w.restore && n > 1 && (last.Alone || last.Entry.Dir != ready[0].Entry.Dir) {
		n--
	}
	w.plan.ready = slices.Clone(ready[n:])
	return ready[:n]
}

// item names something in the answer as the question has.
func (w *trashWork) item(path string) wire.TrashItem {
	if w.query.Ino != 0 {
		return wire.TrashItem{Ino: uint64(w.query.Ino)}
	}
	return wire.TrashItem{Path: path}
}

func (w *trashWork) failed(path string, err error) {
	if w.errors++; w.errors <= trashErrors {
		item := w.item(path)
		item.Error, item.Code = err.Error(), uint32(status.CodeOf(err))
		w.reply.Items = append(w.reply.Items, item)
	}
}

// later goes on when others have had their turn.
func (w *trashWork) later() {
	if !w.k.resume(w.step, w.abort) {
		w.abort(status.Closed)
	}
}

func (w *trashWork) abort(err error) {
	w.k.plans.end(w.plan)
	w.k.l.refuse(w.q, err)
}

func placesOf(batch []trash.Step) (places []state.TrashPlace) {
	for i := range batch {
		places = append(places, batch[i].Entry.TrashPlace)
	}
	return places
}

// bringBack restores a batch, in no mount's name: the one that asks has its capabilities revoked, too.
func (w *trashWork) bringBack(batch []trash.Step) {
	l := w.k.l
	var home inode.Ino
	c := &change{q: w.q, fail: w.abort}
	c.touch = func() []inode.Ino {
		home, _ = w.query.Home(&batch[0].Entry)
		inos := present(home)
		for i := range batch {
			inos = append(inos, present(batch[i].Entry.Ino, w.k.fileOfLink(batch[i].Entry.Ino))...)
		}
		return inos
	}
	var allowed []trash.Step
	c.op = func() (_ state.Op, err error) {
		if allowed, err = w.allow(c, batch, home); len(allowed) == 0 {
			return nil, err
		}
		return &state.Recover{Entries: placesOf(allowed), To: w.query.Into, Selection: w.query.Selection, Uid: w.query.Caller.Uid}, nil
	}
	c.done = func(res state.Result) {
		w.k.changed(&res)
		all := w.k.l.waits.Group(w.later)
		defer all.Add()() // or it would run before all that it waits for is known
		dirs := map[inode.Ino]bool{home: true}
		for i := range allowed {
			switch {
			case res.Code != status.OK:
				w.failed(allowed[i].Path, res.Code)
			case res.Codes[i] != status.OK:
				w.failed(allowed[i].Path, res.Codes[i])
			default:
				dirs[res.Names[i].Dir] = true
				w.restored(&allowed[i], res.Names[i], all)
			}
		}
		for dir := range dirs { // a mount may have cached that the names are free
			l.revokeAll(all, nil, dir, inode.R|inode.W|inode.D)
		}
	}
	l.begin(c)
}

// allow gives the steps of a batch that quotas have room for, and reports the others, unless it parks the change.
func (w *trashWork) allow(c *change, batch []trash.Step, home inode.Ino) (allowed []trash.Step, err error) {
	if batch[0].Entry.IsDir() {
		if err := w.k.takeTurn(c); err != nil {
			return nil, err
		}
	}
	refused := make([]error, len(batch))
	for i := range batch {
		if refused[i] = allowRestore(w.k.l, c, batch[i].Cost, home); refused[i] == wait.ErrWaiting {
			return nil, wait.ErrWaiting
		}
	}
	for i, err := range refused {
		if err != nil {
			w.failed(batch[i].Path, err)
		} else {
			allowed = append(allowed, batch[i])
		}
	}
	return allowed, nil
}

// restored notes in the answer that an entry has a name again. wait waits for all that comes back with a directory.
func (w *trashWork) restored(step *trash.Step, at state.NamePlace, all *wait.Group) {
	l := w.k.l
	if len(w.reply.Items) < trashListed {
		item := w.item(step.Path)
		item.To = w.shown(at)
		w.reply.Items = append(w.reply.Items, item)
	}
	if !step.Entry.IsDir() {
		ino, _ := l.st.Lookup(at.Dir, at.Name)
		w.reply.Inodes, w.reply.Bytes = w.reply.Inodes+1, w.reply.Bytes+l.attr(ino).Size
		return
	}
	done := all.Add()
	w.k.whenFilled(func() {
		r, n := &w.reply, l.st.Trash().Filled()
		r.Inodes, r.Bytes, r.Left, r.Partial = r.Inodes+n.Inodes, r.Bytes+n.Bytes, r.Left+n.Left, r.Partial+n.Partial
		done()
	})
	w.k.wake()
}

// shown is the path of a name as seen from the directory of the question, or else from the root of the mount.
func (w *trashWork) shown(at state.NamePlace) string {
	st := w.k.l.st
	whole := path.Join(st.PathOf(at.Dir), at.Name)
	dir := w.query.Dir
	if home, _ := st.HomeOf(dir); home != 0 {
		dir = home
	}
	if rest, ok := strings.CutPrefix(whole, strings.TrimSuffix(st.PathOf(dir), "/")+"/"); ok {
		return rest
	}
	return strings.TrimPrefix(whole, strings.TrimSuffix(st.PathOf(w.query.Caller.Top()), "/"))
}

func (w *trashWork) purge(batch []trash.Step) {
	l := w.k.l
	sizes := make([]uint64, len(batch))
	for i := range batch {
		if e := &batch[i].Entry; e.Role == state.RemovedFile {
			sizes[i] = l.attr(e.Ino).Size
		}
	}
	l.log1(&state.PurgeEntries{Entries: placesOf(batch)}, func(res state.Result, err error) {
		if err != nil {
			w.abort(err)
			return
		}
		w.k.changed(&res)
		for i := range batch {
			e := &batch[i].Entry
			if _, stays := l.st.Trash().At(e.TrashPlace); !stays && e.Role != state.LiveMirror && e.Role != state.MovedDir {
				w.reply.Inodes, w.reply.Bytes = w.reply.Inodes+1, w.reply.Bytes+sizes[i]
			}
		}
		w.later()
	})
}
