package clone

import (
	"errors"
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A step of a copy has as many items, which are inodes and chunks, as take about stepTime.
const (
	stepTime    = 3 * time.Millisecond
	minStep     = 128
	maxStep     = 8192
	maxInFlight = 2 // steps in the changelog at once
)

// An inode with large attributes or many links takes a hundred times as long as others, and the pacer would notice too
// late. So a tree with more than heavyTree extra inodes is copied in steps of at most heavyStep.
const (
	heavyTree = 512
	heavyStep = 512
)

// pacer chooses the size of steps.
type pacer struct {
	items   uint32  // of the next step
	perItem float64 // nanoseconds
	heavy   bool    // see heavyTree
}

// size is the number of items of the next step.
func (p *pacer) size() uint32 {
	p.items = min(max(p.items, minStep), maxStep)
	if p.heavy {
		return min(p.items, heavyStep)
	}
	return p.items
}

// observe records how long a step took. That includes other requests of the same turn, and time without the processor,
// so the estimate follows the fastest recent steps. Otherwise a busy machine would get more and more steps, each of
// which has to be synced.
func (p *pacer) observe(took time.Duration, items uint32) {
	if items == 0 {
		return
	}
	perItem := max(float64(took)/float64(items), 1)
	if p.perItem > 0 {
		perItem = min(perItem, p.perItem*1.05)
	}
	p.perItem = perItem
	p.items = uint32(min(float64(stepTime)/perItem, float64(p.items)*1.5, maxStep))
}

// continueCopy logs the next step of the copy that is being made, or discarded.
func (m *Manager) continueCopy() {
	c, copying := m.st.Copying()
	switch {
	case !copying:
		if m.inFlight == 0 {
			m.host.Later(m.Resume)
		}
		return
	case c.Whole && c.Failed == status.OK:
		m.link(&c)
		return
	case c.Landing:
		m.dropLeftovers()
		return
	case c.Failed == status.OK:
		if err := m.host.CheckMemory(0); err != nil || m.linking {
			m.giveUp(err)
			return
		}
	}
	if m.inFlight < maxInFlight {
		m.inFlight++
		m.host.Log(&state.SnapshotStep{Most: m.pace.size()}, func(res state.Result, err error) {
			m.inFlight--
			if err != nil {
				return // the next leader continues
			}
			if res.Code == status.Stale && m.current != nil {
				m.current.finish(0, errSnapRemoved)
			}
			m.pace.observe(m.host.TurnTime(), res.Count)
			m.host.Later(m.continueCopy)
		})
	}
	if m.inFlight < maxInFlight {
		// In the next turn, so that the second step is synced while the first is applied, with other changes between.
		m.host.Post(func() {
			if !m.closed && m.inFlight > 0 {
				m.continueCopy()
			}
		})
	}
}

// giveUp has an incomplete copy discarded, unless that is being logged. Steps that are in flight may complete it, so
// no linker must start meanwhile.
func (m *Manager) giveUp(why error) {
	if m.linking {
		return
	}
	m.linking = true
	m.host.Log(&state.SnapshotEnd{Drop: true}, func(_ state.Result, err error) {
		if err != nil {
			return // the next leader decides
		}
		if m.current != nil {
			m.current.finish(0, why)
		}
		m.nextChange()
	})
}

// dropLeftovers goes on discarding a merge of which a part has landed. Mounts may have its files open or cached by
// other links, so each step revokes them first, like an unlink, and none runs while a mount has not returned.
func (m *Manager) dropLeftovers() {
	if m.linking || m.host.InGrace() {
		return
	}
	m.linking = true
	files := state.Leftovers(m.st, mergeStep)
	m.host.Submit(&pipeline.Change{
		Touch: func() []inode.Ino { return files },
		Op: func(pipeline.Pending) (state.Op, error) {
			return &state.MergeStep{Most: mergeStep, Open: m.opened(files)}, nil
		},
		Done: func(res state.Result) {
			m.unlinked(files, &res)
			m.nextChange()
		},
		Fail: func(error) { m.nextChange() },
	})
}

func (m *Manager) opened(files []inode.Ino) (list []state.Opened) {
	for _, ino := range files {
		for _, id := range m.host.OpenIn(ino) {
			list = append(list, state.Opened{Ino: ino, Session: id})
		}
	}
	return list
}

// unlinked follows an entry in which files have lost names. It forgets those that have no other and are not open.
func (m *Manager) unlinked(files []inode.Ino, res *state.Result) {
	m.host.TrashChanged(res)
	for _, ino := range files {
		if a, exists := m.st.Attr(ino); !exists || a.Flags&inode.Trashed != 0 && len(m.st.Holds(ino)) == 0 {
			m.host.Forget(ino)
		}
	}
}

// errNamesChanged restarts a linker: the copy meets other names than those that were locked.
var errNamesChanged = status.Errorf(status.Again, "names have changed")

// linker is the change that links a complete copy into the tree: under its own name, and into the directories that
// exist already. A large merge takes one for each of its steps.
type linker struct {
	m       *Manager
	copied  *state.Copying
	landing state.MergePlan
	flushed bool  // W was revoked on what is only compared
	refused error // why the copy is discarded instead
}

// link starts a linker, unless there is one. It waits for the end of the grace period, since a mount that has not
// returned may have cached that a name does not exist.
func (m *Manager) link(copied *state.Copying) {
	if m.linking || m.host.InGrace() {
		return
	}
	m.linking = true
	k := &linker{m: m, copied: copied}
	if landing, code := m.plan(); code == status.OK {
		k.landing = landing
	}
	c := &pipeline.Change{Touch: k.touch, Op: k.op, Done: k.done, Fail: k.fail}
	if !k.landing.Dry {
		for _, n := range k.landing.Names {
			c.Names = append(c.Names, pipeline.Name{Dir: n.Dir, Name: n.Name})
		}
	}
	m.host.Submit(c)
}

// mergeStep is how many names a step of a merge looks at.
const mergeStep = 1024

// plan finds what the next entry of a complete copy changes.
func (m *Manager) plan() (state.MergePlan, status.Code) {
	if m.host.MastersHave(wire.Release5) {
		return state.PlanMerge(m.st, mergeStep)
	}
	all, code := state.BoundedLanding(m.st)
	return state.MergePlan{Landing: all}, code
}

// touch looks the names up again: they may have got other inodes before they were locked.
func (k *linker) touch() []inode.Ino {
	if k.landing.Dry {
		return nil
	}
	list := slices.Clone(k.landing.Restored)
	for _, n := range k.landing.Names {
		if ino, found := k.m.st.Lookup(n.Dir, n.Name); found {
			list = append(list, ino)
		}
	}
	return list
}

func (k *linker) op(c pipeline.Pending) (state.Op, error) {
	if !k.flushed { // a file that stays because it is unchanged may have dirty data in a mount
		k.flushed = true
		w := k.m.host.Waits().Group(c.Retry)
		for _, ino := range slices.Concat(k.landing.Kept, k.landing.Restored) {
			k.m.host.Revoke(w, ino, inode.W)
		}
		if w.Waiting() {
			return nil, wait.ErrWaiting
		}
	}
	op, err := k.endOp(c)
	if err != nil && !errors.Is(err, wait.ErrWaiting) && !errors.Is(err, errNamesChanged) {
		k.refused = err
		return &state.SnapshotEnd{Drop: true}, nil
	}
	if err == nil && k.landing.Step == nil {
		c.Remember(pipeline.With(k.request(), &wire.CopyReply{LeftOut: k.copied.LeftOut}))
	}
	return op, err
}

// request is the one that the copy is made for. Its mount may not have sent it to this leader yet.
func (k *linker) request() pipeline.Request {
	if r := k.m.current; r != nil {
		return r.once
	}
	began := &k.copied.Began
	return pipeline.Request{Session: began.Session, Seq: began.Seq, Resumable: began.Seq != 0}
}

// endOp makes the operation that links the copy, if its names are still those that were locked and quotas have room.
func (k *linker) endOp(c pipeline.Pending) (state.Op, error) {
	m := k.m
	if m.current != nil {
		if err := m.current.check(); err != nil {
			return nil, err
		}
	}
	now, code := m.plan()
	switch {
	case code == status.TooBig && m.host.MastersHave(wire.Release5):
		return nil, status.Errorf(status.Invalid, "the directories are nested too deeply to be merged; copy to a new name")
	case code == status.TooBig:
		return nil, status.Errorf(status.Invalid, "too many names or extended attributes to merge with the directory "+
			"that exists while a master is older than 0.5.0; upgrade it, or merge one subdirectory at a time")
	case code != status.OK:
		return nil, code
	case !slices.Equal(now.Names, k.landing.Names) || !slices.Equal(now.Restored, k.landing.Restored),
		now.Dry != k.landing.Dry, now.Dry && !slices.Equal(now.Kept, k.landing.Kept):
		return nil, errNamesChanged
	case m.landsInMirror(&now.Landing):
		return nil, state.ErrInMirror
	}
	k.landing = now
	op, open := &state.SnapshotEnd{Open: m.opened(now.Replaced)}, map[inode.Ino]bool{}
	for _, o := range op.Open {
		open[o.Ino] = true
	}
	if now.Step == nil {
		return op, k.reserve(c, m.st.SnapshotGrowth(func(ino inode.Ino) bool { return open[ino] }))
	}
	if now.Step.Open = op.Open; !k.copied.Landing {
		m.releaseRoom() // of an earlier attempt
	}
	return now.Step, k.reserve(wholeMerge{c, m}, now.Growth)
}

// wholeMerge is a step whose reservations last until its merge has ended.
type wholeMerge struct {
	pipeline.Pending
	m *Manager
}

func (c wholeMerge) Defer(release func()) { c.m.room = append(c.m.room, release) }

func (m *Manager) releaseRoom() {
	room := m.room
	m.room = nil
	for _, release := range room {
		release()
	}
}

func (k *linker) reserve(c pipeline.Pending, growth []state.Growth) error {
	for _, g := range growth {
		own := g.Of == state.QuotaOf{Kind: state.UserQuota, ID: uint64(k.copied.Uid)} ||
			g.Of == state.QuotaOf{Kind: state.GroupQuota, ID: uint64(k.copied.Gid)}
		if g.Of.Kind != state.DirQuota && !own && k.copied.GivesAway {
			continue // as with chown by root
		}
		if err := k.m.quotas.Reserve(c, g.Of, g.More); err != nil {
			return err
		}
	}
	return nil
}

func (m *Manager) landsInMirror(at *state.Landing) bool {
	mirrored := func(dir inode.Ino) bool { return state.MirrorsOf(m.st).Over(dir) != 0 }
	return slices.ContainsFunc(at.Restored, mirrored) ||
		slices.ContainsFunc(at.Names, func(n state.NamePlace) bool { return mirrored(n.Dir) })
}

func (k *linker) done(res state.Result) {
	m := k.m
	if k.refused == nil && k.landing.Step != nil && (res.Code != status.OK || k.landing.Dry) {
		m.nextChange()
		return
	}
	if err := pipeline.Err(&res, k.refused); err != nil {
		if k.copied.Landing {
			err = status.Errorf(status.CodeOf(err), "only a part was merged, since the destination or your rights have changed meanwhile")
		}
		k.end(0, err)
		return
	}
	m.unlinked(k.landing.Replaced, &res)
	if k.landing.Step != nil {
		m.nextChange()
		return
	}
	if m.current == nil || !m.current.args.Some { // a restore makes thousands
		m.log.Info("snapshot made", "source", k.copied.Source, "copy", res.Ino)
	}
	if m.current == nil {
		m.unheard = *k.copied
		m.unheard.Copy = res.Ino
	}
	k.end(res.Ino, nil)
}

func (k *linker) fail(err error) { k.end(0, err) }

// end answers the tool, unless another linker has to try again.
func (k *linker) end(ino inode.Ino, err error) {
	if r := k.m.current; r != nil && !errors.Is(err, errNamesChanged) {
		r.leftOut = k.copied.LeftOut
		r.finish(ino, err)
	}
	k.m.nextChange()
}

func (m *Manager) nextChange() {
	m.linking = false
	m.host.Later(m.continueCopy)
}
