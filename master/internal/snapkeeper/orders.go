package snapkeeper

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	maxHoldName    = 64
	minTenantEvery = time.Minute
	maxEvery       = 366 * 24 * time.Hour
)

// change logs an operation on a root after the earlier ones have been applied, so that op judges what it will meet. op
// is called several times, and returns nil if there is nothing to do.
func (k *Keeper) change(r *root, op func() (state.Op, error), done func(error)) {
	touch := touchIf(r.dir, func() bool { // mounts cache whether a directory is a root
		o, err := op()
		return err == nil && k.rootAfter(r.dir, o) != k.snaps.IsRoot(r.dir)
	})
	k.submit(r, touch, func(pipeline.Pending) (state.Op, error) { return op() }, func(_ *state.Result, err error) {
		r.summary = k.describe(r.dir)
		done(err)
	})
}

// submit is change with the Touch and Op of a pipeline.Change.
func (k *Keeper) submit(r *root, touch func() []inode.Ino, op func(pipeline.Pending) (state.Op, error), done func(*state.Result, error)) {
	end := func(res *state.Result, err error) {
		if done(res, pipeline.Err(res, err)); len(r.orders) > 1 {
			k.host.Later(r.orders[1])
		}
		r.orders = r.orders[1:]
	}
	c := &pipeline.Change{
		Touch: touch, Op: op,
		Done: func(res state.Result) { end(&res, res.Stop) },
		Fail: func(err error) { end(&state.Result{}, err) },
	}
	if r.orders = append(r.orders, func() { k.host.Submit(c) }); len(r.orders) == 1 {
		r.orders[0]()
	}
}

// rootAfter reports whether a directory is a root after an operation.
func (k *Keeper) rootAfter(dir inode.Ino, op state.Op) bool {
	count, policy := len(k.snaps.OfRoot(dir)), k.snaps.Policy(dir)
	switch op := op.(type) {
	case *state.RemoveSnaps:
		count -= len(op.IDs)
	case *state.SetSnapPolicy:
		policy = op.Policy
	}
	return count > 0 || policy != state.SnapPolicy{}
}

// plan makes the operation for a tool's order, and the text of its event. Both are empty if there is nothing to do.
type plan func(who *access.Caller) (op state.Op, text string, err error)

func (k *Keeper) order(q *Request, kind wire.EventKind, answer func(*wire.SnapRoot, error), p plan) {
	var text string
	r := k.root(q.Dir)
	k.change(r, func() (op state.Op, err error) {
		who, err := k.manager(q)
		if err == nil {
			op, text, err = p(who)
		}
		return op, err
	}, func(err error) {
		if err == nil && text != "" && q.Owner == "" { // a mirror's would crowd out all other events
			k.record(kind, q.Dir, q.By, text)
		}
		answer(new(r.summary), err)
	})
}

// Remove answers wire.AskSnapRemove.
func (k *Keeper) Remove(q *Request, args *wire.SnapRemoveArgs, answer func(*wire.SnapRoot, error)) {
	k.order(q, wire.EventSnapRemoved, answer, func(who *access.Caller) (state.Op, string, error) {
		ids, names, err := k.removable(q, who, args.IDs)
		if len(ids) == 0 {
			return nil, "", err
		}
		return &state.RemoveSnaps{IDs: ids}, strings.Join(names, ", "), nil
	})
}

// removable returns those of some snapshots that the directory has, the oldest first, unless one of them must stay.
func (k *Keeper) removable(q *Request, who *access.Caller, asked []inode.SnapID) (ids []inode.SnapID, names []string, err error) {
	if len(asked) > state.MaxSnaps {
		return nil, nil, status.Errorf(status.Invalid, "a directory has at most %d snapshots", state.MaxSnaps)
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(asked))) {
		switch s, ok := k.own(who, q.Dir, id); {
		case !ok:
		case q.Owner != "" && s.Owner != q.Owner:
			return nil, nil, status.Errorf(status.Perm, "a mirror removes only the snapshots that it has taken, not %q", s.Name)
		case state.MirrorsOf(k.st).Needs(id) != "":
			return nil, nil, status.Errorf(status.Busy, "snapshot %q %s", s.Name, state.MirrorsOf(k.st).Needs(id))
		case s.Received && q.Proof != Key:
			return nil, nil, k.needKey(q, fmt.Sprintf("snapshot %q was received by a mirror", s.Name))
		case len(s.Holds) > 0:
			return nil, nil, status.Errorf(status.Busy, "snapshot %q has a hold named %q; 'varve snap release' ends that",
				s.Name, s.Holds[0].Name)
		case s.Owner != q.Owner && q.Proof != Key:
			return nil, nil, k.needKey(q, fmt.Sprintf("snapshot %q was taken by the mirror %s", s.Name, s.Owner))
		case ofAdminSchedule(s) && q.Proof != Key:
			return nil, nil, k.needKey(q, fmt.Sprintf("snapshot %q was taken by the administrator's schedule", s.Name))
		default:
			ids, names = append(ids, id), append(names, s.Name)
		}
	}
	return ids, names, nil
}

