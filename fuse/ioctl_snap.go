package fuse

import "github.com/varvefs/varve/wire"

// aboutSnaps passes on a question about the read-only snapshots of a directory.
func aboutSnaps[Args any, P interface {
	*Args
	Common() *wire.SnapArgs
}](q *toolQuestion) ([]byte, error) {
	args := P(new(Args))
	if err := q.read(args); err != nil {
		return nil, err
	}
	if q.What == wire.AskSnapList || q.What == wire.AskSnapSpace {
		q.inform()
	}
	*args.Common() = wire.SnapArgs{Ino: uint64(q.ino), User: q.asker()}
	return q.ask(args)
}
