package trashkeeper

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/trash"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	// PartTime is how long a job works before it answers. The tool then asks for the next part.
	PartTime = 200 * time.Millisecond
	// maxErrors is how many errors one answer has at most.
	maxErrors = 100
)

// job restores or purges what a tool has named, one batch of entries after the other; between them the loop serves other
// requests. After PartTime it answers, and parks its plan for the next request.
type job struct {
	k       *Keeper
	session uint64
	args    *wire.TrashWorkArgs
	answer  func(*wire.TrashWorkReply, error)
	restore bool // or else purge
	until   time.Time

	query  trash.Query // of the path or inode that it works on
	plan   *plan       // nil: the next path or inode has not begun
	reply  wire.TrashWorkReply
	errors int

	request    pipeline.Request
	remembered bool // the batch that it is remembered with is on its way, or was executed
	repeated   bool // by an earlier job
}

// Restore answers wire.AskTrashRestore.
func (k *Keeper) Restore(from Tool, args *wire.TrashWorkArgs, answer func(*wire.TrashWorkReply, error)) {
	j := &job{k: k, args: args, answer: answer, restore: true}
	j.start(from)
}

// Purge answers wire.AskTrashPurge.
func (k *Keeper) Purge(from Tool, args *wire.TrashWorkArgs, answer func(*wire.TrashWorkReply, error)) {
	j := &job{k: k, args: args, answer: answer}
	j.start(from)
}

func (j *job) start(from Tool) {
	args := j.args
	if args.Into && (!j.restore || args.All || len(args.Paths) > 0) {
		j.answer(nil, status.Errorf(status.Invalid, "what is restored into a directory is named by inode"))
		return
	}
	query, err := j.k.query(from.Caller, args.Ino, args.Only)
	if err != nil {
		j.answer(nil, err)
		return
	}
	if args.Into {
		query.Into = query.Dir
	}
	j.request = from.Request
	j.session, j.query, j.until = from.Session, query, j.k.host.Now().Add(PartTime)
	j.step()
}

// step plans the next batch and carries it out, or answers.
func (j *job) step() {
	now, plans := j.k.host.Now(), &j.k.plans
	if res, ok := j.request.Executed(j.k.st); ok && !j.remembered {
		j.repeat(&res)
		return
	}
	if j.plan == nil && !j.begin() {
		j.answer(&j.reply, nil)
		return
	}
	j.gather()
	switch {
	case j.plan.ended && len(j.plan.ready) == 0:
		j.next()
	case now.After(j.until) && !(j.remembered && j.newestOnly()): // the next request would not be known as a repetition
		plans.park(j.plan, j.key(), now)
		j.reply.More = true
		j.answer(&j.reply, nil)
	case len(j.plan.ready) == 0:
		j.yield()
	case j.restore:
		j.restoreBatch(j.batch())
	default:
		j.purgeBatch(j.batch())
	}
}

// next goes on behind the path or inode that it works on. A request that may be repeated has only one of them done.
func (j *job) next() {
	named := len(j.args.Paths) + len(j.args.Inos)
	j.k.plans.end(j.plan)
	if j.plan = nil; j.reply.Done < named {
		j.reply.Done++
	} else {
		j.args.All = false
	}
	if j.request.Seq == 0 {
		j.yield()
		return
	}
	j.reply.More = j.reply.Done < named || j.args.All
	j.answer(&j.reply, nil)
}

// newestOnly reports whether the job takes one version of a path, and not all that match.
func (j *job) newestOnly() bool {
	q := &j.query
	return q.Filter == trash.Filter{} && !q.All && (q.At == 0 || !j.restore)
}

// requestOf returns the request that is to be remembered with a batch: with the one that takes the named version, or
// with the first if there are several.
func (j *job) requestOf(batch []trash.Step) pipeline.Request {
	named := slices.ContainsFunc(batch, func(s trash.Step) bool { return s.Named })
	if j.request.Seq == 0 || j.remembered || j.newestOnly() && !named {
		return pipeline.Request{}
	}
	j.remembered = true
	return j.request
}

// repeat goes on with a request that was sent before, from the result of its batch. New names and sizes are forgotten.
func (j *job) repeat(res *state.Result) {
	j.remembered, j.repeated = true, true
	j.k.plans.end(j.plan)
	j.plan, j.reply = nil, wire.TrashWorkReply{Inodes: uint64(res.Count)}
	if !j.newestOnly() {
		j.yield()
		return
	}
	j.choose()
	code := cmp.Or(res.Code, cmp.Or(res.Codes...))
	switch {
	case code != status.OK:
		j.failed(j.query.Path, code)
		j.next()
	case j.restore:
		j.reply.Inodes, j.reply.Items = 1, []wire.TrashItem{j.item(j.query.Path)}
		j.k.whenIdle(j.next) // a directory may not be filled yet
		j.k.wakeIfIdle()
	default:
		j.next()
	}
}

