package snapkeeper

import (
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// censusRest is the least pause between two counts of all snapshots.
const censusRest = 2 * time.Second

// rootSpace is what removing snapshots of a root would free. It does not change once it is counted.
type rootSpace struct {
	all     wire.SnapSpace
	each    map[inode.SnapID]wire.SnapSpace
	largest inode.SnapID
}

// census counts the space of all snapshots again and again, with one step in each tick.
type census struct {
	job   job // nil: it rests
	begun time.Time
	next  time.Time
	total wire.SnapSpace
}

// count makes the job that counts what removing some snapshots would free.
func (k *Keeper) count(ids []inode.SnapID, done func(wire.SnapSpace)) job {
	c := &state.SpaceCount{IDs: ids}
	return func(more func() bool) bool {
		if !k.snaps.StepSpace(c, more) {
			return false
		}
		done(wire.SnapSpace(c.SnapSpace))
		return true
	}
}

// forEach makes one job of those for some items, and a last one.
func forEach[T any](items []T, of func(T) job, last job) job {
	var current job
	return func(more func() bool) bool {
		for len(items) > 0 {
			if current == nil {
				current = of(items[0])
			}
			if !current(more) {
				return false
			}
			if current, items = nil, items[1:]; !more() {
				return false
			}
		}
		return last(more)
	}
}

// countRoot makes the job that renews root.space.
func (k *Keeper) countRoot(dir inode.Ino) job {
	var ids []inode.SnapID
	for _, s := range k.snaps.OfRoot(dir) {
		ids = append(ids, s.ID)
	}
	space := &rootSpace{each: map[inode.SnapID]wire.SnapSpace{}}
	return forEach(ids, func(id inode.SnapID) job {
		return k.count([]inode.SnapID{id}, func(x wire.SnapSpace) {
			if space.each[id] = x; x.Real > space.each[space.largest].Real {
				space.largest = id
			}
		})
	}, k.count(ids, func(x wire.SnapSpace) { space.all, k.root(dir).space = x, space }))
}

// countSome does a step of the census. That rests for as long as it has worked.
func (k *Keeper) countSome() {
	c, now := &k.census, k.host.Now()
	if c.job == nil && !now.Before(c.next) {
		total := k.count(k.snaps.IDs(), func(x wire.SnapSpace) { c.total = x }) // nested roots share versions
		c.job, c.begun = forEach(k.snaps.Roots(), k.countRoot, total), now
	}
	if c.job != nil && c.job(k.budget()) {
		c.job, c.next = nil, now.Add(max(now.Sub(c.begun), censusRest))
	}
}

// Space answers wire.AskSnapSpace.
func (k *Keeper) Space(q *Request, args *wire.SnapRemoveArgs, answer func(*wire.SnapSpace, error)) {
	var ids []inode.SnapID
	who, err := k.manager(q)
	if err == nil {
		ids, _, err = k.removable(q, who, args.IDs)
	}
	if err != nil {
		answer(nil, err)
		return
	}
	k.runReaped(k.count(ids, func(x wire.SnapSpace) { answer(&x, nil) }), k.host.Now().Add(reapPatience))
}

const (
	reapPatience = 2 * time.Second
	reapPoll     = 20 * time.Millisecond
)

// runReaped runs a count when removed snapshots have passed their versions on, or at a deadline. Until then it would
// miss those.
func (k *Keeper) runReaped(j job, deadline time.Time) {
	if !k.closed && k.snaps.Reaping() && k.host.Now().Before(deadline) {
		k.host.After(reapPoll, func() { k.runReaped(j, deadline) })
		return
	}
	k.run(j)
}
