package snapkeeper

import (
	"cmp"
	"crypto/rand"
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/barrier"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	maxShared  = 128             // roots behind one barrier
	splitAfter = 2 * time.Second // then they go on in two halves, so that a mount holds up only those that it writes to
	blameAfter = 3 * time.Second // then the status names that mount
)

// creation is a snapshot that a tool or a schedule wants.
type creation struct {
	scheduled bool
	routine   bool // of a schedule or a mirror: it waits for a silent mount rather than cost that its writes
	confined  bool // its tool may not learn of other mounts
	// op makes the operation for this instant, or nil if the snapshot is no longer wanted.
	op   func() (*state.CreateSnap, error)
	done func(inode.SnapID, error)
}

// Create answers wire.AskSnapCreate.
func (k *Keeper) Create(q *Request, args *wire.SnapCreateArgs, answer func(*wire.SnapInfo, error)) {
	var earlier inode.SnapID
	c := &creation{confined: !q.admin(), routine: args.Routine || q.Owner != ""}
	c.op = func() (*state.CreateSnap, error) {
		who, err := k.manager(q)
		if err != nil {
			return nil, err
		}
		for _, s := range k.snaps.OfRoot(q.Dir) {
			if args.Request != 0 && s.Request == args.Request && s.Owner == q.Owner {
				earlier = s.ID
				return nil, nil
			}
		}
		op := k.createOp(q.Dir, args.Name, q.admin())
		op.Request, op.Owner = args.Request, q.Owner
		return op, cmp.Or(k.notInMirror(q.Dir), k.checkName(op, args.Name), k.checkRoom(op, q.Proof != Key && q.Owner == ""),
			k.roomForRoot(q, who), k.roomForOwner(q, 0), k.checkMirrors(op))
	}
	c.done = func(id inode.SnapID, err error) {
		s, _ := k.snaps.Get(cmp.Or(id, earlier))
		if id != 0 && q.Owner == "" {
			k.record(wire.EventSnapCreated, q.Dir, q.By, s.Name)
		}
		answer(&wire.SnapInfo{ID: s.ID, Name: s.Name, Time: s.Time, Of: ".", Admin: s.Admin, UUID: s.UUID, Mirror: s.Owner}, err)
	}
	if op, err := c.op(); op == nil || err != nil {
		c.done(0, err)
		return
	}
	k.upgrade()
	r := k.root(q.Dir)
	r.wanted = append(r.wanted, c)
	k.next(r)
}

// createOp goes by the clock as it is: a wrong time in a new snapshot ends nothing.
func (k *Keeper) createOp(dir inode.Ino, name string, admin bool) *state.CreateSnap {
	now := k.host.Now()
	op := &state.CreateSnap{Root: dir, Name: cmp.Or(name, timeName(now)), Time: now.UnixNano(), Admin: admin}
	_, _ = rand.Read(op.UUID[:]) // it never fails
	return op
}

func timeName(t time.Time) string { return t.UTC().Format(wire.SnapTimeName) }

func hasName(snaps []state.Snap, name string) bool {
	return slices.ContainsFunc(snaps, func(s state.Snap) bool { return s.Name == name })
}

var errSnapName = status.Errorf(status.Invalid, "the name of a snapshot is that of a directory: give 1 to %d bytes without "+
	"'/', and neither . nor ..", inode.NameMax)

// checkName refuses a name that a user has given.
func (k *Keeper) checkName(op *state.CreateSnap, given string) error {
	at, notTime := time.Parse(wire.SnapTimeName, given)
	switch code := op.Check(k.st); {
	case code == status.Invalid || code == status.NameTooLong:
		return errSnapName
	case notTime == nil && at.After(k.host.Now()):
		return status.Errorf(status.Invalid, "%q is a time to come, which a schedule may need; choose another name", given)
	case hasName(k.snaps.Having(op.Root), given):
		return status.Errorf(status.Exists, "this directory or one above it has a snapshot %q; choose another name, or "+
			"remove that one", given)
	}
	return nil
}

// checkRoom refuses a snapshot beyond the limits of its root.
func (k *Keeper) checkRoom(op *state.CreateSnap, extra bool) error {
	switch r := k.describe(op.Root); {
	case r.Count >= state.MaxSnaps:
		return status.Limitf(status.NoSpace, "a directory can have %d snapshots; remove some", state.MaxSnaps)
	case op.Check(k.st) == status.NoSpace:
		return status.Limitf(status.NoSpace, "the cluster has used up its numbers for snapshots")
	case r.Versions >= r.Limit:
		return status.Limitf(status.NoSpace, "the snapshots of the directory have saved %d versions, and its limit is "+
			"%d; remove some, or raise it with 'varve snap limit'", r.Versions, r.Limit)
	case extra:
		return cmp.Or(roomForExtra(k.snaps.OfRoot(op.Root)), k.host.CanSnap(), k.host.CheckMemory(0))
	}
	return cmp.Or(k.host.CanSnap(), k.host.CheckMemory(0))
}

