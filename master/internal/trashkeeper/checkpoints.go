package trashkeeper

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/trash"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Each checkpoint has the answer so far, and the paths of its batch. These limits keep it small.
const (
	partItemBytes  = 16 << 10
	batchPathBytes = 64 << 10
)

// progress is what a job logs with an entry: see pipeline.Request.
type progress struct {
	Reply     wire.TrashWorkReply `json:"reply"` // without the batch
	Restoring restoring           `json:"restoring"`
	Purging   purging             `json:"purging"`
	Cursor    *trash.Cursor       `json:"cursor,omitempty"`   // after the batch
	Answered  bool                `json:"answered,omitempty"` // there is no batch, and Reply is complete
}

// checkpoint returns the request for the entry of a batch. The batch that takes the named version decides it, or the
// first one if there are several.
func (j *job) checkpoint(batch []trash.Step, p progress) pipeline.Request {
	if j.request.Seq == 0 {
		return j.request
	}
	p.Reply, p.Cursor, j.paused = j.reply, j.plan.cursor(), false
	r := pipeline.With(j.request, &p)
	if j.remembered || j.newestOnly() && !slices.ContainsFunc(batch, func(s trash.Step) bool { return s.Named }) {
		return r.At(state.StageRunning)
	}
	j.remembered = true
	return r
}

// linksParts reports whether the next request will find the checkpoint of this one.
func (j *job) linksParts() bool { return j.request.Resumable && j.args.Call != 0 }

// partIsOver reports whether it is time to answer, and to leave the rest to the next request.
func (j *job) partIsOver() bool {
	late := j.k.host.Now().After(j.until)
	if !j.linksParts() {
		return late && !(j.remembered && j.newestOnly()) // the next request might take the next version
	}
	bytes := 0
	for _, item := range j.reply.Items {
		bytes += len(`{"path":"","to":""},`) + len(item.Path) + len(item.To) + len(item.Error)
	}
	return late || bytes > partItemBytes
}

// pause answers, and parks the plan.
func (j *job) pause() {
	j.k.plans.park(j.plan, j.key(), j.k.host.Now())
	if j.reply.More, j.reply.Paused = true, j.linksParts(); j.reply.Paused {
		j.answerAt(state.StagePaused, j.plan.cursor())
		return
	}
	j.answer(&j.reply, nil)
}

// answerAt answers after a checkpoint of its own.
func (j *job) answerAt(stage state.Stage, cursor *trash.Cursor) {
	r := pipeline.With(j.request.At(stage), &progress{Reply: j.reply, Cursor: cursor, Answered: true})
	r.Log(j.k.host, &state.Nop{}, func(_ state.Result, err error) { j.answer(&j.reply, err) })
}

// resume begins at the last checkpoint of the request, or else at that of the previous part.
func (j *job) resume() {
	st, key := j.k.st, fnv.New64a()
	j.choose()
	fmt.Fprint(key, j.query.Caller.Uid, j.key().request)
	j.request.Key = key.Sum64()
	if last, ok := j.request.Resume(st); ok {
		j.resumeAt(&last)
		return
	}
	if res, ok := j.request.Executed(st); ok {
		j.request.Resumable = false
		j.repeat(&res)
		return
	}
	if last, ok := state.CommandsOf(st, j.request.Session).Paused(j.request.Key); ok {
		p, err := pipeline.Progress[progress](&last)
		if j.plan = j.k.plans.resume(j.key()); j.plan == nil && err != nil {
			j.abort(err)
			return
		}
		j.query.From, j.paused, j.request.Resumable = p.Cursor, true, true
	} else if j.args.Continues {
		if j.plan = j.k.plans.resume(j.key()); j.plan == nil {
			j.abort(pipeline.ErrInterrupted)
			return
		}
	}
	j.step()
}

// resumeAt counts the batch of a checkpoint, and goes on after it.
func (j *job) resumeAt(last *state.Command) {
	p, err := pipeline.Progress[progress](last)
	if err != nil || last.Key != j.request.Key {
		j.abort(pipeline.ErrInterrupted)
		return
	}
	if j.reply = p.Reply; p.Answered {
		j.answer(&j.reply, nil)
		return
	}
	j.k.plans.end(j.k.plans.resume(j.key())) // it has gone on after the checkpoint
	if j.query.From, j.remembered = p.Cursor, last.Stage == state.StageDecided; j.restore {
		j.restoredAll(&p.Restoring, new(last.Result()))
	} else {
		j.purged(&p.Purging)
	}
}

// newestOnly reports whether the job takes one version of a path, and not all that match.
func (j *job) newestOnly() bool {
	q := &j.query
	return q.Filter == trash.Filter{} && !q.All && (q.At == 0 || !j.restore)
}

// repeat is resume for a request without checkpoints, from the result of one batch. New names and sizes are forgotten.
func (j *job) repeat(res *state.Result) {
	j.remembered, j.repeated = true, true
	j.reply = wire.TrashWorkReply{Inodes: uint64(res.Count)}
	if !j.newestOnly() {
		j.yield()
		return
	}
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
