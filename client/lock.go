package client

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Lock is Client.Lock for a lock that protects what is done through f; l.Ino is filled in here. When the lock is lost,
// f fails with ErrLockLost until it is closed. Locks can still be freed through it.
func (f *File) Lock(ctx context.Context, l wire.Lock) (wire.LockReply, error) {
	l.Ino = f.n.ino
	o, takes := lockOwner{l.Owner, l.Flock}, !l.Test && l.Type != wire.LockFree
	if takes {
		f.n.mu.Lock()
		f.fence.add(o)
		f.save()
		f.n.mu.Unlock()
		return f.c.lock(ctx, l, f.fence.err)
	}
	reply, err := f.c.Lock(ctx, l)
	if err == nil && !l.Test && (l.Flock || l.Start == 0 && l.End >= math.MaxInt64) {
		f.n.mu.Lock()
		f.fence.remove(o)
		f.save()
		f.n.mu.Unlock()
	}
	return reply, err
}

// Lock sets, frees or tests an advisory lock. When ctx is over while it waits,
// the request is withdrawn and the error is status.Interrupted, unless the
// lock was had just then.
//
// A lock is lost when the master ends the session, or when the client misses the grace period of a new master and
// another client locks the file. Then all Files of that inode that are open fail with ErrLockLost until they are closed.
func (c *Client) Lock(ctx context.Context, l wire.Lock) (wire.LockReply, error) {
	return c.lock(ctx, l, nil)
}

// neverLocked reports whether nobody can have locked the file, as its creation is still on its way to the master.
func (n *node) neverLocked() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.proto.Async.Making && n.can(inode.W)
}

// lock is Lock with the fence of a File, or nil.
func (c *Client) lock(ctx context.Context, l wire.Lock, lost func() error) (wire.LockReply, error) {
	if n := c.table.find(l.Ino); n != nil {
		if l.Test && n.neverLocked() {
			n.unpin()
			return wire.LockReply{Type: wire.LockFree}, nil
		}
		if l.Type == wire.LockFree {
			n.endHold() // the next holder of the lock will want the file
		}
		err := c.settle(ctx, n)
		n.unpin()
		if err != nil {
			return wire.LockReply{}, err
		}
	}
	var reply wire.LockReply
	if !l.Wait {
		if err := c.ses.Do(session.Fenced(ctx, lost), &l, &reply, nil); err != nil {
			return wire.LockReply{}, err
		}
		return reply, nil
	}
	l.Token = c.locks.Add(1)
	done := make(chan error, 1)
	if !c.spawn(func() { done <- c.ses.Do(session.Fenced(c.ctx, lost), &l, &reply, nil) }) {
		return reply, caller.Ended(c.ctx)
	}
	Waits(ctx)
	select {
	case err := <-done:
		return reply, err
	case <-ctx.Done():
	}
	for wait := time.Millisecond; ; wait = min(2*wait, backoffMax) { // a withdrawal may overtake its request
		if err := c.ses.Do(c.ctx, &wire.LockCancel{Token: l.Token}, nil, nil); err != nil && !errors.Is(err, status.NotFound) {
			c.warnOf(err, "withdraw a waiting lock", slog.Uint64("inode", uint64(l.Ino)))
		}
		select {
		case err := <-done:
			return reply, err
		case <-time.After(wait):
		}
	}
}
