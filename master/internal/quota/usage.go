package quota

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Usage answers wire.AskUsage, for the owners that Get would show to the caller.
func (m *Manager) Usage(who *access.Caller, args *wire.UsageArgs) (*wire.UsageList, error) {
	kind := quotaKinds[args.Of]
	if kind != state.UserQuota && kind != state.GroupQuota {
		return nil, status.Errorf(status.Invalid, "usage by %q: it can be by user or group", args.Of)
	}
	var ids []uint32
	for id := range state.Owners(m.st, kind) {
		if id >= args.From && seesOwner(who, kind, id) {
			ids = append(ids, id)
		}
	}
	reply := &wire.UsageList{Owners: []wire.OwnerUsage{}}
	if slices.Sort(ids); len(ids) > maxListed {
		ids, reply.Next = ids[:maxListed], ids[maxListed]
	}
	for _, id := range ids {
		owner := wire.OwnerUsage{Of: args.Of, ID: id, Used: map[string]uint64{}}
		for what, n := range m.orphans.used(state.QuotaOf{Kind: kind, ID: uint64(id)}) {
			owner.Used[inode.UsageNames[what]] = n
		}
		reply.Owners = append(reply.Owners, owner)
	}
	return reply, nil
}
