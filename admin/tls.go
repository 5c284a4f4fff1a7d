package admin

import (
	"context"

	"github.com/varvefs/varve/wire"
)

// TLS ends or allows the handshake without TLS, if args says so, and returns what is not encrypted.
func (c *Client) TLS(ctx context.Context, args wire.TLSArgs) (*wire.TLSStatus, error) {
	return ask[wire.TLSStatus](ctx, c.put, wire.AskTLS, args)
}
