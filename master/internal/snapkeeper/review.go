package snapkeeper

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	overdueAfter = time.Minute
	clockSlack   = time.Minute // by which the clock of a former leader may have been ahead

	minReap = 32 // pieces in one entry
	maxReap = 2048
)

// reviewAll looks at every root, and then starts the snapshots that are due together.
func (k *Keeper) reviewAll() {
	for _, dir := range k.snaps.Roots() {
		k.root(dir)
	}
	k.reviewing = true
	dirs := slices.Sorted(maps.Keys(k.roots))
	var due []*root
	k.run(func(more func() bool) bool {
		for len(dirs) > 0 {
			r := k.roots[dirs[0]]
			if k.review(r); len(r.wanted) > 0 {
				due = append(due, r)
			}
			if dirs = dirs[1:]; !more() {
				return false
			}
		}
		due = slices.DeleteFunc(due, func(r *root) bool { return r.attempt != nil || len(r.wanted) == 0 })
		n := min(len(due), maxShared)
		if n > 0 {
			k.start(due[:n])
		}
		due = due[n:]
		k.reviewing = len(due) > 0
		return !k.reviewing
	})
}

func (k *Keeper) review(r *root) {
	if !k.snaps.IsRoot(r.dir) && len(r.wanted)+len(r.orders) == 0 {
		delete(k.roots, r.dir)
		return
	}
	r.summary = k.describe(r.dir)
	if a := r.attempt; a != nil && k.host.Now().Sub(a.since) >= blameAfter {
		r.heldUp = a.barrier.Holder()
	}
	if k.host.InGrace() {
		return
	}
	k.expire(r)
	if !slices.ContainsFunc(r.wanted, func(c *creation) bool { return c.scheduled }) {
		k.schedule(r)
	}
}

func (k *Keeper) expire(r *root) {
	if len(r.orders) == 0 && k.expiry(r.dir) != nil {
		k.change(r, func() (state.Op, error) { return k.expiry(r.dir), nil }, func(error) {})
	}
}

// schedule makes a root want the snapshot that is due, if there is one and it has room for it.
func (k *Keeper) schedule(r *root) {
	c := &creation{scheduled: true, routine: true}
	c.op = func() (*state.CreateSnap, error) {
		p := k.runningPolicy(r.dir)
		if dueSince(p, k.snaps.OfRoot(r.dir), k.host.Now()).IsZero() {
			return nil, nil
		}
		op := k.createOp(r.dir, "", p.Admin)
		op.Scheduled = true
		return op, cmp.Or(k.checkRoom(op, !p.Admin), k.checkMirrors(op))
	}
	c.done = func(id inode.SnapID, err error) {
		if id != 0 { // by the next review another one may be due
			k.host.Later(func() { k.expire(r) })
		}
		first := r.failure == ""
		if r.failure = ""; err != nil {
			if r.failure = cmp.Or(status.DetailOf(err), err.Error()); first {
				k.record(wire.EventSnapFailed, r.dir, "", r.failure)
			}
		}
	}
	op, err := c.op()
	if op != nil && err == nil {
		r.wanted = slices.Insert(r.wanted, min(len(r.wanted), 1), c) // no queue of tools delays it
	} else if c.done(0, err); r.attempt == nil {
		r.heldUp = ""
	}
}

// governs reports whether a snapshot counts for a schedule, and may be removed by it.
func governs(p state.SnapPolicy, s state.Snap) bool { return s.Scheduled && s.Admin == p.Admin }

// dueSince returns when a snapshot became due; zero: none is. A schedule takes one in each interval, and intervals begin
// at round times. It does not wait for a clock that was set back.
func dueSince(p state.SnapPolicy, snaps []state.Snap, now time.Time) time.Time {
	if p.Every == 0 {
		return time.Time{}
	}
	every, since := time.Duration(p.Every), time.Unix(0, min(p.Since, now.UnixNano()))
	for _, s := range slices.Backward(snaps) {
		last := time.Unix(0, s.Time)
		switch next := last.Truncate(every).Add(every); {
		case !governs(p, s) || last.After(now.Add(clockSlack)):
		case now.Before(next):
			return time.Time{}
		case next.After(since):
			return next
		default:
			return since
		}
	}
	return since
}

// expiry returns an operation that ends a hold, or removes what the schedule no longer keeps; nil: there is none.
func (k *Keeper) expiry(dir inode.Ino) state.Op {
	if !k.host.Current() {
		return nil
	}
	snaps, now := k.snaps.OfRoot(dir), k.host.TrustedTime()
	// A lost history may have held the older snapshots, or kept them by another rule. Newer ones must not pile up meanwhile.
	if k.host.DeadlineTime() < k.host.ExpiresFrom() {
		snaps = slices.DeleteFunc(snaps, func(s state.Snap) bool { return s.Time <= state.TermsOf(k.st).Recovered() })
	}
	// What was taken after a jump that is not confirmed displaces nothing.
	if k.host.Now().Sub(time.Unix(0, now)) < clockSlack {
		if ids := k.unkept(dir, snaps); len(ids) > 0 {
			return &state.RemoveSnaps{IDs: ids}
		}
	}
	if ids := disowned(snaps); len(ids) > 0 {
		return &state.RemoveSnaps{IDs: ids}
	}
	for _, s := range snaps {
		for _, h := range s.Holds {
			if h.Until != 0 && h.Until <= now {
				return &state.HoldSnap{ID: s.ID, Hold: h, Release: true}
			}
		}
	}
	return nil
}

// unkept goes by the schedule of a root, or for what a mirror has received by the mirror's rule.
func (k *Keeper) unkept(dir inode.Ino, snaps []state.Snap) (ids []inode.SnapID) {
	p, mirrors := k.runningPolicy(dir), state.MirrorsOf(k.st)
	counts := func(s state.Snap) bool { return governs(p, s) }
	if m, ok := mirrors.Get(dir); ok {
		p.Keep, counts = m.Settings.Keep, func(s state.Snap) bool { return s.Received }
	}
	rule, err := parseRetention(p.Keep)
	if err != nil { // there is no schedule, or its rule is of a later version
		return nil
	}
	var own, unwanted []*state.Snap
	var times []int64
	for i, s := range snaps {
		if counts(s) && s.CopyOf != 0 { // a source can cause rollbacks, so they displace nothing
			unwanted = append(unwanted, &snaps[i])
		} else if counts(s) {
			own, times = append(own, &snaps[i]), append(times, s.Time)
		}
	}
	for i, kept := range rule.keeps(times) {
		// The readers of a mirror may still be in the last but one.
		if !kept && (!own[i].Received || i < len(own)-2) {
			unwanted = append(unwanted, own[i])
		}
	}
	clone, _ := k.st.Copying()
	for _, s := range unwanted {
		if len(s.Holds) == 0 && mirrors.Needs(s.ID) == "" && s.ID != clone.Source.Snap() {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// reap frees what only removed snapshots had, in entries that take about stepTime.
func (k *Keeper) reap() {
	if k.closed || k.reaping || !k.snaps.Reaping() || !k.host.Current() {
		return
	}
	k.reaping = true
	k.host.Log(&state.ReapSnaps{Most: k.reapStep}, func(_ state.Result, err error) {
		switch k.reaping = false; {
		case err != nil:
			return
		case !k.snaps.Reaping():
			k.reapStep = minReap
		case k.host.TurnTime() > 2*stepTime:
			k.reapStep = max(k.reapStep/2, minReap)
		default:
			k.reapStep = min(k.reapStep+k.reapStep/2, maxReap)
		}
		k.host.Post(k.reap)
	})
}
