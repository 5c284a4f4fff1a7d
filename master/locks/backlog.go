package locks

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/lockset"
	"github.com/varvefs/varve/status"
)

// To enter a lock takes microseconds, and the sessions of a cluster may reclaim millions at once. So the table keeps a long
// list of claims as it came, and enters it in steps. Whatever looks at a file has the claims on that file entered first.
// Only Each, From and Files show less meanwhile.

// leastBacklog is the shortest list that is worth it.
const leastBacklog = 256

// backlog has the claims of one session, by inode. Those that were entered have the type lockset.Free.
type backlog struct {
	session *session
	claims  []lockset.Lock
	files   inode.Filter // saves a search in each of a thousand backlogs
}

// backlogs are those of a Table.
type backlogs struct {
	list     []*backlog
	entering bool
	refused  []uint64 // sessions
}

// Postpone is Reclaim for a session that has surely kept its locks, and has many. It reports whether it has taken the
// claims, which it then owns. They must be in the order of their inodes.
func (t *Table) Postpone(session uint64, tenant string, claims []lockset.Lock) bool {
	r := &t.recovery
	doubtful := func(c lockset.Lock) bool { return Type(c.Type) >= Free || r.contested(new(claimOf(session, c))) }
	if _, lost := r.lost[session]; lost || len(claims) < leastBacklog || !t.Expects(session) ||
		!slices.IsSortedFunc(claims, func(a, b lockset.Lock) int { return cmp.Compare(a.Ino, b.Ino) }) ||
		slices.ContainsFunc(claims, doubtful) {
		return false
	}
	s := t.sessionOf(&Request{Lock: Lock{Owner: Owner{Session: session}}, Tenant: tenant})
	if !mayReclaim(t.usageWith(s, &file{}, len(claims)).butFile()) {
		return false
	}
	t.countBacklog(s, len(claims))
	b := &backlog{s, claims, inode.NewFilter(len(claims))}
	for _, c := range claims {
		b.files.Add(c.Ino)
	}
	t.backlogs.list = append(t.backlogs.list, b)
	r.forget(session)
	return true
}

func (u usage) butFile() usage { return usage{tenant: u.tenant, all: u.all} }

// countBacklog has the limits count claims that are not entered yet.
func (t *Table) countBacklog(s *session, n int) { t.held, s.tenant.count = t.held+n, s.tenant.count+n }

func claimOf(session uint64, c lockset.Lock) Request {
	return Request{Ino: c.Ino, Flock: c.Flock, Lock: Lock{Owner{session, c.Owner}, c.Pid, Type(c.Type), c.Start, c.End}}
}

// Settle enters up to n postponed claims, and reports whether more are left.
func (t *Table) Settle(n int) (more bool) {
	for b := &t.backlogs; n > 0 && len(b.list) > 0; {
		first := b.list[0]
		part := first.claims[:min(n, len(first.claims))]
		t.enter(first.session, part)
		if n, first.claims = n-len(part), first.claims[len(part):]; len(first.claims) == 0 {
			b.list = slices.Delete(b.list, 0, 1)
		}
	}
	return len(t.backlogs.list) > 0
}

// TakeRefused returns the sessions of which a postponed claim has met another lock since the last call. They have lost
// their locks, as Reclaim will tell them.
func (t *Table) TakeRefused() (sessions []uint64) {
	sessions, t.backlogs.refused = t.backlogs.refused, nil
	return sessions
}

// settleFile enters the postponed claims on an inode.
func (t *Table) settleFile(ino inode.Ino) {
	if t.backlogs.entering {
		return
	}
	for _, b := range t.backlogs.list {
		if !b.files.Has(ino) {
			continue
		}
		from, _ := slices.BinarySearchFunc(b.claims, ino, func(c lockset.Lock, ino inode.Ino) int { return cmp.Compare(c.Ino, ino) })
		to := from
		for to < len(b.claims) && b.claims[to].Ino == ino {
			to++
		}
		t.enter(b.session, b.claims[from:to])
	}
}

// enter wakes no request: one that waits for a file has had the claims on it entered.
func (t *Table) enter(s *session, claims []lockset.Lock) {
	t.backlogs.entering = true
	defer func() { t.backlogs.entering = false }()
	for i, c := range claims {
		if c.Type == lockset.Free {
			continue
		}
		claims[i].Type = lockset.Free
		t.countBacklog(s, -1)
		code, _ := t.set(claimOf(s.id, c), mayReclaim)
		if _, lost := t.recovery.lost[s.id]; code != status.OK && !lost {
			t.Lose(s.id)
			t.backlogs.refused = append(t.backlogs.refused, s.id)
		}
	}
}

// dropBacklog forgets the postponed claims of a session.
func (t *Table) dropBacklog(s *session) {
	t.backlogs.list = slices.DeleteFunc(t.backlogs.list, func(b *backlog) bool {
		for i := 0; b.session == s && i < len(b.claims); i++ {
			if b.claims[i].Type != lockset.Free {
				t.countBacklog(s, -1)
			}
		}
		return b.session == s
	})
}
