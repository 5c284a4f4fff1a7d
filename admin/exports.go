package admin

import (
	"context"

	"github.com/varvefs/varve/wire"
)

// Exports lists the lines under which mounts without a key come in.
func (c *Client) Exports(ctx context.Context) (*wire.ExportList, error) {
	return ask[wire.ExportList](ctx, c.put, wire.AskExports, nil)
}

// LoadExports replaces the exports, also for the mounts that are there.
func (c *Client) LoadExports(ctx context.Context, args wire.LoadExportsArgs) (*wire.LoadExportsReply, error) {
	return ask[wire.LoadExportsReply](ctx, c.put, wire.AskLoadExports, args)
}

// CheckExports says under which line a mount would come in, and why.
func (c *Client) CheckExports(ctx context.Context, args wire.CheckExportsArgs) (*wire.ExportChoice, error) {
	return ask[wire.ExportChoice](ctx, c.put, wire.AskCheckExports, args)
}
