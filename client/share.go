package client

import (
	"cmp"
	"context"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	shareLeast = 1 << 20     // bytes below which a copy is made sooner than chunks are shared
	shareAgain = time.Minute // when to ask again a cluster that cannot share chunks
)

// shareRange has the master give one file chunks of another one, and returns how many bytes the file has got so: whole chunks,
// and the end of the source if it becomes the end of the file. 0: they have to be copied.
func (c *Client) shareRange(ctx context.Context, in *File, offIn int64, out *File, offOut int64, size int64) int64 {
	if offIn%chunk.Size != 0 || offOut%chunk.Size != 0 || size < shareLeast || c.now() < c.shareNot.Load() {
		return 0
	}
	from, err := c.GetAttr(ctx, in.n.ino)
	if err != nil {
		return 0
	}
	to, err := c.GetAttr(ctx, out.n.ino)
	if err != nil {
		return 0
	}
	size = min(size, int64(from.Attr.Size)-offIn)
	if offIn+size < int64(from.Attr.Size) || offOut+size < int64(to.Attr.Size) {
		size -= size % chunk.Size
	}
	if size < shareLeast {
		return 0
	}
	at, end := offOut/chunk.Size, (offIn+size+chunk.Size-1)/chunk.Size
	var user wire.Asker // root: the open files show the caller's rights
	if _, mapped := c.Rule().Map(0, 0); mapped {
		user = wire.Asker{Uid: to.Attr.Uid, Gid: to.Attr.Gid, Groups: []uint32{from.Attr.Gid}}
	}
	args, err := json.Marshal(wire.ShareArgs{
		Asker: user, From: uint64(in.n.ino), To: uint64(out.n.ino), First: offIn / chunk.Size, End: &end, At: &at,
		Bytes: uint64(size), // the source may be resized before the master acts
	})
	if err != nil {
		panic("BUG: " + err.Error())
	}
	ctx = session.Fenced(ctx, func() error { return cmp.Or(in.fence.err(), out.fence.err()) })
	if _, err = c.AskRequiring(ctx, wire.Release6, status.Unsupported, out.n.ino, wire.AskShare, args); err != nil {
		if status.CodeOf(err) == status.Unsupported {
			c.shareNot.Store(c.now() + int64(shareAgain))
		}
		return 0
	}
	return size
}
