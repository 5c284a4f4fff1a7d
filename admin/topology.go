package admin

import (
	"context"
	"errors"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// SetRack puts the host that args.Server names (see FindServers) into a rack, whatever its settings and the map say.
func (c *Client) SetRack(ctx context.Context, args wire.PlaceArgs) (reply *wire.PlaceReply, err error) {
	if args.Server, err = c.hostAt(ctx, args.Server); err != nil {
		return nil, err
	}
	return askTopology[wire.PlaceReply](ctx, c, wire.AskSetRack, args)
}

// SetLabels gives the chunkserver that args.Server names (see FindServers) labels in place of those of its settings.
func (c *Client) SetLabels(ctx context.Context, args wire.PlaceArgs) (reply *wire.PlaceReply, err error) {
	if args.Server, err = c.serverAt(ctx, args.Server); err != nil {
		return nil, err
	}
	return askTopology[wire.PlaceReply](ctx, c, wire.AskSetLabels, args)
}

// SetDiskLabels gives a disk labels in place of those of its settings. args.Disk names it as for ForgetDisk; where a
// new disk has the directory of one that is missing, the new one is meant.
func (c *Client) SetDiskLabels(ctx context.Context, args wire.PlaceArgs) (*wire.PlaceReply, error) {
	d, err := c.diskNamed(ctx, args.Disk, func(d Disk) bool { return !isAway(d) })
	if err != nil {
		return nil, err
	}
	args.Server, args.Disk = d.Server, d.ID
	return askTopology[wire.PlaceReply](ctx, c, wire.AskSetLabels, args)
}

// Topology returns the map from addresses to racks.
func (c *Client) Topology(ctx context.Context) (*wire.TopologyMap, error) {
	return askTopology[wire.TopologyMap](ctx, c, wire.AskTopology, struct{}{})
}

// LoadTopology replaces the map from addresses to racks by a text in the syntax of mfstopology.cfg.
func (c *Client) LoadTopology(ctx context.Context, text string) (*wire.PlaceReply, error) {
	return askTopology[wire.PlaceReply](ctx, c, wire.AskLoadTopology, wire.TopologyMap{Text: text})
}

// askTopology is ask, with the remedy for a master that does not know the question.
func askTopology[Answer, Args any](ctx context.Context, c *Client, what string, args Args) (*Answer, error) {
	answer, err := ask[Answer](ctx, c.put, what, args)
	if errors.Is(err, status.Unsupported) && !c.conn.Has(wire.Topology) {
		err = status.Errorf(status.Unsupported, "the master is of an earlier version, which has neither racks nor "+
			"labels by command; install this version on all masters first")
	}
	return answer, err
}
