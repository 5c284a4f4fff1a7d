package session

import (
	"context"

	"github.com/varvefs/varve/client/internal/saved"
	"github.com/varvefs/varve/internal/lockset"
	"github.com/varvefs/varve/internal/mount/memtable"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// savedLocks is the copy of a lockBook for a successor. It is guarded by lockBook.mu.
type savedLocks struct {
	state *saved.State // nil: there is no copy
	keys  map[lockset.Lock]memtable.Key
}

// apply adds before it removes, so that a kill in between loses no lock.
func (s *savedLocks) apply(c lockset.Change) {
	if s.state == nil {
		return
	}
	old := make([]memtable.Key, 0, 4)
	for _, l := range c.Removed {
		old = append(old, s.keys[l])
		delete(s.keys, l)
	}
	for _, l := range c.Added {
		s.keys[l], _ = s.state.Locks.Add(l)
	}
	for _, key := range old {
		s.state.Locks.Remove(key)
	}
}

// ask notes a request before it is sent, if it is one that changes locks.
func (s *savedLocks) ask(k *Call) {
	if l, ok := k.Req.(*wire.Lock); ok && s.state != nil && !l.Test && l.Start <= l.End {
		k.saved, _ = s.state.Asked.Add(lockOf(l))
	}
}

// end undoes ask, when the answer is in the book.
func (s *savedLocks) end(k *Call) {
	if k.saved != 0 {
		s.state.Asked.Remove(k.saved)
	}
}

// load takes the locks that the owners surely have. Where a kill has left two for a byte, the shared one counts.
func (b *lockBook) load(state *saved.State) {
	if b.saved.state = state; state == nil {
		return
	}
	for _, kind := range []uint8{lockset.Write, lockset.Read} {
		for _, l := range state.Locks.All() {
			if l.Type == kind {
				b.locks.Put(*l)
			}
		}
	}
	for _, l := range state.Asked.All() {
		yield(&b.locks, *l)
	}
	b.saveAll()
}

// saveAll makes the copy anew.
func (b *lockBook) saveAll() {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := &b.saved
	if s.state == nil {
		return
	}
	s.keys = make(map[lockset.Lock]memtable.Key)
	for l := range b.locks.All {
		s.keys[l], _ = s.state.Locks.Add(l)
	}
	for key, l := range s.state.Locks.All() {
		if s.keys[*l] != key {
			s.state.Locks.Remove(key)
		}
	}
}

// surplus lists the requests after which the master has no more than the book on the bytes of asked.
func (b *lockBook) surplus(asked lockset.Lock) (list []*wire.Lock) {
	b.mu.Lock()
	defer b.mu.Unlock()
	add := func(kind uint8, start, end uint64) {
		list = append(list, &wire.Lock{
			Ino: asked.Ino, Owner: asked.Owner, Pid: asked.Pid, Flock: asked.Flock, Type: kind, Start: start, End: end,
		})
	}
	next := asked.Start
	for h := range b.locks.Overlapping(asked) {
		if h.Start > next {
			add(lockset.Free, next, h.Start-1)
		}
		if h.Type == lockset.Read {
			add(lockset.Read, max(h.Start, asked.Start), min(h.End, asked.End))
		}
		if next = h.End + 1; h.End >= asked.End {
			return list
		}
	}
	add(lockset.Free, next, asked.End)
	return list
}

// SettleLocks ends the requests to which the dead process had no answer: what they would gain is given back, and what
// they give up is freed. No other lock may be asked for before it returns.
func (s *Session) SettleLocks(ctx context.Context) error {
	table := s.cfg.State.Asked
	for key, asked := range table.All() {
		ctx := Fenced(ctx, s.within(s.ID()))
		for _, l := range s.locks.surplus(*asked) {
			switch err := s.Do(ctx, l, &wire.LockReply{}, nil); {
			case err == nil, status.CodeOf(err) == status.Stale:
			case ctx.Err() != nil || s.ctx.Err() != nil:
				return err
			default:
				s.log.Warn("a lock that was asked for before the crash may stay until its file is closed",
					"inode", uint64(l.Ino), "pid", l.Pid, "err", err)
			}
		}
		table.Remove(key)
	}
	return nil
}
