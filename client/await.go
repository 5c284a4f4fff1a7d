package client

import (
	"context"
	"time"

	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// tellPatience is how long a question waits for changes of this mount that a leader has, and does not answer.
const tellPatience = 2 * time.Second

// tellAsync waits until the master knows the changes that were made early until now. It gives up on those that stay
// open for tellPatience with a leader at work: they may wait for a mount that waits for the caller. A failover does not
// count, for a question that went to the next leader together with the changes could overtake them.
func (c *Client) tellAsync(ctx context.Context) error {
	pending := c.async.sofar(c.async.queue.Pending)
	for patience, served := tellPatience/10, uint64(0); ; patience = tellPatience {
		if open, err := c.async.await(ctx, patience, pending); err != nil || !open {
			return err
		}
		// Unlike a ping, this waits for a new leader's grace period, as changes do. Yes or no does not matter.
		var opens uint64
		err := c.ses.Do(ctx, &wire.HasRoom{}, nil, func(*session.Call, error) { opens = c.ses.Opens() })
		if code := status.CodeOf(err); code != status.OK && code != status.NoSpace && code != status.Unsupported {
			return err
		}
		if opens == served {
			return nil
		}
		served = opens
	}
}

// awaitRemovals is tellAsync for a look into the trash, which never gives up on removals.
func (c *Client) awaitRemovals(ctx context.Context) error {
	bounded := ctx
	if t := c.cfg.Timeout; t > 0 {
		var stop context.CancelFunc
		bounded, stop = context.WithTimeout(ctx, t)
		defer stop()
	}
	if _, err := c.async.await(bounded, 0, c.async.sofar(c.async.queue.Discarding)); err != nil {
		return err
	}
	return c.tellAsync(ctx)
}
