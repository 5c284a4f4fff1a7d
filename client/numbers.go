package client

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Inode numbers are asked for in lots, the next one when half of the last is left. A mount that uses them up
// quickly gets larger ones, so that they last until a busy master has answered.
const (
	lotLeast = 1 << 10
	lotMost  = 1 << 13
	lotLasts = 1e9 // ns
)

// numbers are the inode numbers that the master has reserved for this session. They are guarded by early.mu.
type numbers struct {
	left   []inode.Ino
	lot    int   // so many were asked for last; after the answer, so many came: fewer if the masters lack memory
	asked  int64 // monotonic: when
	asking bool  // a Reserve is in work
}

// nextLot says how many to ask for.
func (v *numbers) nextLot(now int64) int {
	if v.lot == 0 || now-v.asked > lotLasts {
		v.lot = lotLeast
	} else {
		v.lot = min(2*v.lot, lotMost)
	}
	v.asked = now
	return v.lot
}

// number takes an inode number for a new inode.
func (e *asyncOps) number() (inode.Ino, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	v := &e.numbers
	if len(v.left) <= v.lot/2 {
		e.askNumbers()
	}
	if len(v.left) == 0 {
		return 0, false
	}
	ino := v.left[0]
	v.left = v.left[1:]
	return ino, true
}

// askNumbers has the next lot asked for, unless that is under way. mu is held.
func (e *asyncOps) askNumbers() {
	if v := &e.numbers; !v.asking {
		lot := v.nextLot(e.c.now())
		v.asking = e.c.spawn(func() { e.reserve(lot) })
	}
}

// reserve asks the master for inode numbers.
func (e *asyncOps) reserve(count int) {
	session := e.c.ses.ID()
	var reply wire.ReserveReply
	err := e.c.ses.Do(e.c.ctx, &wire.Reserve{Count: uint32(count)}, &reply, nil)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.numbers.asking = false
	if err != nil {
		e.c.warnOf(err, "no inode numbers were reserved")
		return
	}
	if e.c.ses.ID() != session {
		return
	}
	e.numbers.left, e.numbers.lot = append(e.numbers.left, reply.Inos...), len(reply.Inos)
}

// disown forgets the numbers: the master may not know them as this session's. It
// does not when a backup took the place of its directory.
func (e *asyncOps) disown() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.numbers.left = nil
}
