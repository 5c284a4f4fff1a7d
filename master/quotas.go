package master

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// quotaHost is the loop as a quota.Host.
type quotaHost struct{ host }

func (h quotaHost) Writable() []inode.Ino {
	list := h.l.caps.With(inode.W)
	slices.Sort(list)
	return slices.Compact(list)
}

func (h quotaHost) MountRoots() (roots []inode.Ino) {
	for _, s := range h.l.sortedSessions() {
		roots = append(roots, s.root)
	}
	return roots
}

func (h quotaHost) OwnerName(of state.QuotaOf) string { return h.l.cfg.ownerName(of.Kind, of.ID) }

// ownerName is the name of a user or a group; "": it is not known, or the number is a directory's.
func (c *Config) ownerName(kind state.QuotaKind, id uint64) string {
	switch {
	case kind == state.UserQuota && c.UserName != nil:
		return c.UserName(uint32(id))
	case kind == state.GroupQuota && c.GroupName != nil:
		return c.GroupName(uint32(id))
	}
	return ""
}

// featuresOf returns the features of a session's mount; s may be nil.
func featuresOf(s *session) wire.Features {
	if s == nil {
		return 0
	}
	return s.peer.Features()
}

// borrow answers wire.Borrow.
func (l *loop) borrow(q *request, m *wire.Borrow) {
	reply, err := l.quota.Grant(q.s.id, m)
	l.respond(q, reply, err)
}

// statDir answers wire.StatDir.
func (l *loop) statDir(q *request, m *wire.StatDir) {
	l.reply(q, l.quota.StatDir(m.Ino, spaceUnder(l, m.Ino)))
}

// askGetQuota answers wire.AskGetQuota.
func (l *loop) askGetQuota(q *request, args wire.QuotaArgs) (*wire.QuotaInfo, error) {
	return l.quota.Get(l.caller(q, args.User), &args)
}

// askSetQuota answers wire.AskSetQuota.
func (l *loop) askSetQuota(q *request, args *wire.QuotaArgs) {
	l.quota.Set(l.caller(q, args.User), args, answerer[wire.QuotaInfo](l, q))
}

// askListQuotas answers wire.AskListQuotas.
func (l *loop) askListQuotas(q *request, args wire.QuotaListArgs) (*wire.QuotaList, error) {
	return l.quota.List(l.caller(q, &wire.Asker{Root: args.Root}), &args), nil
}
