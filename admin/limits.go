package admin

import (
	"context"

	"github.com/varvefs/varve/wire"
)

// Limits changes those limits of repair, moves and rebalancing that args names, and returns all of them.
func (c *Client) Limits(ctx context.Context, args wire.LimitsArgs) (*wire.Limits, error) {
	return ask[wire.Limits](ctx, c.put, wire.AskLimits, args)
}
