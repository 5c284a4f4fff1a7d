package trash

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
)

// party is who competes for room in the trash: a tenant with all its users, or a user outside all tenants.
type party struct {
	tenant inode.Ino
	uid    uint32
}

func partyOf(a *state.TrashAccount) party {
	if a.Tenant != 0 {
		return party{tenant: a.Tenant}
	}
	return party{uid: a.Uid}
}

// Eviction chooses what is given up before its time to free space: of the party that has the most in the trash, and of
// its user who has the most, the oldest removal. So a party that fills the trash displaces its own files, and others'
// only while they have more there. The zero value begins with the oldest entry of each account.
type Eviction struct {
	next map[uint32]inode.Ino // by account, the entry at which it goes on; 0: it has nothing that helps
}

// queue is the entries of one account from some point on.
type queue struct {
	account uint32
	party   *uint64 // the bytes of all its queues
	next    inode.Ino
	bytes   uint64
	empty   []state.TrashPlace // just passed: they hold no bytes, and go with the next one that does
}

func (q *queue) compare(other *queue) int {
	return cmp.Or(cmp.Compare(*q.party, *other.party), cmp.Compare(q.bytes, other.bytes))
}

// Next looks at no more than most entries and chooses those that free wanted bytes, with all copies. helps says whether
// the space of a file is where it is needed. done: it has chosen enough, or nothing is left that helps.
func (v *Eviction) Next(st *state.State, wanted uint64, most int, helps func(inode.Ino) bool) (list []state.TrashPlace, freed uint64, done bool) {
	t := st.Trash()
	queues := v.queues(t, most)
	for ; most > 0 && freed < wanted; most-- {
		if len(queues) == 0 {
			return list, freed, true
		}
		q := slices.MaxFunc(queues, (*queue).compare)
		e, _ := t.Entry(q.next)
		switch bytes := e.Use[inode.UsedReal]; {
		case bytes == 0:
			q.empty = append(q.empty, e.TrashPlace)
		case helps(e.Ino):
			list, q.empty = append(append(list, q.empty...), e.TrashPlace), nil
			freed, q.bytes, *q.party = freed+bytes, q.bytes-bytes, *q.party-bytes
		}
		if q.next, v.next[q.account] = e.Later, e.Later; q.next == 0 {
			break // there may be more accounts than were looked at
		}
	}
	return list, freed, freed >= wanted
}

// queues lists the accounts that lose first, no more than most of them.
func (v *Eviction) queues(t state.Trash, most int) (list []*queue) {
	if v.next == nil {
		v.next = map[uint32]inode.Ino{}
	}
	parties := map[party]*uint64{}
	for _, a := range t.Accounts() {
		next, begun := v.next[a.ID]
		if begun && next == 0 || a.Use[inode.UsedReal] == 0 {
			continue
		}
		if t.AccountID(next) != a.ID {
			next = a.Oldest
		}
		p := partyOf(&a)
		if parties[p] == nil {
			parties[p] = new(uint64)
		}
		*parties[p] += a.Use[inode.UsedReal]
		list = append(list, &queue{account: a.ID, party: parties[p], next: next, bytes: a.Use[inode.UsedReal]})
	}
	slices.SortStableFunc(list, func(a, b *queue) int { return b.compare(a) })
	return list[:min(len(list), most)]
}

// ForMemory returns the next operation that brings the memory of the trash down to a limit; nil: it is not above. The
// party that takes the most loses, beginning with its largest account.
func ForMemory(st *state.State, limit uint64) *state.EvictOldest {
	t := st.Trash()
	if t.Memory() <= limit {
		return nil
	}
	accounts, taken := t.Accounts(), map[party]uint64{}
	var largest party
	for i := range accounts {
		p := partyOf(&accounts[i])
		if taken[p] += accounts[i].Memory; taken[p] > taken[largest] {
			largest = p
		}
	}
	accounts = slices.DeleteFunc(accounts, func(a state.TrashAccount) bool { return a.Memory == 0 || partyOf(&a) != largest })
	slices.SortStableFunc(accounts, func(a, b state.TrashAccount) int { return cmp.Compare(b.Memory, a.Memory) })
	const spare = 1024 // so that not every removal needs an operation
	op := &state.EvictOldest{Bytes: min(t.Memory()-limit+limit/spare, taken[largest]/2), Max: state.MaxPurged}
	for i := range min(len(accounts), state.MaxPurged) {
		op.Accounts = append(op.Accounts, accounts[i].Oldest)
	}
	return op
}

// Excess chooses the oldest entries of an account that take it above the hard quota of its user, no more than most. He
// may keep as much there as he may have outside, or as he had if that was more.
func Excess(st *state.State, account uint32, most int) (list []state.TrashPlace) {
	t := st.Trash()
	a, some := t.AccountByID(account)
	q, limited := st.Quota(state.QuotaOf{Kind: state.UserQuota, ID: uint64(a.Uid)})
	if !limited || !some {
		return nil
	}
	above := func(limit, what int) bool {
		return q.Limits&state.HardLimit(limit) != 0 && a.Use[what] > max(q.Hard[limit], a.Had[what])
	}
	for next := a.Oldest; len(list) < most &&
		(above(inode.UsedSize, inode.UsedSize) || above(inode.UsedLength, inode.UsedSize) || above(inode.UsedReal, inode.UsedReal)); {
		e, _ := t.Entry(next)
		list, next = append(list, e.TrashPlace), e.Later
		a.Use.Sub(&e.Use)
	}
	return list
}
