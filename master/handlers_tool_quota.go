package master

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/rights"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

var quotaKinds = map[string]state.QuotaKind{
	wire.QuotaOfDir: state.DirQuota, wire.QuotaOfUser: state.UserQuota, wire.QuotaOfGroup: state.GroupQuota,
}

// quotaOf finds what a question is about.
func (l *loop) quotaOf(args *wire.QuotaArgs) (state.QuotaOf, error) {
	of := state.QuotaOf{Kind: quotaKinds[args.Of], ID: uint64(args.ID)}
	if of.Kind == 0 {
		return of, status.Errorf(status.Invalid, "quota of %q: it can be of a dir, user or group", args.Of)
	}
	if of.Kind != state.DirQuota {
		return of, nil
	}
	of.ID = args.Ino
	a, ok := l.st.Attr(inode.Ino(args.Ino))
	switch {
	case !ok:
		return of, status.Errorf(status.NotFound, "inode %d", args.Ino)
	case a.Kind != inode.Dir:
		return of, status.Errorf(status.NotDir, "a quota is set for a directory")
	}
	return of, nil
}

// askGetQuota tells the limits and the use, also where nothing is limited.
func (l *loop) askGetQuota(q *request, args wire.QuotaArgs) (*wire.QuotaInfo, error) {
	of, err := l.quotaOf(&args)
	switch who := l.caller(q, args.User); {
	case err != nil:
	case of.Kind == state.DirQuota:
		err = mayInspect(who, inode.Ino(of.ID))
	case who.Uid == 0, of.Kind == state.UserQuota && args.ID == who.Uid, of.Kind == state.GroupQuota && who.In(args.ID):
	default:
		err = status.Errorf(status.Perm, "only root may see the quota of others")
	}
	if err != nil {
		return nil, err
	}
	quota, _ := l.st.Quota(of)
	return l.quotaInfo(&quota), nil
}

// quotaInfo describes a quota.
func (l *loop) quotaInfo(quota *state.Quota) *wire.QuotaInfo {
	info := &wire.QuotaInfo{
		ID: quota.Of.ID, Grace: quota.Grace, Used: map[string]uint64{}, Soft: map[string]uint64{}, Hard: map[string]uint64{}, Passed: map[string]int64{},
	}
	for name, kind := range quotaKinds {
		if kind == quota.Of.Kind {
			info.Of = name
		}
	}
	if quota.Of.Kind == state.DirQuota {
		info.Path = l.st.PathOf(inode.Ino(quota.Of.ID))
	}
	info.Name = l.cfg.ownerName(quota.Of.Kind, quota.Of.ID)
	used := l.unnamed.used(quota.Of)
	for what, name := range inode.UsageNames {
		info.Used[name] = used[what]
		if quota.Limits&state.SoftLimit(what) != 0 {
			info.Soft[name] = quota.Soft[what]
		}
		if quota.Limits&state.HardLimit(what) != 0 {
			info.Hard[name] = quota.Hard[what]
		}
		if since := quota.Passed[what]; since != 0 {
			info.Passed[name] = since
		}
	}
	return info
}

// askSetQuota changes limits. Mounts that count in a quota which is new learn of it before the answer.
func (l *loop) askSetQuota(q *request, text []byte) {
	var args wire.QuotaArgs
	err := decodeArgs(text, &args)
	var of state.QuotaOf
	if err == nil {
		of, err = l.quotaOf(&args)
	}
	switch who := l.caller(q, args.User); {
	case err != nil:
	case !who.Capable(rights.CapSysAdmin): // as for quotactl(2)
		err = status.Errorf(status.Perm, "only root may set quotas, and in a container only with CAP_SYS_ADMIN")
	}
	if err != nil {
		l.refuse(q, err)
		return
	}
	quota, had := l.st.Quota(of)
	op := &state.SetQuota{Of: of, Limits: quota.Limits, Soft: quota.Soft, Hard: quota.Hard, Grace: quota.Grace}
	if args.Grace != nil {
		op.Grace = *args.Grace
	}
	if err = setLimits(op, args.Soft, &op.Soft, state.SoftLimit); err == nil {
		err = setLimits(op, args.Hard, &op.Hard, state.HardLimit)
	}
	if err != nil {
		l.refuse(q, err)
		return
	}
	l.log1(op, func(res state.Result, err error) {
		if err == nil && res.Code != status.OK {
			err = res.Code
		}
		if err != nil {
			l.refuse(q, err)
			return
		}
		quota, has := l.st.Quota(of)
		answer := func() { l.answer(q, l.quotaInfo(&quota), nil) }
		w := l.waits.Group(answer)
		if has && !had {
			l.recount(w, func(ino inode.Ino) bool { return l.countsIn(ino, of) })
			for _, s := range l.sortedSessions() {
				l.revokeAll(w, nil, s.root, inode.R|inode.W) // by which a mount knows whether owners have quotas
			}
		}
		if !w.Waiting() {
			answer()
		}
	})
}

// setLimits changes the limits that are named.
func setLimits(op *state.SetQuota, changes map[string]*uint64, to *inode.Usage, bit func(what int) uint8) error {
	for name, limit := range changes {
		what := slices.Index(inode.UsageNames[:], name)
		switch {
		case what < 0:
			return status.Errorf(status.Invalid, "limit for %q: there are %v", name, inode.UsageNames)
		case limit == nil:
			op.Limits &^= bit(what)
			to[what] = 0
		default:
			op.Limits |= bit(what)
			to[what] = *limit
		}
	}
	return nil
}

// countsIn says whether a quota counts what is written to an inode, or may be made in it.
func (l *loop) countsIn(ino inode.Ino, of state.QuotaOf) bool {
	a := l.attr(ino)
	switch of.Kind {
	case state.DirQuota:
		return l.st.Below(ino, inode.Ino(of.ID))
	case state.UserQuota:
		return a.Kind == inode.Dir || uint64(a.Uid) == of.ID
	}
	return a.Kind == inode.Dir || uint64(a.Gid) == of.ID
}

// quotasInList is how many quotas one answer has at most.
const quotasInList = 1000

// askListQuotas lists the quotas that concern a user, or all; of directories only those that he can reach on his mount.
func (l *loop) askListQuotas(q *request, args wire.QuotaListArgs) (*wire.QuotaList, error) {
	who := l.caller(q, &wire.Asker{Root: args.Root})
	if args.User != nil {
		who.Cred = inode.Cred{Uid: *args.User, Gid: noOwner, Groups: args.Groups}
	}
	everywhere := args.User == nil && who.Top() == inode.Root
	reply := &wire.QuotaList{Quotas: []wire.QuotaInfo{}}
	all := l.st.Quotas()
	for i := max(args.From, 0); i < len(all); i++ {
		if len(reply.Quotas) == quotasInList {
			reply.Next = i
			break
		}
		if of := all[i].Of; of.Kind == state.DirQuota && !everywhere && who.Reach(inode.Ino(of.ID)) != nil {
			continue
		}
		if args.User == nil || l.concerns(all[i].Of, *args.User, args.Groups) {
			reply.Quotas = append(reply.Quotas, *l.quotaInfo(&all[i]))
		}
	}
	return reply, nil
}

// concerns says whether a quota is that of a user, of one of his groups, or of a directory that is his.
func (l *loop) concerns(of state.QuotaOf, user uint32, groups []uint32) bool {
	switch of.Kind {
	case state.DirQuota:
		return l.attr(inode.Ino(of.ID)).Uid == user
	case state.UserQuota:
		return of.ID == uint64(user)
	}
	return slices.Contains(groups, uint32(of.ID))
}
