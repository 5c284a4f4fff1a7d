package mirror

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Dir is a directory of a cluster.
type Dir struct {
	Client *client.Client
	Ino    inode.Ino
}

var errOldMaster = status.Errorf(status.Unsupported, "the master is of a version without mirrors; upgrade it first")

// Ask puts a question about a directory to its master.
func Ask[Answer any](ctx context.Context, d Dir, what string, args interface{ Common() *wire.SnapArgs }) (*Answer, error) {
	args.Common().Ino = uint64(d.Ino)
	text, err := json.Marshal(args)
	if err == nil {
		text, err = d.Client.AskRequiring(ctx, wire.Mirrors, errOldMaster, d.Ino, what, text)
	}
	if err != nil {
		return nil, err
	}
	var answer Answer
	return &answer, json.Unmarshal(text, &answer)
}

// These bound a list: the master may be that of another site.
const maxSnapPages, maxSnapBytes = 2048, 16 << 10

// Snaps lists the snapshots that were taken of the directory, the oldest first.
func (d Dir) Snaps(ctx context.Context) (own []wire.SnapInfo, err error) {
	args := &wire.SnapListArgs{}
	for pages := 0; max(pages, len(own)) < maxSnapPages; pages++ {
		list, err := Ask[wire.SnapList](ctx, d, wire.AskSnapList, args)
		if err != nil {
			return nil, err
		}
		for _, s := range list.Snaps {
			if s.Of == "." && len(fmt.Sprint(s)) > maxSnapBytes {
				return nil, status.Errorf(status.BadMessage, "the master lists a snapshot with too long names")
			} else if s.Of == "." {
				own = append(own, s)
			}
		}
		if args.From = list.Next; list.Next == 0 {
			return own, nil
		}
	}
	return nil, status.Errorf(status.BadMessage, "the master lists more snapshots than a directory can have")
}

// CreateSnap takes a snapshot for a round of a mirror.
func (d Dir) CreateSnap(ctx context.Context, name string) (*wire.SnapInfo, error) {
	args := &wire.SnapCreateArgs{Name: name, Request: rand.Uint64(), Routine: true}
	return Ask[wire.SnapInfo](ctx, d, wire.AskSnapCreate, args)
}
