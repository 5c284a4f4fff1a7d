package trashkeeper

import (
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/trash"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
)

// admitDir lets a change restore a directory, or returns wait.ErrWaiting while another one does.
func (k *Keeper) admitDir(c pipeline.Pending) error {
	if other := k.restorer; other != nil && other != c && other.Active() || k.st.Trash().Filling() != 0 {
		k.whenIdle(c.Retry)
		return wait.ErrWaiting
	}
	k.restorer = c
	return nil
}

// reserve reserves the cost of a restore in the quotas of a directory and of all owners. cost is nil if there were no
// quotas.
func (k *Keeper) reserve(c pipeline.Pending, cost *trash.Cost, dir inode.Ino) error {
	if cost == nil {
		return nil
	}
	if err := k.quotas.ReserveInDir(c, dir, cost.Total); err != nil {
		return err
	}
	for _, of := range slices.SortedFunc(maps.Keys(cost.Owners), state.QuotaOf.Compare) {
		if err := k.quotas.Reserve(c, of, cost.Owners[of]); err != nil {
			return err
		}
	}
	return nil
}

// MoveOut is what a rename out of the trash keeps between its attempts. It begins as the zero value.
type MoveOut struct {
	of   inode.Ino
	plan *plan // that measures it; nil: cost is known
	cost *trash.Cost
}

// AdmitMove lets a change rename an entry of the trash into a directory, if quotas have room. It returns
// wait.ErrWaiting while it measures a large directory, and while another directory is being restored.
func (k *Keeper) AdmitMove(
	c pipeline.Pending, who *access.Caller, m *MoveOut, e *state.TrashEntry, to inode.Ino,
) error {
	if (k.st.HasQuotas() || who.Fence != 0) && m.of != e.Ino {
		k.plans.end(m.plan)
		*m = MoveOut{of: e.Ino, plan: k.plans.begin(trash.Measure(k.st, who, *e))}
	}
	for steps := 0; m.plan != nil; steps++ {
		if steps == StepsPerTurn {
			if !k.yield(c.Retry, c.Abort) {
				return status.Closed
			}
			return wait.ErrWaiting
		}
		step, more := m.plan.next()
		if m.cost = step.Cost; m.cost != nil || !more {
			k.plans.end(m.plan)
			m.plan = nil
		}
	}
	if m.cost != nil && m.cost.Foreign {
		return trash.ErrForeignLink
	}
	if e.IsDir() {
		if err := k.admitDir(c); err != nil {
			return err
		}
	}
	return k.reserve(c, m.cost, to)
}

// restore is the change that restores one batch of a job. It is in no session's name, so the mount through which the
// tool asks has its capabilities revoked, too.
type restore struct {
	job      *job
	batch    []trash.Step
	home     inode.Ino // the directory that the batch returns to
	admitted restoring // the part of batch that quotas have room for
}

// restoring is what the answer says of a batch.
type restoring struct {
	Home  inode.Ino `json:"home,omitempty"`
	Paths []string  `json:"paths,omitempty"`
	Dir   bool      `json:"dir,omitempty"` // it is one directory
}

func (j *job) restoreBatch(batch []trash.Step) {
	r := &restore{job: j, batch: batch}
	j.k.host.Submit(&pipeline.Change{Touch: r.touch, Op: r.op, Done: r.done, Fail: j.abort})
}

func (r *restore) touch() []inode.Ino {
	r.home, _ = r.job.query.Home(&r.batch[0].Entry)
	inos := appendPresent(nil, r.home)
	for i := range r.batch {
		ino := r.batch[i].Entry.Ino
		inos = appendPresent(inos, ino, r.job.k.LinkTarget(ino))
	}
	return inos
}

