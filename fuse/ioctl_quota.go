package fuse

import "github.com/varvefs/varve/wire"

// quota answers questions about one quota.
func (q *toolQuestion) quota() ([]byte, error) {
	q.inform()
	var args wire.QuotaArgs
	if err := q.read(&args); err != nil {
		return nil, err
	}
	args.Ino, args.User = uint64(q.ino), q.asker()
	if err := q.checkQuota(&args); err != nil {
		return nil, err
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
		args.User, args.Groups = &q.who.Uid, groupsOf(q.ctx, &q.who)
	}
	args.Root = uint64(q.sees.root)
	return q.ask(args)
}

// usage lists what the owners have whom the user may see.
func (q *toolQuestion) usage() ([]byte, error) {
	q.inform()
	var args wire.UsageArgs
	if err := q.read(&args); err != nil {
		return nil, err
	}
	args.User = q.asker()
	return q.ask(args)
}
