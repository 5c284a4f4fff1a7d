package data

import (
	"slices"

	"github.com/varvefs/varve/internal/mount/reconnect"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// locker is the one program of a mount with a credential that takes advisory locks: one at a time, by flock(2).
type locker struct {
	held *heldLock // as the program believes; nil: none, or it is being freed
}

type heldLock struct {
	wire.HeldLock
	overtaken seed.Nanos // when another mount got a lock that conflicts with it; 0: none has
}

func (m *mount) locker() {
	w, l := m.w, &m.guest.locks
	for m.busy++; !w.Calm; {
		w.Sleep(w.Between(0, 50*seed.Ms))
		if len(w.files) == 0 {
			continue
		}
		req := &wire.Lock{
			Ino: pick(w, w.files), Owner: 1, Flock: true, Type: pick(w, []uint8{wire.LockRead, wire.LockWrite}),
			Wait: w.One(2), Token: m.ses.Mark(),
		}
		rivals := w.locksAgainst(req)
		err := m.do(req, &wire.LockReply{}, func(_ *request, err error) {
			if err != nil {
				return
			}
			l.held = &heldLock{HeldLock: wire.HeldLock{Ino: req.Ino, Owner: 1, Flock: true, Type: req.Type}}
			for _, k := range rivals {
				k.overtaken = w.Now
			}
		})
		if err == nil {
			w.Notef("%s: has locked file %d, type %d", m.host, req.Ino, req.Type)
			w.Sleep(w.Between(0, 1000*seed.Ms))
		}
		l.held = nil
		free := &wire.Lock{Ino: req.Ino, Owner: 1, Flock: true, Type: wire.LockFree}
		_ = m.do(free, &wire.LockReply{}, nil) // as close(2)
	}
	m.busy--
}

// locksAgainst lists the locks that programs believe to have, and that conflict with a request.
func (w *world) locksAgainst(req *wire.Lock) (list []*heldLock) {
	for _, m := range w.mounts[1:] {
		k := m.guest.locks.held
		if k != nil && k.Ino == req.Ino && (k.Type == wire.LockWrite || req.Type == wire.LockWrite) {
			list = append(list, k)
		}
	}
	return list
}

func (l *locker) claims() []wire.HeldLock {
	if l.held == nil {
		return nil
	}
	return []wire.HeldLock{l.held.HeldLock}
}

// confirm takes over what a SessionReply says of the lock.
func (l *locker) confirm(m *mount, o reconnect.Outcome) {
	if l.held != nil && (o.Reopen || slices.Contains(o.LostLocks, l.held.HeldLock)) {
		m.w.Notef("%s: has lost its lock on file %d", m.host, l.held.Ino)
		m.w.stats.Unlocked++
		l.held = nil
	}
}

// check is called with the answer to a ping: by then the mount knows of all that it had lost when it sent that.
func (l *locker) check(m *mount, sent seed.Nanos) {
	if k := l.held; k != nil && k.overtaken != 0 && k.overtaken < sent {
		m.w.Failf("%s believes in its lock on file %d, which another mount has got at %v", m.host, k.Ino, k.overtaken)
	}
}
