package admin

import (
	"context"
	"errors"
	"strings"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// History gives figures of the past: of the cluster (""), of a chunkserver (see FindServers), or of one of its disks
// (that, "/" and the path), over an hour, a day, a month or years.
func (c *Client) History(ctx context.Context, of, span string) (*wire.History, error) {
	server, disk, isDisk := strings.Cut(of, "/")
	if server != "" && server != "cluster" {
		switch found, err := c.findServers(ctx, strings.TrimSuffix(server, ":")); {
		case errors.Is(err, status.NotKnown): // the history may have one that was forgotten
		case err != nil:
			return nil, err
		case len(found) > 1:
			return nil, ambiguous(server, found)
		default:
			server = found[0].ID
		}
	}
	if isDisk {
		server += "/" + disk
	}
	return ask[wire.History](ctx, c.put, wire.AskHistory, wire.HistoryArgs{Of: server, Span: span})
}
