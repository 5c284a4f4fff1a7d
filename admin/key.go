package admin

import (
	"context"

	"github.com/varvefs/varve/wire"
)

// Key says how far a change of the cluster key is, after it has taken the step that args name.
func (c *Client) Key(ctx context.Context, args wire.KeyArgs) (*wire.KeyStatus, error) {
	return ask[wire.KeyStatus](ctx, c.put, wire.AskKey, args)
}
