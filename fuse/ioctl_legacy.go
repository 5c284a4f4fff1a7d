package fuse

import (
	"slices"
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A master without wire.BindRoots does not check for whom a tool asks. During a rolling upgrade the mount stands in.

// errUnconfinable refuses a question from a bind mount that such a master would answer for the whole mount.
var errUnconfinable = status.Errorf(status.Perm, "the master is of an earlier version, which cannot confine tools to a "+
	"bind mount: ask on the mount itself, or upgrade the masters")

// checkQuota keeps users from setting quotas and from seeing those of others. It does so whichever master leads now: a
// failover may take the question to an older one.
func (q *toolQuestion) checkQuota(args *wire.QuotaArgs) error {
	switch {
	case q.who.Uid == 0:
	case q.What == wire.AskSetQuota:
		return status.Errorf(status.Perm, "only root may set quotas")
	case args.Of == wire.QuotaOfUser && args.ID != q.who.Uid,
		args.Of == wire.QuotaOfGroup && !slices.Contains(groupsOf(q.ctx, &q.who), args.ID):
		return status.Errorf(status.Perm, "only root may see the quota of others")
	}
	return nil
}

// finds says whether the user can list the directory that has path, from dir on.
func (q *toolQuestion) finds(dir inode.Ino, path string) bool {
	for {
		a, err := q.f.client.GetAttr(q.ctx, dir)
		if err != nil || !q.may(&a.Attr, inode.MayExec) {
			return false
		}
		name, rest, more := strings.Cut(path, "/")
		if !more {
			return q.may(&a.Attr, inode.MayRead)
		}
		n, err := q.f.client.Lookup(q.ctx, dir, name)
		if err != nil {
			return false
		}
		dir, path = n.Attr.Ino, rest
	}
}
