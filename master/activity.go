package master

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

const (
	// silentAfter is when a mount that has said nothing more is taken to do nothing: it tells every few seconds.
	silentAfter = 15 * time.Second
	// watchFor is how long after a question who is busy the mounts note it.
	watchFor = 20 * time.Second
	topMost  = 50 // entries of one list
)

// activity is what a mount has told of its programs. It never changes: others may read it beside the loop.
type activity struct {
	at time.Time
	wire.Activity
}

// second gives what happened in a second, of something that took so many nanoseconds.
func second(n, nanos uint64) uint64 {
	if nanos == 0 {
		return 0
	}
	return uint64(float64(n)*1e9/float64(nanos) + 0.5)
}

// rates are those of one second.
func (a *activity) rates(now time.Time) (ops, read, written uint64) {
	if a == nil || now.Sub(a.at) > silentAfter {
		return 0, 0, 0
	}
	return second(a.Did.Ops, a.Nanos), second(a.Did.Read, a.Nanos), second(a.Did.Written, a.Nanos)
}

// waited says whether a mount has yet to tell who is busy there: it is used, and was not asked before.
func (a *activity) waited(now time.Time) bool {
	return a == nil || a.Watched == 0 && a.Did != wire.Usage{} && now.Sub(a.at) <= silentAfter
}

// activity answers wire.Activity.
func (l *loop) activity(q *request, m *wire.Activity) {
	q.s.activity = &activity{l.now, *m}
	reply := &wire.ActivityReply{}
	if left := watchFor - l.now.Sub(l.watched); left > 0 {
		reply.WatchMillis = uint32(left.Milliseconds())
	}
	l.reply(q, reply)
}

// askOperations answers wire.AskOperations.
func (l *loop) askOperations(q *request, _ []byte) {
	type mount struct {
		id uint64
		a  *activity
	}
	var mounts []mount
	for _, s := range l.sortedSessions() {
		mounts = append(mounts, mount{s.id, s.activity})
	}
	hour := l.now.Unix() / 3600
	l.answerLater(q, func() (any, error) {
		list := &wire.OperationList{Names: wire.CallNames[:], Mounts: []wire.MountOperations{}}
		for _, m := range mounts {
			out := wire.MountOperations{Session: strconv.FormatUint(m.id, 10), This: make([]uint64, wire.CallKinds), Last: make([]uint64, wire.CallKinds)}
			if m.a != nil {
				switch hour - m.a.at.Unix()/3600 { // a mount on which nothing happens says nothing
				case 0:
					copy(out.This, m.a.This)
					copy(out.Last, m.a.Last)
				case 1:
					copy(out.Last, m.a.This)
				}
			}
			list.Mounts = append(list.Mounts, out)
		}
		return list, nil
	})
}

// topMount is a mount for the list of the busiest.
type topMount struct {
	id   uint64
	name string
	a    *activity
}

// askTop answers wire.AskTop. Mounts are asked to note who is busy from now on, for a while.
func (l *loop) askTop(q *request, _ []byte) {
	l.watched = l.now
	top := &wire.Top{}
	var mounts []topMount
	for _, s := range l.sortedSessions() {
		if s.state == sessionAttached {
			mounts = append(mounts, topMount{s.id, s.host + ":" + s.mount, s.activity})
		}
	}
	for _, c := range l.chunks.sortedServers() {
		if c.conn != nil {
			b := &c.beat
			top.Servers = append(top.Servers, wire.TopEntry{Name: c.addr, Ops: b.ReadOps + b.WriteOps, Read: b.ReadBytes, Written: b.WriteBytes})
		}
	}
	now, in := l.now, l.in
	l.background.Go(func() { // thousands of mounts tell of fifty files each
		rank(top, mounts, now)
		in.post(func(l *loop) {
			for i := range top.Users {
				if id, err := strconv.ParseUint(top.Users[i].Name, 10, 32); err == nil {
					top.Users[i].User = l.cfg.ownerName(state.UserQuota, id)
				}
			}
			for i := range top.Files {
				f := &top.Files[i]
				f.Name = cmp.Or(l.st.PathOf(inode.Ino(f.Ino)), "inode "+strconv.FormatUint(f.Ino, 10))
			}
			l.answer(q, top, nil)
		})
	})
}

// rank fills in the lists from what mounts have told.
func rank(top *wire.Top, mounts []topMount, now time.Time) {
	users, waited := map[uint64]*wire.TopEntry{}, false
	for _, m := range mounts {
		session := strconv.FormatUint(m.id, 10)
		ops, read, written := m.a.rates(now)
		top.Mounts = append(top.Mounts, wire.TopEntry{Name: m.name, Session: session, Ops: ops, Read: read, Written: written})
		waited = waited || m.a.waited(now)
		if m.a == nil || m.a.Watched == 0 || now.Sub(m.a.at) > silentAfter {
			continue
		}
		top.Seconds = max(top.Seconds, float64(m.a.Watched)/1e9)
		rate := func(n uint64) uint64 { return second(n, m.a.Watched) }
		for _, u := range m.a.Users {
			e := users[u.ID]
			if e == nil {
				e = &wire.TopEntry{Name: strconv.FormatUint(u.ID, 10)}
				users[u.ID] = e
			}
			e.Ops += rate(u.Ops)
			e.Read += rate(u.Read)
			e.Written += rate(u.Written)
		}
		for _, f := range m.a.Files {
			top.Files = append(top.Files, wire.TopEntry{Session: session, Ino: f.ID, Ops: rate(f.Ops), Read: rate(f.Read), Written: rate(f.Written)})
		}
	}
	if top.Seconds == 0 && !waited {
		top.Seconds = 1 // in which nobody did anything
	}
	for _, e := range users {
		top.Users = append(top.Users, *e)
	}
	for _, list := range []*[]wire.TopEntry{&top.Mounts, &top.Users, &top.Servers, &top.Files} {
		*list = busiest(*list)
	}
}

// busiest sorts a list and cuts it.
func busiest(list []wire.TopEntry) []wire.TopEntry {
	weight := func(e *wire.TopEntry) uint64 {
		return (&wire.Usage{Ops: e.Ops, Read: e.Read, Written: e.Written}).Weight()
	}
	slices.SortFunc(list, func(a, b wire.TopEntry) int {
		return cmp.Or(cmp.Compare(weight(&b), weight(&a)), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Ino, b.Ino), cmp.Compare(a.Session, b.Session))
	})
	return append([]wire.TopEntry{}, list[:min(len(list), topMost)]...) // never null in JSON
}
