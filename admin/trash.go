package admin

import (
	"context"
	"math/rand/v2"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// TrashList gives a part of what was removed below a directory; see wire.TrashListArgs for how to go on.
func (t *Target) TrashList(ctx context.Context, args wire.TrashListArgs) (*wire.TrashListReply, error) {
	args.Ino = uint64(t.ino)
	return ask[wire.TrashListReply](ctx, t.put, wire.AskTrashList, args)
}

// TrashRestore brings back what was removed below a directory. each (may be nil) is told now and then what
// was done since it was told last. When ctx ends, the rest stays in the trash.
func (t *Target) TrashRestore(ctx context.Context, args wire.TrashWorkArgs, each func(*wire.TrashWorkReply)) error {
	if args.Only != nil {
		return t.trashWork(ctx, wire.AskTrashRestoreSome, args, each)
	}
	return t.trashWork(ctx, wire.AskTrashRestore, args, each)
}

// TrashPurge gives up what was removed below a directory, as TrashRestore brings it back.
func (t *Target) TrashPurge(ctx context.Context, args wire.TrashWorkArgs, each func(*wire.TrashWorkReply)) error {
	if args.Only != nil {
		return t.trashWork(ctx, wire.AskTrashPurgeSome, args, each)
	}
	return t.trashWork(ctx, wire.AskTrashPurge, args, each)
}

func (t *Target) trashWork(ctx context.Context, what string, args wire.TrashWorkArgs, each func(*wire.TrashWorkReply)) error {
	if t.readOnly {
		return status.ReadOnly
	}
	args.Ino, args.Call = uint64(t.ino), rand.Uint64()
	for {
		r, err := ask[wire.TrashWorkReply](ctx, t.put, what, args)
		if err != nil {
			return err
		}
		if each != nil {
			each(r)
		}
		if !r.More {
			return nil
		}
		args.Continues = r.Paused
		paths := min(r.Done, len(args.Paths))
		args.Paths, args.Inos = args.Paths[paths:], args.Inos[min(r.Done-paths, len(args.Inos)):]
	}
}
