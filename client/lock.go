package client

import (
	"context"
	"errors"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Lock sets, frees or tests an advisory lock. When ctx is over while it waits,
// the request is withdrawn and the error is status.Interrupted, unless the
// lock was had just then.
func (c *Client) Lock(ctx context.Context, l wire.Lock) (wire.LockReply, error) {
	if n := c.table.find(l.Ino); n != nil {
		err := c.settle(ctx, n)
		n.unpin()
		if err != nil {
			return wire.LockReply{}, err
		}
	}
	var reply wire.LockReply
	if !l.Wait {
		if err := c.ses.Do(ctx, &l, &reply, nil); err != nil {
			return wire.LockReply{}, err
		}
		return reply, nil
	}
	l.Token = c.locks.Add(1)
	done := make(chan error, 1)
	if !c.spawn(func() { done <- c.ses.Do(c.ctx, &l, &reply, nil) }) {
		return reply, caller.Closed()
	}
	Waits(ctx)
	select {
	case err := <-done:
		return reply, err
	case <-ctx.Done():
	}
	if err := c.ses.Do(c.ctx, &wire.LockCancel{Token: l.Token}, nil, nil); err != nil && !errors.Is(err, status.NotFound) {
		c.log.Warn("withdraw a waiting lock", "inode", uint64(l.Ino), "err", err)
	}
	err := <-done
	return reply, err
}
