package client

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// busyMost bounds the users, and the files, that are counted between two words to the master.
const busyMost = 8192

// Activity counts what programs do, and tells the master: see wire.Activity. Its methods may be called from any
// goroutine. Counting costs nanoseconds, unless somebody watches who is busy.
type Activity struct {
	calls   [wire.CallKinds]atomic.Uint64
	read    atomic.Uint64
	written atomic.Uint64
	flushed atomic.Uint64 // wire.Activity.Flushed
	until   atomic.Int64  // of watching, since start; 0: nobody does

	start time.Time

	mu      sync.Mutex // of what follows
	users   map[uint64]*wire.Usage
	files   map[uint64]*wire.Usage
	watched time.Time // since when they count; zero: they do not

	telling sync.Mutex // of what follows; taken before mu
	at      time.Time  // of the last word to the master
	told    wire.Usage // the sums of then
	quiet   bool       // it said that nothing happens
	to      *link.Conn // on which it left
	deaf    *link.Conn // its master does not want to know
	hour    int64      // by the clock; since 1970
	begun   [wire.CallKinds]uint64
	last    []uint64
}

func newActivity() *Activity {
	now := time.Now()
	return &Activity{start: now, at: now, last: make([]uint64, wire.CallKinds)}
}

// Activity is where a file system counts what programs ask of it.
func (c *Client) Activity() *Activity { return c.activity }

// Call counts a call of a user about a file or directory.
func (a *Activity) Call(call wire.Call, user uint32, ino inode.Ino) {
	a.calls[call].Add(1)
	if a.until.Load() != 0 {
		a.note(user, ino, &wire.Usage{Ops: 1})
	}
}

// Also says what a call that Call has counted was besides.
func (a *Activity) Also(call wire.Call) { a.calls[call].Add(1) }

// Bytes counts what a read or a write of a user has carried.
func (a *Activity) Bytes(read, written int, user uint32, ino inode.Ino) {
	if read > 0 {
		a.read.Add(uint64(read))
	}
	if written > 0 {
		a.written.Add(uint64(written))
	}
	if a.until.Load() != 0 {
		a.note(user, ino, &wire.Usage{Read: uint64(read), Written: uint64(written)})
	}
}

// note counts who is busy.
func (a *Activity) note(user uint32, ino inode.Ino, u *wire.Usage) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.watched.IsZero() {
		return
	}
	addUsage(a.users, uint64(user), u)
	addUsage(a.files, uint64(ino), u)
}

func addUsage(to map[uint64]*wire.Usage, id uint64, u *wire.Usage) {
	sum := to[id]
	if sum == nil {
		if len(to) >= busyMost {
			return // among so many none is busy, or it is seen the next time
		}
		sum = &wire.Usage{ID: id}
		to[id] = sum
	}
	sum.Ops += u.Ops
	sum.Read += u.Read
	sum.Written += u.Written
}

// watch begins or ends the counting of who is busy.
func (a *Activity) watch(now time.Time, on bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !on {
		a.users, a.files, a.watched = nil, nil, time.Time{}
	} else if a.watched.IsZero() {
		a.users, a.files, a.watched = map[uint64]*wire.Usage{}, map[uint64]*wire.Usage{}, now
	}
}

// busy gives those who were, and begins anew.
func (a *Activity) busy(now time.Time) (nanos uint64, users, files []wire.Usage) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.watched.IsZero() {
		return 0, nil, nil
	}
	nanos = uint64(now.Sub(a.watched))
	users, files = busiest(a.users), busiest(a.files)
	clear(a.users)
	clear(a.files)
	a.watched = now
	return nanos, users, files
}

func busiest(all map[uint64]*wire.Usage) []wire.Usage {
	list := make([]wire.Usage, 0, len(all))
	for _, u := range all {
		list = append(list, *u)
	}
	slices.SortFunc(list, func(a, b wire.Usage) int {
		return cmp.Or(cmp.Compare(b.Weight(), a.Weight()), cmp.Compare(a.ID, b.ID))
	})
	return list[:min(len(list), wire.MaxBusy)]
}

// take makes the next word to the master; nil: there is nothing to say. telling is held.
func (a *Activity) take(now time.Time) *wire.Activity {
	m := &wire.Activity{Nanos: uint64(now.Sub(a.at)), This: make([]uint64, wire.CallKinds)}
	var sum wire.Usage
	for i := range a.calls {
		m.This[i] = a.calls[i].Load()
		sum.Ops += m.This[i]
	}
	sum.Ops -= m.This[wire.CallTruncate] // see Also
	sum.Read, sum.Written = a.read.Load(), a.written.Load()
	if hour := now.Unix() / 3600; hour != a.hour {
		next := make([]uint64, wire.CallKinds)
		for i := range next {
			if hour == a.hour+1 {
				next[i] = m.This[i] - a.begun[i]
			}
			a.begun[i] = m.This[i]
		}
		if a.hour == 0 { // the mount has just begun
			a.begun = [wire.CallKinds]uint64{}
		}
		a.hour, a.last, a.quiet = hour, next, false
	}
	for i := range m.This {
		m.This[i] -= a.begun[i]
	}
	m.Last = a.last
	m.Did = wire.Usage{Ops: sum.Ops - a.told.Ops, Read: sum.Read - a.told.Read, Written: sum.Written - a.told.Written}
	a.at, a.told = now, sum
	m.Flushed = a.flushed.Swap(0)
	nothing := m.Did == wire.Usage{} && m.Flushed == 0
	if a.until.Load() != 0 {
		m.Watched, m.Users, m.Files = a.busy(now)
	} else if nothing && a.quiet {
		return nil
	}
	a.quiet = nothing
	return m
}

// tell tells the master on conn.
func (a *Activity) tell(conn *link.Conn) {
	now := time.Now()
	a.telling.Lock()
	defer a.telling.Unlock()
	if until := a.until.Load(); until != 0 && int64(now.Sub(a.start)) > until {
		a.until.Store(0)
		a.watch(now, false)
	}
	if a.deaf == conn {
		return
	}
	if a.to != conn { // another master may lead, which has heard nothing yet
		a.to, a.quiet = conn, false
	}
	m := a.take(now)
	if m == nil {
		return
	}
	conn.Start(m, nil, func(r *link.Reply) {
		var reply wire.ActivityReply
		err := r.Decode(&reply)
		r.Free()
		a.answered(conn, &reply, err)
	})
}

// answered learns whether somebody watches.
func (a *Activity) answered(conn *link.Conn, reply *wire.ActivityReply, err error) {
	a.telling.Lock()
	defer a.telling.Unlock()
	switch {
	case err != nil && conn.Err() == nil:
		a.deaf = conn
	case err == nil && reply.WatchMillis > 0:
		now := time.Now()
		a.watch(now, true)
		a.until.Store(int64(now.Sub(a.start) + time.Duration(reply.WatchMillis)*time.Millisecond))
	}
}
