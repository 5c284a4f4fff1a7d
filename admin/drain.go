package admin

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// ServerToDrain returns the arguments of Drain for a chunkserver, by any name that ForgetServer takes.
func (c *Client) ServerToDrain(ctx context.Context, name string) (wire.DrainArgs, error) {
	server, err := c.serverAt(ctx, name)
	return wire.DrainArgs{Server: server}, err
}

// DiskToDrain returns the arguments of Drain for a disk, by any name that ForgetDisk takes. Where a disk has the
// directory of one that is missing, it is the one that is there.
func (c *Client) DiskToDrain(ctx context.Context, name string) (wire.DrainArgs, error) {
	d, err := c.diskNamed(ctx, name, func(d Disk) bool { return d.State != wire.DiskMissing })
	return wire.DrainArgs{Server: d.Server, Disk: d.ID}, err
}

// Drain begins to move all copies off a disk or a chunkserver, or cancels that. It returns when the changelog has the
// order; Drains shows how far it is.
func (c *Client) Drain(ctx context.Context, args wire.DrainArgs) (*wire.DrainStatus, error) {
	d, err := await[wire.DrainStatus](ctx, c.put, wire.AskDrain, args, reportPatience)
	return d, explainUnknown(err, wire.AskDrain)
}

// Drains lists the drains, also those that have ended.
func (c *Client) Drains(ctx context.Context) ([]wire.DrainStatus, error) {
	r, err := ask[wire.DrainsReply](ctx, c.put, wire.AskDrains, nil)
	if err != nil {
		return nil, explainUnknown(err, wire.AskDrains)
	}
	return r.Drains, nil
}

// DiskFiles lists the chunks that have a copy on a disk, with their files, in parts; with only, those that have no
// other valid copy. An error is the last thing that it yields.
func (c *Client) DiskFiles(ctx context.Context, name string, only bool) iter.Seq2[[]wire.DiskChunk, error] {
	return func(yield func([]wire.DiskChunk, error) bool) {
		d, err := c.DiskToDrain(ctx, name)
		for args := (wire.DiskFilesArgs{Server: d.Server, Disk: d.Disk, Only: only}); err == nil; {
			var r *wire.DiskFileList
			if r, err = await[wire.DiskFileList](ctx, c.put, wire.AskDiskFiles, args, reportPatience); err != nil {
				break
			}
			if args.From = r.Next; !yield(r.Chunks, nil) || r.Next == 0 {
				return
			}
		}
		yield(nil, explainUnknown(err, wire.AskDiskFiles))
	}
}

// explainUnknown adds the remedy to the answer of a master that does not know a question.
func explainUnknown(err error, question string) error {
	if errors.Is(err, status.Unsupported) && strings.Contains(err.Error(), fmt.Sprintf("question %q", question)) {
		return fmt.Errorf("%w; the leading master is of an earlier version: upgrade all masters first", err)
	}
	return err
}
