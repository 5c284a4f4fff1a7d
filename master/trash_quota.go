package master

import (
	"maps"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/trash"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
)

// allowRestore lets a change bring something back from the trash into a directory, if the quotas of that directory
// and of all owners have room for it. cost nil: there were no quotas.
func allowRestore(l *loop, c *change, cost *trash.Cost, dir inode.Ino) error {
	if cost == nil {
		return nil
	}
	if err := l.quota.ReserveInDir(c, dir, cost.Total); err != nil {
		return err
	}
	for _, of := range slices.SortedFunc(maps.Keys(cost.Owners), state.QuotaOf.Compare) {
		if err := l.quota.Reserve(c, of, cost.Owners[of]); err != nil {
			return err
		}
	}
	return nil
}

// moveOut is what a rename out of the trash has found out about its cost.
type moveOut struct {
	of   inode.Ino
	plan *trashPlan
	cost *trash.Cost
}

// allow lets the rename of an entry to a directory be logged. It parks the change while it measures a large directory.
func (m *moveOut) allow(l *loop, c *change, e *state.TrashEntry, to inode.Ino) error {
	k := l.trash
	if l.st.HasQuotas() && m.of != e.Ino {
		k.plans.end(m.plan)
		*m = moveOut{of: e.Ino, plan: k.plans.begin(trash.Measure(l.st, *e))}
	}
	for looked := 0; m.plan != nil; looked++ {
		if looked == trashLooked {
			if !k.resume(func() { l.step(c) }, func(err error) { l.drop(c, err) }) {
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
	if e.IsDir() {
		if err := k.takeTurn(c); err != nil {
			return err
		}
	}
	return allowRestore(l, c, m.cost, to)
}

// resume runs f when others have had their turn, or fail if this master has stopped leading by then; false: it stops.
func (k *trashKeeper) resume(f func(), fail func(error)) bool {
	return k.l.in.post(func(l *loop) {
		if l.trash != k {
			fail(notLeading)
			return
		}
		f()
	})
}
