package master

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	lendPart   = 8       // one of so many parts of what is left is lent at a time
	lendBytes  = 1 << 30 // and no more than that
	lendInodes = 1 << 14
)

// mountKnows answers wire.Knows.
func (l *loop) mountKnows(q *request, m *wire.Knows) {
	q.s.knows = m.Features
	l.reply(q, &wire.Empty{})
}

// borrow answers wire.Borrow.
func (l *loop) borrow(q *request, m *wire.Borrow) {
	a, ok := l.st.Attr(m.Ino)
	if !ok {
		l.refuse(q, status.Errorf(status.Stale, "inode %d", m.Ino))
		return
	}
	dir := m.Ino
	if a.Kind != inode.Dir {
		dir = l.unnamed.countedIn(m.Ino)
	}
	quotas := l.quotasFor(dir, m.Uid, m.Gid)
	reply := &wire.BorrowReply{Need: m.Need}
	if len(quotas) > 0 && quotas[0].Of.Kind == state.DirQuota {
		reply.Dir = inode.Ino(quotas[0].Of.ID)
	}
	if m.Look {
		l.reply(q, reply)
		return
	}
	key := loanKey{q.s.id, reply.Dir, m.Uid, m.Gid}
	if m.End > 0 {
		use := l.writeUse(&a, m.Size, m.Off, m.End)
		reply.Need.Add(&use)
	}
	l.quota.giveBack(l.quota.loans[key])
	delete(l.quota.loans, key)
	all := m.Held
	all.Add(&reply.Need)
	left, most := l.left(quotas...)
	if !fits(&all, &left) && !fits(&reply.Need, &inode.Usage{}) {
		err := l.exceeded(quotas, &reply.Need)
		if m.Held != (inode.Usage{}) {
			l.quota.loans[key] = l.quota.take(quotas, &m.Held)
		}
		if fits(&reply.Need, &most) {
			err = status.Busy
		}
		l.refuse(q, err)
		return
	}
	for what := range reply.Room {
		switch {
		case left[what] == wire.NoLimit:
			reply.Room[what] = wire.NoLimit
		case all == (inode.Usage{}): // it only gives back
		case left[what] > all[what]:
			reply.Room[what] = min((left[what]-all[what])/lendPart, lendBytes)
			all[what] += reply.Room[what]
		}
	}
	if all != (inode.Usage{}) && len(quotas) > 0 {
		l.quota.loans[key] = l.quota.take(quotas, &all)
	}
	l.reply(q, reply)
}

// withheld is what a mount of an earlier version, which does not ask before it accepts, is not granted on a directory whose
// quotas it would not keep: then the master makes the names.
func (l *loop) withheld(s *session, dir inode.Ino) inode.Rights {
	if s.knows.Has(wire.Quotas) || !l.st.HasQuotas() {
		return 0
	}
	if a := l.attr(dir); a.Kind == inode.Dir && a.Flags&inode.HasQuota != 0 {
		return inode.W
	}
	return 0
}

// allowChunks says whether a file may get more chunks. A mount that borrows has asked before; one of an earlier version learns
// here that there is no room, and tells its program with the next write, fsync or close.
func (l *loop) allowChunks(s *session, ino inode.Ino) error {
	if s.knows.Has(wire.Quotas) || !l.st.HasQuotas() {
		return nil
	}
	a := l.attr(ino)
	quotas := l.quotasFor(l.unnamed.countedIn(ino), a.Uid, a.Gid)
	use := inode.Usage{inode.UsedLength: 1, inode.UsedSize: 1, inode.UsedReal: 1}
	if left, _ := l.left(quotas...); !fits(&use, &left) {
		return l.exceeded(quotas, &use)
	}
	return nil
}

// recount has mounts ask again for the inodes that they may change alone, where other quotas count than they know of. w, which may be
// nil, waits for them.
func (l *loop) recount(w *wait.Group, concerns func(inode.Ino) bool) {
	list := l.caps.With(inode.W)
	slices.Sort(list)
	for _, ino := range slices.Compact(list) {
		if concerns(ino) {
			l.revokeAll(w, nil, ino, inode.W)
		}
	}
}

// movedQuotas is called when a name was moved. Below a directory that has come under other quotas nobody knows of them.
func (l *loop) movedQuotas(moved inode.Ino, m *wire.Rename) {
	if m.Parent == m.NewParent || !l.st.HasQuotas() || l.attr(moved).Kind != inode.Dir {
		return
	}
	from := slices.Clone(l.quotasFor(m.Parent, 0, 0))
	if slices.EqualFunc(from, l.quotasFor(m.NewParent, 0, 0), func(a, b state.Quota) bool { return a.Of == b.Of }) {
		return
	}
	l.recount(nil, func(ino inode.Ino) bool { return l.st.Below(ino, moved) })
}

// statDir answers wire.StatDir. Of several limits that one is shown of which the least is left. A soft limit counts only where there
// is no hard one.
func (l *loop) statDir(q *request, m *wire.StatDir) {
	a := l.attr(m.Ino)
	all := l.space(a.Goal)
	reply := &wire.StatDirReply{Total: all.Total, Free: all.Free, Avail: all.Free, Inodes: all.Inodes, FreeInodes: wire.NoLimit}
	free := uint64(wire.NoLimit)
	for _, quota := range l.quotasFor(m.Ino, noOwner, noOwner) {
		used := l.unnamed.used(quota.Of)
		for what := range used {
			limit := quota.Hard[what]
			if quota.Limits&state.HardLimit(what) == 0 {
				if limit = quota.Soft[what]; quota.Limits&state.SoftLimit(what) == 0 {
					continue
				}
			}
			have := used[what]
			if what == inode.UsedReal {
				copies := uint64(max(a.Goal, 1))
				limit, have = limit/copies, have/copies
			}
			rest := limit - min(limit, have)
			switch {
			case what == inode.UsedInodes && rest < reply.FreeInodes:
				reply.Inodes, reply.FreeInodes = have, rest
			case what != inode.UsedInodes && rest < free:
				free = rest
				reply.Total, reply.Free, reply.Avail = max(limit, have), rest, min(rest, all.Free)
			}
		}
	}
	l.reply(q, reply)
}

// noOwner is the number of a user or group that nobody has.
const noOwner = 1<<32 - 1
