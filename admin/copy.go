package admin

import (
	"context"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// ticket fills in how a question names another target: by its number, or by the word of the mount on which both are.
func (t *Target) ticket(ctx context.Context, number, ticket *uint64) error {
	if t.ino != 0 {
		*number = uint64(t.ino)
		return nil
	}
	r, err := ask[wire.TicketReply](ctx, t.put, wire.AskReachable, nil)
	if err == nil {
		*ticket = r.Ticket
	}
	return err
}

// CopyTree copies source, with all that is below it, to args.Name in the target, which is a directory. The copy is of one moment and
// shares the chunks of the original.
func (t *Target) CopyTree(ctx context.Context, source *Target, args wire.CopyArgs) (*wire.CopyReply, error) {
	if t.readOnly {
		return nil, status.ReadOnly
	}
	if err := source.ticket(ctx, &args.Source, &args.Ticket); err != nil {
		return nil, err
	}
	args.Parent = uint64(t.ino)
	return ask[wire.CopyReply](ctx, t.put, wire.AskCopyTree, args)
}

// Compare describes names in the target, a directory, and in a directory of a snapshot unless that is nil.
func (t *Target) Compare(ctx context.Context, old *Target, names []string) (*wire.CompareReply, error) {
	args := wire.CompareArgs{Dir: uint64(t.ino), Names: names}
	if old != nil {
		if err := old.ticket(ctx, &args.Old, &args.Ticket); err != nil {
			return nil, err
		}
	}
	return ask[wire.CompareReply](ctx, t.put, wire.AskCompare, args)
}

// Share gives the target, a file, chunks of another one: both have them then.
func (t *Target) Share(ctx context.Context, from *Target, args wire.ShareArgs) (*wire.ShareReply, error) {
	if t.readOnly {
		return nil, status.ReadOnly
	}
	if err := from.ticket(ctx, &args.From, &args.Ticket); err != nil {
		return nil, err
	}
	args.To = uint64(t.ino)
	return ask[wire.ShareReply](ctx, t.put, wire.AskShare, args)
}

// DropCopy removes an entry of the target, a directory, that a snapshot has made, with all below it.
func (t *Target) DropCopy(ctx context.Context, args wire.DropArgs) (*wire.DropReply, error) {
	if t.readOnly {
		return nil, status.ReadOnly
	}
	args.Parent = uint64(t.ino)
	return ask[wire.DropReply](ctx, t.put, wire.AskDropCopy, args)
}
