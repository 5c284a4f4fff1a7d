package master

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/confine"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// quotaHost is the loop as a quota.Host.
type quotaHost struct{ host }

func (h quotaHost) Writable() []inode.Ino {
	var list []inode.Ino
	for _, s := range h.l.ordered {
		list = slices.AppendSeq(list, h.l.caps.Written(s.id))
	}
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
	if q.s.fenced() {
		// A file with several names may count in a quota that the mount could not name.
		at, err := l.quota.Grant(q.s.id, &wire.Borrow{Look: true, Ino: m.Ino})
		if err == nil && at.Dir != 0 && !q.s.access().MayBorrow(at.Dir) {
			m.Ino, m.End = q.s.rule().Root, 0
		}
	}
	reply, err := l.quota.Grant(q.s.id, m)
	l.respond(q, reply, err)
}

// heldToQuotas reports whether the hard stop of quotas applies to a session. It does not while the mount answers a
// revocation: what it writes out may have been accepted before it came under a quota.
func (s *session) heldToQuotas(l *loop) bool {
	return s.confined() && l.st.HasQuotas() && !l.caps.RevokingAny(s.id)
}

// askGetQuota answers wire.AskGetQuota.
func (l *loop) askGetQuota(q *request, args wire.QuotaArgs) (*wire.QuotaInfo, error) {
	return l.quota.Get(l.caller(q, args.User), &args)
}

// askSetQuota answers wire.AskSetQuota.
func (l *loop) askSetQuota(q *request, args *wire.QuotaArgs) {
	l.quota.Set(l.caller(q, args.User), q.by(), args, answerer[wire.QuotaInfo](l, q))
}

// askListQuotas answers wire.AskListQuotas.
func (l *loop) askListQuotas(q *request, args wire.QuotaListArgs) (*wire.QuotaList, error) {
	who := l.caller(q, &wire.Asker{Root: args.Root})
	if q.s.confined() {
		if user := q.s.access().Asker(confine.AskerOf(args.User, args.Groups)); user.Uid != 0 {
			args.User, args.Groups = &user.Uid, append([]uint32{user.Gid}, user.Groups...)
		}
	}
	return l.quota.List(who, &args), nil
}

// askUsage answers wire.AskUsage.
func (l *loop) askUsage(q *request, args wire.UsageArgs) (*wire.UsageList, error) {
	return l.quota.Usage(l.caller(q, args.User), &args)
}
