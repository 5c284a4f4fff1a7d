package admin

import (
	"context"

	"github.com/varvefs/varve/wire"
)

// Missing lists all chunks that nobody can read, with the files that they are part of.
func (c *Client) Missing(ctx context.Context) (all []wire.MissingChunk, err error) {
	return allParts(func(from uint64) ([]wire.MissingChunk, uint64, error) {
		r, err := ask[wire.MissingList](ctx, c.put, wire.AskMissing, wire.PartArgs{From: from})
		if err != nil {
			return nil, 0, err
		}
		return r.Chunks, r.Next, nil
	})
}

// LostChunks lists the chunks that cannot be read in a directory, and in some of its snapshots.
func (c *Client) LostChunks(ctx context.Context, args wire.LostChunksArgs) ([]wire.LostChunk, error) {
	return lostChunks(ctx, c.put, args)
}

func lostChunks(ctx context.Context, put put, args wire.LostChunksArgs) ([]wire.LostChunk, error) {
	return allParts(func(from uint64) ([]wire.LostChunk, uint64, error) {
		args.From = from
		r, err := ask[wire.LostChunks](ctx, put, wire.AskLostChunks, args)
		if err != nil {
			return nil, 0, explainUnknown(err, wire.AskLostChunks)
		}
		return r.Chunks, r.Next, nil
	})
}

// HealChunk gives such a chunk its bytes back, in all files and snapshots that have it.
func (c *Client) HealChunk(ctx context.Context, args wire.HealChunkArgs) error {
	_, err := ask[wire.Empty](ctx, c.put, wire.AskHealChunk, args)
	return explainUnknown(err, wire.AskHealChunk)
}

// OpenFiles lists the files that a mount has open, by its session, or those of all mounts ("").
func (c *Client) OpenFiles(ctx context.Context, session string) ([]wire.OpenFile, error) {
	return allParts(func(from uint64) ([]wire.OpenFile, uint64, error) {
		r, err := ask[wire.OpenFileList](ctx, c.put, wire.AskOpenFiles, wire.OpenFilesArgs{Session: session, From: from})
		if err != nil {
			return nil, 0, err
		}
		return r.Files, r.Next, nil
	})
}

// Locks lists the advisory locks that are held or waited for.
func (c *Client) Locks(ctx context.Context) ([]wire.LockInfo, error) {
	return allParts(func(from uint64) ([]wire.LockInfo, uint64, error) {
		r, err := ask[wire.LockList](ctx, c.put, wire.AskLocks, wire.PartArgs{From: from})
		if err != nil {
			return nil, 0, err
		}
		return r.Locks, r.Next, nil
	})
}

// allParts puts the parts of a list together.
func allParts[T any](part func(from uint64) ([]T, uint64, error)) (all []T, err error) {
	for from := uint64(0); ; {
		var list []T
		if list, from, err = part(from); err != nil {
			return all, err
		}
		if all = append(all, list...); from == 0 {
			return all, nil
		}
	}
}

// Top tells who uses the cluster right now. Mounts tell of users and files only while somebody asks: Seconds is 0 until they have.
func (c *Client) Top(ctx context.Context) (*wire.Top, error) {
	return ask[wire.Top](ctx, c.put, wire.AskTop, nil)
}

// Operations counts what programs called on each mount, in this hour and the last one.
func (c *Client) Operations(ctx context.Context) (*wire.OperationList, error) {
	return ask[wire.OperationList](ctx, c.put, wire.AskOperations, nil)
}

// Unknown counts the chunks that no file has since a recovery, or has them deleted.
func (c *Client) Unknown(ctx context.Context, args wire.UnknownArgs) (*wire.UnknownReply, error) {
	return await[wire.UnknownReply](ctx, c.put, wire.AskUnknown, args, reportPatience)
}
