package trash

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
)

// Eviction chooses what is given up before its time to free space: of the user who has the most in the trash, the
// oldest removal. So a user who fills the trash displaces his own files, and others' only while they have more there
// than he has. The zero value begins with everybody's oldest entry.
type Eviction struct {
	next map[uint32]inode.Ino // by user, the entry at which it goes on; 0: he has nothing that helps
}

// queue is one user's entries from some point on.
type queue struct {
	uid   uint32
	next  inode.Ino
	bytes uint64
	empty []state.TrashPlace // just passed: they hold no bytes, and go with the next one that does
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
		q := slices.MaxFunc(queues, func(a, b *queue) int { return cmp.Compare(a.bytes, b.bytes) })
		e, _ := t.Entry(q.next)
		switch bytes := e.Use[inode.UsedReal]; {
		case bytes == 0:
			q.empty = append(q.empty, e.TrashPlace)
		case helps(e.Ino):
			list, q.empty = append(append(list, q.empty...), e.TrashPlace), nil
			freed, q.bytes = freed+bytes, q.bytes-bytes
		}
		if q.next, v.next[q.uid] = e.Later, e.Later; q.next == 0 {
			break // there may be more users than were looked at
		}
	}
	return list, freed, freed >= wanted
}

// queues lists the users who have the most, no more than most of them.
func (v *Eviction) queues(t state.Trash, most int) (list []*queue) {
	if v.next == nil {
		v.next = map[uint32]inode.Ino{}
	}
	for _, a := range t.Accounts() {
		next, begun := v.next[a.Uid]
		if begun && next == 0 || a.Use[inode.UsedReal] == 0 {
			continue
		}
		if _, there := t.Entry(next); !there {
			next = a.Oldest
		}
		list = append(list, &queue{uid: a.Uid, next: next, bytes: a.Use[inode.UsedReal]})
	}
	slices.SortStableFunc(list, func(a, b *queue) int { return cmp.Compare(b.bytes, a.bytes) })
	return list[:min(len(list), most)]
}

// Excess chooses the oldest entries of a user that take his trash above his hard quota, no more than most. He may keep
// as much there as he may have outside, or as he had if that was more.
func Excess(st *state.State, uid uint32, most int) (list []state.TrashPlace) {
	t := st.Trash()
	q, limited := st.Quota(state.QuotaOf{Kind: state.UserQuota, ID: uint64(uid)})
	a, some := t.Account(uid)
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
