package master

import (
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

// trashPlan is a plan of package trash that the loop follows some steps at a time.
type trashPlan struct {
	next  func() (trash.Step, bool)
	stop  func()
	ready []trash.Step // with entries, not carried out yet
	ended bool

	key   planKey // while it waits
	since time.Time
}

// planKey names the plan that a question goes on with.
type planKey struct {
	session  uint64
	uid      uint32
	question string
}

// trashPlans has the plans that are under way, so that none of them outlives the state that it reads.
type trashPlans struct {
	running map[*trashPlan]struct{}
	waiting []*trashPlan // for their tools, the longest first
}

// begin starts a plan, which must be ended or parked.
func (p *trashPlans) begin(steps iter.Seq[trash.Step]) *trashPlan {
	plan := &trashPlan{}
	plan.next, plan.stop = iter.Pull(steps)
	p.run(plan)
	return plan
}

func (p *trashPlans) run(plan *trashPlan) {
	if p.running == nil {
		p.running = map[*trashPlan]struct{}{}
	}
	p.running[plan] = struct{}{}
}

// end ends a plan; nil: there is none.
func (p *trashPlans) end(plan *trashPlan) {
	if plan != nil {
		plan.stop()
		delete(p.running, plan)
	}
}

// park keeps a plan for the next question. Where there are too many, the one that has waited longest goes: the user's
// own, if he has so many.
func (p *trashPlans) park(plan *trashPlan, key planKey, now time.Time) {
	delete(p.running, plan)
	plan.key, plan.since = key, now
	p.waiting = append(p.waiting, plan)
	oldest, own := 0, 0
	for i, other := range slices.Backward(p.waiting) {
		if other.key.uid == key.uid {
			oldest, own = i, own+1
		}
	}
	if own <= plansKept {
		oldest = 0
	}
	if own > plansKept || len(p.waiting) > plansKeptByAll {
		p.waiting[oldest].stop()
		p.waiting = slices.Delete(p.waiting, oldest, oldest+1)
	}
}

// resume takes a plan that was parked; nil: there is none.
func (p *trashPlans) resume(key planKey) *trashPlan {
	i := slices.IndexFunc(p.waiting, func(plan *trashPlan) bool { return plan.key == key })
	if i < 0 {
		return nil
	}
	plan := p.waiting[i]
	p.waiting = slices.Delete(p.waiting, i, i+1)
	p.run(plan)
	return plan
}

// expire ends the plans that have waited too long.
func (p *trashPlans) expire(now time.Time) {
	for len(p.waiting) > 0 && now.Sub(p.waiting[0].since) > planKeep {
		p.waiting[0].stop()
		p.waiting = slices.Delete(p.waiting, 0, 1)
	}
}

// close ends all plans.
func (p *trashPlans) close() {
	for plan := range p.running {
		plan.stop()
	}
	for _, plan := range p.waiting {
		plan.stop()
	}
	*p = trashPlans{}
}
