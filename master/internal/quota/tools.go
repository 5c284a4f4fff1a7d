package quota

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

var quotaKinds = map[string]state.QuotaKind{
	wire.QuotaOfDir: state.DirQuota, wire.QuotaOfUser: state.UserQuota, wire.QuotaOfGroup: state.GroupQuota,
}

// subject finds the directory, user or group that a tool's request is about.
func (m *Manager) subject(args *wire.QuotaArgs) (state.QuotaOf, error) {
	of := state.QuotaOf{Kind: quotaKinds[args.Of], ID: uint64(args.ID)}
	if of.Kind == 0 {
		return of, status.Errorf(status.Invalid, "quota of %q: it can be of a dir, user or group", args.Of)
	}
	if of.Kind != state.DirQuota {
		return of, nil
	}
	of.ID = args.Ino
	a, ok := m.st.Attr(inode.Ino(args.Ino))
	switch {
	case !ok:
		return of, status.Errorf(status.NotFound, "inode %d", args.Ino)
	case a.Ino.ReadOnly():
		return of, status.Errorf(status.ReadOnly, "a snapshot has no quotas")
	case a.Kind != inode.Dir:
		return of, status.Errorf(status.NotDir, "a quota is set for a directory")
	}
	return of, nil
}

// Get answers wire.AskGetQuota: the limits and the usage, even where there is no quota.
func (m *Manager) Get(who *access.Caller, args *wire.QuotaArgs) (*wire.QuotaInfo, error) {
	of, err := m.subject(args)
	switch {
	case err != nil:
	case of.Kind == state.DirQuota:
		err = who.Inspect(inode.Ino(of.ID))
	case !seesOwner(who, of.Kind, args.ID):
		err = status.Errorf(status.Perm, "only root may see the quota of others")
	}
	if err != nil {
		return nil, err
	}
	quota, _ := m.st.Quota(of)
	return m.infoFor(who, &quota), nil
}

// seesOwner reports whether a caller may see what a user or group has.
func seesOwner(who *access.Caller, kind state.QuotaKind, id uint32) bool {
	return who.Uid == 0 && !hidesOwners(who) || kind == state.UserQuota && id == who.Uid || kind == state.GroupQuota && who.In(id)
}

// hidesOwners reports whether the superuser of a mount must not see what other owners have in the whole cluster.
func hidesOwners(who *access.Caller) bool { return who.Fence != 0 }

// infoFor describes a quota to a caller.
func (m *Manager) infoFor(who *access.Caller, quota *state.Quota) *wire.QuotaInfo {
	info := m.info(quota)
	info.Path = who.Show(m.st, info.Path)
	return info
}

