package session

import (
	"context"

	"github.com/varvefs/varve/wire"
)

type fenceKey struct{}

// Fenced returns a context for calls that rely on an advisory lock. From the moment when lost returns an error, none
// of them is sent, or sent again on a new connection: they fail with that error. lost must take no lock.
func Fenced(ctx context.Context, lost func() error) context.Context {
	return context.WithValue(ctx, fenceKey{}, lost)
}

// Requiring returns a context for calls that only a master with some features may get. They fail with refusal when
// another one leads, also after a failover. A fence that ctx has holds as well.
func (s *Session) Requiring(ctx context.Context, needs wire.Features, refusal error) context.Context {
	outer := fenceOf(ctx)
	return Fenced(ctx, func() error {
		switch {
		case !s.Features().Has(needs):
			return refusal
		case outer != nil:
			return outer()
		}
		return nil
	})
}

func fenceOf(ctx context.Context) func() error {
	lost, _ := ctx.Value(fenceKey{}).(func() error)
	return lost
}

// fenced is why a call must not be sent, or nil.
func (k *Call) fenced() error {
	if k.fence == nil {
		return nil
	}
	return k.fence()
}

// reportLostLocks hands the locks that were lost to the Owner, and fails the calls that relied on them. It runs while
// there is no connection for calls.
func (s *Session) reportLostLocks() {
	lost := s.locks.takeLost()
	if len(lost) == 0 {
		return
	}
	s.log.Error("advisory locks are lost: their programs get I/O errors until they open the files again",
		"locks", len(lost), "inode", uint64(lost[0].Ino), "pid", lost[0].Pid)
	if s.cfg.LocksLost != nil {
		s.cfg.LocksLost(lost)
	}
	s.locks.saveAll() // not before their Files are fenced
	s.failFenced()
}

// failFenced fails the calls that must not be sent any more. It runs while there is no connection for calls.
func (s *Session) failFenced() {
	var failed []*Call
	s.mu.Lock()
	for _, entry := range s.core.Pending() {
		if k := entry.Owner; k.fenced() != nil {
			s.takeOut(k)
			failed = append(failed, k)
		}
	}
	s.mu.Unlock()
	for _, k := range failed {
		k.install(k.fenced())
		k.end(k.fenced())
	}
}
