package fuse

import (
	"slices"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// quota answers questions about one quota. Everybody may see that of a directory which he can open, and his own; only the superuser sets them.
func (q *toolQuestion) quota() ([]byte, error) {
	q.inform()
	var args wire.QuotaArgs
	if err := q.read(&args); err != nil {
		return nil, err
	}
	args.Ino, args.User = uint64(q.ino), q.asker()
	switch {
	case q.who.Uid == 0:
	case q.What == wire.AskSetQuota:
		return nil, status.Errorf(status.Perm, "only root may set quotas")
	case args.Of == wire.QuotaOfUser && args.ID != q.who.Uid, args.Of == wire.QuotaOfGroup && !slices.Contains(groupsOf(&q.who), args.ID):
		return nil, status.Errorf(status.Perm, "only root may see the quota of others")
	}
	return q.ask(args)
}

// quotas lists those that the user may see.
func (q *toolQuestion) quotas() ([]byte, error) {
	var args wire.QuotaListArgs
	if err := q.read(&args); err != nil {
		return nil, err
	}
	if args.User, args.Groups = nil, nil; q.who.Uid != 0 {
		args.User, args.Groups = &q.who.Uid, groupsOf(&q.who)
	}
	args.Root = uint64(q.sees.root)
	return q.ask(args)
}
