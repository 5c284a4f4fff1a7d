package client

import (
	"context"
	"time"

	"github.com/varvefs/varve/internal/net/routes"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// routesEvery is the time between two rounds of routes.Table.Run. Many clients never reach the primary addresses.
const routesEvery = 30 * time.Second

func (c *Client) newRoutes() *routes.Table {
	return routes.New(routes.Config{
		Ask: func(ctx context.Context, req, reply wire.Message) error {
			if !c.ses.Features().Has(wire.Release6) {
				return status.Unsupported
			}
			return c.ses.Try(ctx, req, reply)
		},
		Link: func() link.Config { return ChunkserverLink(c) },
		Leave: func(conn *link.Conn) {
			// Writes may still be on their way. After a timeout their writer has the version raised, which keeps them out.
			conn.Abort(status.Errorf(status.Timeout, "the chunkserver is reached at its primary address again"))
		},
	})
}