// begin begins or resumes the plan for the next path or inode; false: there is none left.
func (j *job) begin() bool {
	if !j.choose() {
		return false
	}
	steps := trash.Purge
	if j.restore {
		steps = trash.Restore
	}
	if j.plan = j.k.plans.resume(j.key()); j.plan == nil {
		j.plan = j.k.plans.begin(steps(j.query))
	}
	return true
}

// choose puts the next path or inode into the query; false: there is none left.
func (j *job) choose() bool {
	j.query.Path, j.query.Ino = "", 0
	switch i := j.reply.Done; {
	case i < len(j.args.Paths):
		j.query.Path = cmp.Or(j.args.Paths[i], "\x00") // no entry has the empty name
	case i < len(j.args.Paths)+len(j.args.Inos):
		j.query.Ino = cmp.Or(inode.Ino(j.args.Inos[i-len(j.args.Paths)]), inode.Root) // nor the number 0
	case !j.args.All:
		return false
	}
	return true
}

// key names the plan for the next request, which has the same arguments from this path or inode on.
func (j *job) key() planKey {
	q := &j.query
	request := fmt.Sprintln(j.restore, j.args.Call, q.Caller.Top(), q.Dir, q.Into, q.Ino, q.Path)
	return planKey{j.session, q.Caller.Uid, request}
}

// gather follows the plan until it has a batch, for one turn of the loop at most.
func (j *job) gather() {
	p := j.plan
	for looked := 0; looked < StepsPerTurn && len(p.ready) < BatchSize && !p.ended; looked++ {
		if n := len(p.ready); j.restore && n > 0 && (p.ready[n-1].Alone || p.ready[n-1].Entry.Dir != p.ready[0].Entry.Dir) {
			return
		}
		step, more := p.next()
		p.ended, j.reply.Left = !more, j.reply.Left+step.Left
		switch {
		case j.repeated && status.CodeOf(step.Err) == status.NotFound: // the earlier job has taken all
		case step.Err != nil:
			j.failed(step.Path, step.Err)
		case step.Entry.Ino != 0:
			p.ready = append(p.ready, step)
		}
	}
}

// batch takes the steps for one op. A restore has one that is alone, or entries of the same directory.
func (j *job) batch() []trash.Step {
	ready := j.plan.ready
	n := len(ready)
	if last := &ready[n-1]; j.restore && n > 1 && (last.Alone || last.Entry.Dir != ready[0].Entry.Dir) {
		n--
	}
	j.plan.ready = slices.Clone(ready[n:])
	return ready[:n]
}

// item names something in the answer as the request has.
func (j *job) item(path string) wire.TrashItem {
	if j.query.Ino != 0 {
		return wire.TrashItem{Ino: uint64(j.query.Ino)}
	}
	return wire.TrashItem{Path: path}
}

func (j *job) failed(path string, err error) {
	if j.errors++; j.errors <= maxErrors {
		if j.query.Caller.Fence != 0 && status.CodeOf(err) == status.QuotaExceeded {
			err = status.QuotaExceeded // the text has the path of the quota
		}
		item := j.item(path)
		item.Error, item.Code = err.Error(), uint32(status.CodeOf(err))
		j.reply.Items = append(j.reply.Items, item)
	}
}

// yield continues after the loop has served other requests.
func (j *job) yield() {
	if !j.k.yield(j.step, j.abort) {
		j.abort(status.Closed)
	}
}

func (j *job) abort(err error) {
	j.k.plans.end(j.plan)
	j.answer(nil, err)
}

func placesOf(batch []trash.Step) (places []state.TrashPlace) {
	for i := range batch {
		places = append(places, batch[i].Entry.TrashPlace)
	}
	return places
}

func (j *job) purgeBatch(batch []trash.Step) {
	k := j.k
	sizes := make([]uint64, len(batch))
	for i := range batch {
		if e := &batch[i].Entry; e.Role == state.RemovedFile {
			a, _ := k.st.Attr(e.Ino)
			sizes[i] = a.Size
		}
	}
	j.requestOf(batch).Log(k.host, &state.PurgeEntries{Entries: placesOf(batch)}, func(res state.Result, err error) {
		if err := pipeline.Err(&res, err); err != nil {
			j.abort(err)
			return
		}
		if res.Repeat {
			j.repeat(&res)
			return
		}
		k.Changed(&res)
		for i := range batch {
			e := &batch[i].Entry
			if _, stays := k.st.Trash().At(e.TrashPlace); !stays && e.Role != state.LiveMirror && e.Role != state.MovedDir {
				j.reply.Inodes, j.reply.Bytes = j.reply.Inodes+1, j.reply.Bytes+sizes[i]
			}
		}
		j.yield()
	})
}