// Hold answers wire.AskSnapHold.
func (k *Keeper) Hold(q *Request, args *wire.SnapHoldArgs, answer func(*wire.SnapRoot, error)) {
	kind, h := wire.EventSnapReleased, state.SnapHold(args.Hold)
	if !args.Release {
		kind, h.Admin, h.Mirror = wire.EventSnapHeld, q.admin(), false
	}
	if q.Owner != "" {
		h = state.MirrorHold(q.Owner)
	}
	k.order(q, kind, answer, func(who *access.Caller) (state.Op, string, error) {
		s, ok := k.own(who, q.Dir, args.ID)
		i := slices.IndexFunc(s.Holds, func(old state.SnapHold) bool { return old.Name == h.Name && old.Admin == h.Admin })
		text := fmt.Sprintf("%s, as %s", s.Name, h.Name)
		switch {
		case args.Release && (!ok || i < 0):
			return nil, "", nil
		case !ok:
			return nil, "", errGone
		case q.Owner != "":
			op, err := k.holdForOwner(q, s, args.Release)
			return op, "", err
		case !args.Release && h.Owner() != "":
			return nil, "", status.Errorf(status.Invalid, "%q is a name for the hold of a mirror; choose another", h.Name)
		case i >= 0 && h.Admin && q.Proof != Key && (args.Release || endsBefore(h, s.Holds[i])):
			return nil, "", k.needKey(q, fmt.Sprintf("snapshot %q has a hold of the administrator", s.Name))
		case args.Release:
			return &state.HoldSnap{ID: s.ID, Hold: s.Holds[i], Release: true}, text, nil
		case h.Until != 0:
			text += " until " + time.Unix(0, h.Until).UTC().Format(time.RFC3339)
		}
		return &state.HoldSnap{ID: s.ID, Hold: h}, text, k.checkHold(q, s, h)
	})
}

func endsBefore(a, b state.SnapHold) bool { return a.Until != 0 && (b.Until == 0 || a.Until < b.Until) }

func (k *Keeper) checkHold(q *Request, s state.Snap, h state.SnapHold) error {
	others := 0
	for _, old := range s.Holds {
		if old.Admin == h.Admin && old.Name != h.Name {
			others++
		}
	}
	switch {
	case h.Name == "" || len(h.Name) > maxHoldName:
		return status.Errorf(status.Invalid, "give the hold a name of 1 to %d bytes", maxHoldName)
	case h.Until != 0 && h.Until <= k.host.TrustedTime():
		return status.Errorf(status.Invalid, "by the master's clock the hold has ended already; give a later time")
	case others >= state.MaxSnapHolds/2:
		return status.Limitf(status.NoSpace, "a snapshot can have %d such holds; release one", others)
	case q.Proof != Key && !isExtra(s):
		return roomForExtra(k.snaps.OfRoot(s.Root))
	}
	return nil
}

// SetPolicy answers wire.AskSnapPolicy.
func (k *Keeper) SetPolicy(q *Request, args *wire.SnapPolicyArgs, answer func(*wire.SnapRoot, error)) {
	k.order(q, wire.EventSnapPolicy, answer, func(who *access.Caller) (_ state.Op, text string, err error) {
		p := k.snaps.Policy(q.Dir)
		if args.Schedule != nil {
			p, err = k.reschedule(q, p, args.Schedule)
		}
		if args.Limit != nil && err == nil {
			p.Limit, err = *args.Limit, k.needKey(q, "the limit is a setting of the administrator")
		}
		if err != nil || p == k.snaps.Policy(q.Dir) {
			return nil, "", err
		}
		if text = "no schedule"; p.Every != 0 {
			text = fmt.Sprintf("every %v, keep %s", time.Duration(p.Every), p.Keep)
		}
		text += fmt.Sprintf("; at most %d versions", cmp.Or(p.Limit, defaultLimit))
		return &state.SetSnapPolicy{Root: q.Dir, Policy: p}, text, k.roomForRoot(q, who)
	})
}

// reschedule returns a policy with another schedule.
func (k *Keeper) reschedule(q *Request, old state.SnapPolicy, to *wire.SnapSchedule) (state.SnapPolicy, error) {
	p := state.SnapPolicy{Limit: old.Limit}
	if every := time.Duration(to.Every) * time.Second; every != 0 {
		rule, err := parseRetention(to.Keep)
		switch err = cmp.Or(k.notInMirror(q.Dir), err); {
		case err != nil:
			return p, err
		case every > maxEvery:
			return p, status.Errorf(status.Invalid, "give an interval of at most a year")
		case every < minTenantEvery && !q.admin():
			return p, status.Errorf(status.Invalid, "with a credential, give an interval of at least a minute")
		}
		p.Every, p.Keep, p.Admin, p.Since = int64(every), rule.String(), q.admin(), k.host.Now().UnixNano()
	}
	switch {
	case p.Every == old.Every && p.Keep == old.Keep && p.Admin == old.Admin:
		return old, nil
	case old.Admin:
		return p, k.needKey(q, "the directory has a schedule of the administrator")
	case p.Admin && slices.ContainsFunc(k.snaps.OfRoot(q.Dir), ofAdminSchedule): // the new rule would apply to them
		return p, k.needKey(q, "the directory has snapshots of an earlier schedule of the administrator")
	}
	return p, nil
}
