package snapkeeper

import (
	"cmp"
	"path"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

const (
	listPage   = 128     // snapshots in one answer
	quickCount = 200_000 // versions up to which a list counts anew
	maxNotable = 10      // roots in a status for their size, and as many for each kind of trouble
)

// describe returns what the state says of a root.
func (k *Keeper) describe(dir inode.Ino) wire.SnapRoot {
	p, snaps, now := k.runningPolicy(dir), k.snaps.OfRoot(dir), k.host.Now()
	r := wire.SnapRoot{Admin: p.Admin, Count: len(snaps), Limit: cmp.Or(p.Limit, defaultLimit)}
	r.Every, r.Keep = uint32(p.Every/1e9), p.Keep
	for _, s := range snaps {
		r.Versions += uint64(k.snaps.Saved(s.ID))
	}
	if due := dueSince(p, snaps, now); !due.IsZero() && now.Sub(due) > overdueAfter {
		r.Overdue = due.UnixNano()
	}
	return r
}

// List answers wire.AskSnapList.
func (k *Keeper) List(q *Request, args *wire.SnapListArgs, answer func(*wire.SnapList, error)) {
	list := func(more func() bool) bool {
		answer(k.list(q, args.From, more))
		return true
	}
	if args.Count && k.snaps.IsRoot(q.Dir) && k.describe(q.Dir).Versions <= quickCount {
		k.runReaped(forEach([]inode.Ino{q.Dir}, k.countRoot, list), k.host.Now().Add(reapPatience))
	} else {
		k.run(list)
	}
}

func (k *Keeper) list(q *Request, from inode.SnapID, more func() bool) (*wire.SnapList, error) {
	who, err := k.reader(q)
	if err != nil {
		return nil, err
	}
	list := &wire.SnapList{Snaps: []wire.SnapInfo{}, Admin: q.admin()}
	if q.Owner != "" {
		list.Path = k.st.PathOf(q.Dir)
	}
	var each map[inode.SnapID]wire.SnapSpace
	if k.snaps.IsRoot(q.Dir) {
		list.Root = new(k.describe(q.Dir))
		if space := k.root(q.Dir).space; space != nil {
			list.Root.Frees, each = &space.all, space.each
		}
	}
	var before inode.SnapID // of the directory itself
	for _, s := range k.snaps.Having(q.Dir) {
		if s.ID >= from && k.sees(who, q.Dir, s.ID) {
			if len(list.Snaps) == listPage || len(list.Snaps) > 0 && !more() {
				list.Next = s.ID
				break
			}
			info := wire.SnapInfo{ID: s.ID, Name: s.Name, Time: s.Time, Of: k.wayUp(who, q.Dir, s.Root)}
			if s.Root == q.Dir {
				addOwn(&info, s, each)
				info.Changed = uint64(k.snaps.Saved(before))
			}
			list.Snaps = append(list.Snaps, info)
		}
		if s.Root == q.Dir {
			before = s.ID
		}
	}
	return list, nil
}

func addOwn(info *wire.SnapInfo, s state.Snap, space map[inode.SnapID]wire.SnapSpace) {
	info.Scheduled, info.Admin, info.UUID, info.Lost = s.Scheduled, s.Admin, s.UUID, len(s.Lost)
	info.Mirror, info.Received = s.Owner, s.Received
	for _, h := range s.Holds {
		info.Holds = append(info.Holds, wire.SnapHold(h))
	}
	if x, ok := space[s.ID]; ok {
		info.Frees = &x
	}
}

// wayUp is wire.SnapInfo.Of.
func (k *Keeper) wayUp(who *access.Caller, dir, root inode.Ino) string {
	way := []string{"."}
	for ; dir != root; dir = k.st.ParentOf(dir) {
		if dir == who.Top() || dir == who.Fence {
			return ""
		}
		way = append(way, "..")
	}
	return path.Join(way...)
}

// Status sums up all roots, as of the last review and census; nil: there is none.
func (k *Keeper) Status() *wire.SnapStatus {
	var roots []*root
	for _, r := range k.roots {
		if k.snaps.IsRoot(r.dir) || r.heldUp != "" {
			roots = append(roots, r)
		}
	}
	if len(roots) == 0 {
		return nil
	}
	slices.SortFunc(roots, func(a, b *root) int { return cmp.Or(cmp.Compare(b.bytes(), a.bytes()), cmp.Compare(a.dir, b.dir)) })
	s := &wire.SnapStatus{Roots: len(roots), Frees: k.census.total, Mirrors: k.mirrorHolds()}
	for i, r := range roots {
		notable := i < maxNotable
		count := func(n *int, troubled bool) {
			if troubled {
				*n++
				notable = notable || *n <= maxNotable
			}
		}
		count(&s.Overdue, r.summary.Overdue != 0)
		count(&s.HeldUp, r.heldUp != "")
		count(&s.NearLimit, r.summary.NearLimit())
		if s.Count += r.summary.Count; notable {
			s.Notable = append(s.Notable, k.notable(r))
		}
	}
	return s
}

func (r *root) bytes() uint64 {
	if r.space == nil {
		return 0
	}
	return r.space.all.Real
}

func (k *Keeper) notable(r *root) wire.SnapRoot {
	x := r.summary
	x.Path, x.Failure, x.HeldUp = k.st.PathOf(r.dir), r.failure, r.heldUp
	if r.space != nil {
		largest, _ := k.snaps.Get(r.space.largest)
		x.Frees, x.Largest = &r.space.all, largest.Name
	}
	return x
}