// info describes a quota.
func (m *Manager) info(quota *state.Quota) *wire.QuotaInfo {
	info := &wire.QuotaInfo{
		ID: quota.Of.ID, Grace: quota.Grace,
		Used: map[string]uint64{}, Soft: map[string]uint64{}, Hard: map[string]uint64{}, Passed: map[string]int64{},
	}
	for name, kind := range quotaKinds {
		if kind == quota.Of.Kind {
			info.Of = name
		}
	}
	if quota.Of.Kind == state.DirQuota {
		info.Path = m.st.PathOf(inode.Ino(quota.Of.ID))
	}
	info.Name = m.host.OwnerName(quota.Of)
	used := m.orphans.used(quota.Of)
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

// Set answers wire.AskSetQuota: it changes limits. The mounts that a new quota affects learn of it before the answer.
// by is for the event.
func (m *Manager) Set(who *access.Caller, by string, args *wire.QuotaArgs, answer func(*wire.QuotaInfo, error)) {
	op, err := m.setOp(who, args)
	if err != nil {
		answer(nil, err)
		return
	}
	before, existed := m.st.Quota(op.Of)
	if existed {
		m.remember(&before)
	}
	m.host.Log(op, func(res state.Result, err error) {
		if err := pipeline.Err(&res, err); err != nil {
			answer(nil, err)
			return
		}
		quota, exists := m.st.Quota(op.Of)
		if was, is := limitsText(&before), limitsText(&quota); was != is {
			m.host.Record(wire.Event{
				Kind: wire.EventQuotaChanged, Subject: m.name(op.Of), Text: is + "; before: " + was, By: by,
			})
		}
		done := func() { answer(m.infoFor(who, &quota), nil) }
		w := m.host.Waits().Group(done)
		if exists && !existed {
			m.revokeWrites(w, func(ino inode.Ino) bool { return m.countsIn(ino, op.Of) })
			for _, root := range m.host.MountRoots() {
				m.host.Revoke(w, root, inode.R|inode.W) // its attributes show a mount whether owners have quotas
			}
		}
		if !w.Waiting() {
			done()
		}
	})
}

// limitsText is a quota in an event.
func limitsText(quota *state.Quota) string {
	var parts []string
	for what, name := range inode.UsageNames {
		if quota.Limits&state.SoftLimit(what) != 0 {
			parts = append(parts, fmt.Sprintf("soft %s %d", name, quota.Soft[what]))
		}
		if quota.Limits&state.HardLimit(what) != 0 {
			parts = append(parts, fmt.Sprintf("%s %d", name, quota.Hard[what]))
		}
	}
	if quota.Grace != 0 {
		parts = append(parts, fmt.Sprintf("grace %d s", quota.Grace))
	}
	return cmp.Or(strings.Join(parts, ", "), "no limits")
}

// setOp checks a request to change limits, and makes its operation.
func (m *Manager) setOp(who *access.Caller, args *wire.QuotaArgs) (*state.SetQuota, error) {
	of, err := m.subject(args)
	switch {
	case err != nil:
		return nil, err
	case !who.Capable(access.CapSysAdmin): // as for quotactl(2)
		return nil, status.Errorf(status.Perm, "only root may set quotas, and in a container only with CAP_SYS_ADMIN")
	case who.Fence != 0 && of.Kind != state.DirQuota:
		return nil, status.Errorf(status.Perm, "quotas of users and groups need a credential for the whole file system")
	case who.Fence != 0 && inode.Ino(of.ID) == who.Fence:
		return nil, status.Errorf(status.Perm, "this mount may set quotas only below the directory of its credential "+
			"or export; the quota of that directory needs the cluster key, or a credential for one above")
	}
	quota, _ := m.st.Quota(of)
	op := &state.SetQuota{Of: of, Limits: quota.Limits, Soft: quota.Soft, Hard: quota.Hard, Grace: quota.Grace}
	if args.Grace != nil {
		op.Grace = *args.Grace
	}
	if err := setLimits(op, args.Soft, &op.Soft, state.SoftLimit); err != nil {
		return nil, err
	}
	return op, setLimits(op, args.Hard, &op.Hard, state.HardLimit)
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

// countsIn reports whether a quota counts what is written to an inode, or may be made in it.
func (m *Manager) countsIn(ino inode.Ino, of state.QuotaOf) bool {
	a := m.attr(ino)
	switch of.Kind {
	case state.DirQuota:
		return m.st.Below(ino, inode.Ino(of.ID))
	case state.UserQuota:
		return a.Kind == inode.Dir || uint64(a.Uid) == of.ID
	}
	return a.Kind == inode.Dir || uint64(a.Gid) == of.ID
}

// maxListed is how many quotas one answer has at most.
const maxListed = 1000

// List answers wire.AskListQuotas: the quotas that concern a user, or all. It leaves out the directories that the user
// cannot reach. mount is the superuser on the mount that the request came through.
func (m *Manager) List(mount *access.Caller, args *wire.QuotaListArgs) *wire.QuotaList {
	who := *mount
	if args.User != nil {
		who.Cred = inode.Cred{Uid: *args.User, Gid: access.NoOwner, Groups: args.Groups}
	}
	everywhere := args.User == nil && who.Top() == inode.Root
	reply := &wire.QuotaList{Quotas: []wire.QuotaInfo{}}
	all := m.st.Quotas()
	for i := max(args.From, 0); i < len(all); i++ {
		if len(reply.Quotas) == maxListed {
			reply.Next = i
			break
		}
		dir := inode.Ino(all[i].Of.ID) // a mount may still hold one that was removed
		if all[i].Of.Kind == state.DirQuota && (m.attr(dir).Nlink == 0 || !everywhere && who.Reach(dir) != nil) {
			continue
		}
		if all[i].Of.Kind != state.DirQuota && args.User == nil && hidesOwners(mount) {
			continue
		}
		if args.User == nil || m.concerns(all[i].Of, *args.User, args.Groups) {
			reply.Quotas = append(reply.Quotas, *m.infoFor(mount, &all[i]))
		}
	}
	return reply
}

// concerns reports whether a quota is that of a user, of one of the user's groups, or of a directory that the user owns.
func (m *Manager) concerns(of state.QuotaOf, user uint32, groups []uint32) bool {
	switch of.Kind {
	case state.DirQuota:
		return m.attr(inode.Ino(of.ID)).Uid == user
	case state.UserQuota:
		return of.ID == uint64(user)
	}
	return slices.Contains(groups, uint32(of.ID))
}
