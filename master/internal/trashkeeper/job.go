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
	paused     bool // the last checkpoint is that of the previous part
	remembered bool // the batch that decides it is on its way, or was executed
	repeated   bool // by an earlier job without checkpoints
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
	j.resume()
}

// step plans the next batch and carries it out, or answers.
func (j *job) step() {
	if j.plan == nil && !j.begin() {
		j.answer(&j.reply, nil)
		return
	}
	ended := j.plan.ended && len(j.plan.ready) == 0
	if !ended && j.partIsOver() {
		j.pause()
		return
	}
	j.gather()
	switch {
	case j.plan.ended && len(j.plan.ready) == 0:
		j.next()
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
	if j.reply.More = j.reply.Done < named || j.args.All; j.paused {
		j.answerAt(state.StageDecided, nil)
		return
	}
	j.answer(&j.reply, nil)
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
		j.plan.from = j.query.From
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
	p, pathBytes := j.plan, 0
	for looked := 0; looked < StepsPerTurn && len(p.ready) < BatchSize && pathBytes < batchPathBytes && !p.ended; looked++ {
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
			p.ready, p.beforeReady, pathBytes = append(p.ready, step), p.mark, pathBytes+len(step.Path)
		}
		p.mark = cmp.Or(step.Mark, p.mark)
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

// purging is what the answer counts of a batch.
type purging struct {
	Files uint64             `json:"files,omitempty"` // all but directories
	Bytes uint64             `json:"bytes,omitempty"`
	Dirs  []state.TrashPlace `json:"dirs,omitempty"` // which stay if they are not empty
}

func (j *job) purgeBatch(batch []trash.Step) {
	k := j.k
	var p purging
	for i := range batch {
		switch e := &batch[i].Entry; e.Role {
		case state.RemovedDir:
			p.Dirs = append(p.Dirs, e.TrashPlace)
		case state.RemovedFile:
			a, _ := k.st.Attr(e.Ino)
			p.Files, p.Bytes = p.Files+1, p.Bytes+a.Size
		case state.RemovedLink:
			p.Files++
		}
	}
	op := &state.PurgeEntries{Entries: placesOf(batch)}
	j.checkpoint(batch, progress{Purging: p}).Log(k.host, op, func(res state.Result, err error) {
		if err := pipeline.Err(&res, err); err != nil {
			j.abort(err)
			return
		}
		k.Changed(&res)
		j.purged(&p)
	})
}

// purged counts a batch that was applied, and goes on.
func (j *job) purged(p *purging) {
	j.reply.Inodes, j.reply.Bytes = j.reply.Inodes+p.Files, j.reply.Bytes+p.Bytes
	for _, dir := range p.Dirs {
		if _, stays := j.k.st.Trash().At(dir); !stays {
			j.reply.Inodes++
		}
	}
	j.yield()
}
