package trashkeeper

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/varvefs/varve/master/internal/trash"
)

const (
	// planKeep is how long a plan waits for its tool to ask for the next part. A listing may go through a pager.
	planKeep = 10 * time.Minute
	// plansKept bounds the plans that wait for one user, and plansKeptByAll those for all users.
	plansKept      = 32
	plansKeptByAll = 1024
)

// plan is a plan of package trash that the Keeper follows some steps at a time.
type plan struct {
	next  func() (trash.Step, bool)
	stop  func()
	ready []trash.Step // with entries, not carried out yet
	ended bool

	from              *trash.Cursor // where it began
	mark, beforeReady *trash.Mark   // after its last step, and before the last of ready

	key   planKey // while it waits
	since time.Time
}

// cursor is the place up to which all steps are counted, or taken out of ready. At most one may be left there.
func (p *plan) cursor() *trash.Cursor {
	if len(p.ready) > 0 {
		return cmp.Or(p.beforeReady.Cursor(), p.from)
	}
	return cmp.Or(p.mark.Cursor(), p.from)
}

// planKey names the plan that a request continues.
type planKey struct {
	session uint64
	uid     uint32
	request string
}

// plans has the plans that are under way, so that none of them outlives the state that it reads.
type plans struct {
	running map[*plan]struct{}
	waiting []*plan // for their tools, the longest first
}

// begin starts a plan, which must be ended or parked.
func (ps *plans) begin(steps iter.Seq[trash.Step]) *plan {
	p := &plan{}
	p.next, p.stop = iter.Pull(steps)
	ps.run(p)
	return p
}

func (ps *plans) run(p *plan) {
	if ps.running == nil {
		ps.running = map[*plan]struct{}{}
	}
	ps.running[p] = struct{}{}
}

// end ends a plan; nil: there is none.
func (ps *plans) end(p *plan) {
	if p != nil {
		p.stop()
		delete(ps.running, p)
	}
}

// park keeps a plan for the next request. If there are too many, it ends the one that has waited longest: the user's
// own, if that user has too many.
func (ps *plans) park(p *plan, key planKey, now time.Time) {
	delete(ps.running, p)
	p.key, p.since = key, now
	ps.waiting = append(ps.waiting, p)
	oldest, own := 0, 0
	for i, other := range slices.Backward(ps.waiting) {
		if other.key.uid == key.uid {
			oldest, own = i, own+1
		}
	}
	if own <= plansKept {
		oldest = 0
	}
	if own > plansKept || len(ps.waiting) > plansKeptByAll {
		ps.waiting[oldest].stop()
		ps.waiting = slices.Delete(ps.waiting, oldest, oldest+1)
	}
}

// resume takes a plan that was parked; nil: there is none.
func (ps *plans) resume(key planKey) *plan {
	i := slices.IndexFunc(ps.waiting, func(p *plan) bool { return p.key == key })
	if i < 0 {
		return nil
	}
	p := ps.waiting[i]
	ps.waiting = slices.Delete(ps.waiting, i, i+1)
	ps.run(p)
	return p
}

// expire ends the plans that have waited too long.
func (ps *plans) expire(now time.Time) {
	for len(ps.waiting) > 0 && now.Sub(ps.waiting[0].since) > planKeep {
		ps.waiting[0].stop()
		ps.waiting = slices.Delete(ps.waiting, 0, 1)
	}
}

// close ends all plans.
func (ps *plans) close() {
	for p := range ps.running {
		p.stop()
	}
	for _, p := range ps.waiting {
		p.stop()
	}
	*ps = plans{}
}
