package clone

import (
	"cmp"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// quiesce starts the copy when nothing is written below the source.
func (r *request) quiesce() {
	r.barrier = r.m.barriers.New([]inode.Ino{r.source}, func() {
		if err := cmp.Or(r.check(), state.MirrorsOf(r.m.st).CheckCopyable(r.source, r.m.host.MastersHave(wire.Release5))); err != nil {
			r.finish(0, err)
			return
		}
		r.once.At(state.StageRunning).Log(r.m.host, r.startOp(), r.started)
	}, func(err error) { r.finish(0, err) })
	r.barrier.Start()
}

// startOp makes the operation that starts the copy, in the newest form that all masters can apply.
func (r *request) startOp() state.Op {
	m, a := r.m, r.args
	m.pace.heavy = state.ExtraInodesBelow(m.st, r.source) > heavyTree
	op := &state.Snapshot{
		Source: r.source, Parent: inode.Ino(a.Parent), Name: a.Name, Umask: a.Umask,
		Uid: a.Uid, Gid: a.Gid, Groups: a.Groups, Time: a.Time, Most: m.pace.size(),
	}
	for i, on := range []bool{a.Plain, a.Links, a.Replace} {
		if on {
			op.How |= 1 << i
		}
	}
	if m.host.MastersHave(wire.Trash) {
		op.How |= state.CopyDiscard
	}
	if m.host.MastersHave(wire.Release5) {
		op.How |= state.CopyInherit
		if state.MirrorsOf(m.st).Any() {
			op.How |= state.CopyMirrors
		}
	}
	if m.host.MastersHave(wire.CheckedCopies) {
		return &state.CheckedSnapshot{Snapshot: *op, Dropped: a.Dropped}
	}
	return op
}

// started takes the result of startOp.
func (r *request) started(res state.Result, err error) {
	switch m := r.m; {
	case err == nil && res.Code == status.Again:
		r.barrier.Again(r.source)
	case err != nil || res.Code != status.OK:
		r.finish(0, pipeline.Err(&res, err))
	default:
		r.barrier.End()
		m.continueCopy()
	}
}