func (r *restore) op(c pipeline.Pending) (state.Op, error) {
	j := r.job
	if fence := j.query.Caller.Fence; fence != 0 && !j.k.st.Within(r.home, fence) { // it has been moved meanwhile
		return nil, status.Errorf(status.Stale, "inode %d", r.home)
	}
	if r.batch[0].Entry.IsDir() {
		if err := j.k.admitDir(c); err != nil {
			return nil, err
		}
	}
	refused := make([]error, len(r.batch))
	for i := range r.batch {
		if state.MirrorsOf(j.k.st).Over(r.home) != 0 {
			refused[i] = state.ErrInMirror
		} else if refused[i] = j.k.reserve(c, r.batch[i].Cost, r.home); errors.Is(refused[i], wait.ErrWaiting) {
			return nil, wait.ErrWaiting
		}
	}
	var admitted []trash.Step
	r.admitted = restoring{Home: r.home, Dir: r.batch[0].Entry.IsDir()}
	for i, err := range refused {
		if err != nil {
			j.failed(r.batch[i].Path, err)
		} else {
			admitted, r.admitted.Paths = append(admitted, r.batch[i]), append(r.admitted.Paths, r.batch[i].Path)
		}
	}
	if len(admitted) == 0 {
		return nil, nil
	}
	c.Remember(j.checkpoint(admitted, progress{Restoring: r.admitted}))
	q := &j.query
	op := state.Recover{Entries: placesOf(admitted), To: q.Into, Selection: q.Selection, Uid: q.Caller.Uid}
	if view := trash.ViewOf(q.Caller); view.Tenant != 0 {
		return &state.RecoverFor{Recover: op, View: view}, nil
	}
	return &op, nil
}

func (r *restore) done(res state.Result) {
	r.job.k.Changed(&res)
	r.job.restoredAll(&r.admitted, &res)
}

// restoredAll adds a batch that was applied to the reply, and goes on.
func (j *job) restoredAll(batch *restoring, res *state.Result) {
	k := j.k
	w := k.host.Waits().Group(j.yield)
	defer w.Add()() // so that the job continues even if there is nothing to wait for
	dirs := map[inode.Ino]bool{batch.Home: true}
	for i, path := range batch.Paths {
		switch {
		case res.Code != status.OK:
			j.failed(path, res.Code)
		case res.Codes[i] != status.OK:
			j.failed(path, res.Codes[i])
		default:
			dirs[res.Names[i].Dir] = true
			j.restored(w, path, batch.Dir, res.Names[i])
		}
	}
	for dir := range dirs { // a mount may have cached that the names do not exist
		k.host.Revoke(w, dir, inode.R|inode.W|inode.D)
	}
}

// restored adds an entry that has a name again to the reply. w waits until a directory has been filled.
func (j *job) restored(w *wait.Group, path string, isDir bool, at state.NamePlace) {
	k, r := j.k, &j.reply
	if len(r.Items) < maxListed {
		item := j.item(path)
		item.To = j.shown(at)
		r.Items = append(r.Items, item)
	}
	if !isDir {
		ino, _ := k.st.Lookup(at.Dir, at.Name)
		a, _ := k.st.Attr(ino)
		r.Inodes, r.Bytes = r.Inodes+1, r.Bytes+a.Size
		return
	}
	done := w.Add()
	k.whenIdle(func() { // it runs in the turn of the wake-up, so before the next restore can be applied
		n := k.st.Trash().Filled()
		if last, ok := j.request.Resume(k.st); ok { // an earlier leader may have gone on to another one
			n = last.Filled
		}
		r.Inodes, r.Bytes, r.Left, r.Partial = r.Inodes+n.Inodes, r.Bytes+n.Bytes, r.Left+n.Left, r.Partial+n.Partial
		done()
	})
	k.wakeIfIdle()
}

// shown is the path of a name as seen from the directory of the request, or else from the root of the mount.
func (j *job) shown(at state.NamePlace) string {
	st := j.k.st
	if fence := j.query.Caller.Fence; fence != 0 && !st.Within(at.Dir, fence) { // it has been moved since the checkpoint
		return at.Name
	}
	whole := path.Join(st.PathOf(at.Dir), at.Name)
	dir := j.query.Dir
	if home, _ := st.HomeOf(dir); home != 0 {
		dir = home
	}
	if rest, ok := strings.CutPrefix(whole, strings.TrimSuffix(st.PathOf(dir), "/")+"/"); ok {
		return rest
	}
	return strings.TrimPrefix(whole, strings.TrimSuffix(st.PathOf(j.query.Caller.Top()), "/"))
}
