package client

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

const (
	numbersMost = 1024 // inode numbers asked for at a time
	numbersLow  = 256  // below this more are asked for
)

// number takes an inode number for a new inode.
func (e *early) number() (inode.Ino, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.numbers) < numbersLow && !e.asking {
		e.asking = e.c.spawn(e.reserve)
	}
	if len(e.numbers) == 0 {
		return 0, false
	}
	ino := e.numbers[0]
	e.numbers = e.numbers[1:]
	return ino, true
}

// reserve asks the master for inode numbers.
func (e *early) reserve() {
	session := e.c.ses.ID()
	var reply wire.ReserveReply
	err := e.c.ses.Do(e.c.ctx, &wire.Reserve{Count: numbersMost}, &reply, nil)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.asking = false
	if err != nil {
		e.c.log.Warn("no inode numbers were reserved", "err", err)
		return
	}
	if e.c.ses.ID() != session {
		return
	}
	e.numbers = append(e.numbers, reply.Inos...)
}

// disown forgets the numbers: the master may not know them as this session's. It
// does not when a backup took the place of its directory.
func (e *early) disown() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.numbers = nil
}