// next starts the first snapshot that a root wants, unless one is being taken.
func (k *Keeper) next(r *root) {
	if r.attempt == nil && len(r.wanted) > 0 {
		k.start([]*root{r})
	}
}

// attempt takes the first wanted snapshot of some roots behind one barrier.
type attempt struct {
	k       *Keeper
	roots   []*root // that have no result yet
	barrier *barrier.Barrier
	since   time.Time
	unmark  func()
	logging bool
}

func dirsOf(roots []*root) (dirs []inode.Ino) {
	for _, r := range roots {
		dirs = append(dirs, r.dir)
	}
	return dirs
}

func (k *Keeper) start(roots []*root) {
	a := &attempt{k: k, roots: slices.Clone(roots), since: k.host.Now()}
	for _, r := range roots {
		r.attempt = a
	}
	a.barrier = k.barriers.New(dirsOf(roots), a.atRest, a.fail)
	a.barrier.Spare = a.routine
	if len(roots) > 1 {
		k.host.After(splitAfter, a.split)
	}
	if k.snaps.IsRoot(roots[0].dir) {
		a.barrier.Start()
		return
	}
	// No mount may go on taking the directory for one that it can remove. This change keeps it uncached to the end.
	k.host.Submit(&pipeline.Change{
		Touch: func() []inode.Ino { return dirsOf(a.roots) },
		Op: func(c pipeline.Pending) (state.Op, error) {
			if len(a.roots) == 0 {
				return nil, nil
			}
			a.unmark = c.Retry
			a.barrier.Start()
			return nil, wait.ErrWaiting
		},
		Done: func(state.Result) {},
		Fail: func(error) {},
	})
}

// routine reports whether no snapshot waits for this attempt that a user has asked for.
func (a *attempt) routine() bool {
	return !slices.ContainsFunc(a.roots, func(r *root) bool {
		return slices.ContainsFunc(r.wanted, func(c *creation) bool { return !c.routine })
	})
}

func (a *attempt) fail(err error) {
	named := status.Errorf(status.Busy, "%s holds it up: %s", a.barrier.Holder(), status.DetailOf(err))
	for _, r := range slices.Clone(a.roots) {
		if r.wanted[0].confined {
			a.finish(r, 0, err)
		} else {
			a.finish(r, 0, named)
		}
	}
}

func (a *attempt) split() {
	switch half := len(a.roots) / 2; {
	case a.k.closed || half == 0:
	case a.logging:
		a.k.host.After(barrier.Pause/2, a.split)
	default:
		a.k.start(a.roots[:half])
		a.k.start(a.roots[half:])
		a.end()
	}
}

func (a *attempt) end() {
	a.roots = nil
	if a.barrier.End(); a.unmark != nil {
		a.unmark()
	}
}

// atRest logs the snapshots, one right after the other. One that meets a lease, or whose time has been given as a name
// in this second, tries again.
func (a *attempt) atRest() {
	k := a.k
	a.logging = true
	logged := k.host.Waits().Group(func() {
		if a.logging = false; len(a.roots) > 0 {
			a.barrier.Again(dirsOf(a.roots)...)
		}
	})
	defer logged.Add()()
	for _, r := range slices.Clone(a.roots) {
		switch op, err := r.wanted[0].op(); {
		case op == nil || err != nil:
			a.finish(r, 0, err)
		case op.Scheduled && op.Check(k.st) == status.Exists, !op.Scheduled && hasName(k.snaps.Having(r.dir), op.Name):
		default:
			done := logged.Add()
			k.host.Log(k.aboveMirrors(op), func(res state.Result, err error) {
				if done(); res.Code != status.Again {
					a.finish(r, res.Ino.Snap(), pipeline.Err(&res, err))
				}
			})
		}
	}
}

func (a *attempt) finish(r *root, id inode.SnapID, err error) {
	k, c := a.k, r.wanted[0]
	r.wanted, r.attempt = r.wanted[1:], nil
	if a.roots = slices.DeleteFunc(a.roots, func(other *root) bool { return other == r }); len(a.roots) == 0 {
		a.end()
	}
	if err == nil || !c.scheduled {
		r.heldUp = ""
	}
	if r.summary = k.describe(r.dir); id != 0 && r.summary.Count == 1 {
		k.host.Revoke(nil, r.dir, inode.R) // it may have ceased to be a root since the start
	}
	c.done(id, err)
	k.host.Later(func() { k.next(r) })
}
