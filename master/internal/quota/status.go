package quota

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

const (
	minShown   = 20  // quotas in the status, if there are as many
	maxShown   = 100 // even if more are nearly full
	maxNamed   = 5   // with a problem of their own
	nearlyFull = 0.9 // the part of a limit from which its usage is a problem
)

// fullness is the greatest part of a limit, soft or hard, that is in use.
func fullness(quota *state.Quota, used *inode.Usage) (part float64) {
	for what := range used {
		if quota.Limits&state.SoftLimit(what) != 0 {
			part = max(part, float64(used[what])/float64(max(quota.Soft[what], 1)))
		}
		if quota.Limits&state.HardLimit(what) != 0 {
			part = max(part, float64(used[what])/float64(max(quota.Hard[what], 1)))
		}
	}
	return part
}

// usageText says how much of a limit is in use.
func usageText(what int, used, limit uint64) string {
	if what == inode.UsedInodes {
		return fmt.Sprintf("%s %d of %d", inode.UsageNames[what], used, limit)
	}
	return fmt.Sprintf("%s %s of %s", inode.UsageNames[what], units.Bytes(used), units.Bytes(limit))
}

// problem describes the first limit of a quota that is reached or nearly so; "": there is none.
func (m *Manager) problem(quota *state.Quota) string {
	const remedy = " Remove something there, or allow more with 'varve quota set'."
	used, now := m.orphans.used(quota.Of), m.host.DeadlineTime()
	whose := func() string {
		if name := m.host.OwnerName(quota.Of); name != "" {
			return fmt.Sprintf("%s %s", quota.Of.Kind, name)
		}
		return m.name(quota.Of)
	}
	for what := range used {
		most, limited := quota.Most(what, now)
		passed := quota.Passed[what]
		switch {
		case limited && used[what] > 0 && used[what] >= most:
			return fmt.Sprintf("The quota of %s is used up: %s.", whose(), usageText(what, used[what], most)) + remedy
		case passed != 0 && passed+quota.GraceTime() > now:
			left := time.Duration(passed + quota.GraceTime() - now).Round(time.Minute)
			return fmt.Sprintf("The soft quota of %s is passed: %s. It becomes a hard one in %v.",
				whose(), usageText(what, used[what], quota.Soft[what]), left) + remedy
		case limited && float64(used[what]) >= nearlyFull*float64(most) && used[what] > 0:
			return fmt.Sprintf("The quota of %s is nearly used up: %s.",
				whose(), usageText(what, used[what], most)) + remedy
		}
	}
	return ""
}

// Status returns the fullest quotas, nil if there are none, and the problems of those that are full or nearly so.
func (m *Manager) Status() (fullest *wire.QuotaStatus, problems []string) {
	all := m.st.Quotas()
	if len(all) == 0 {
		return nil, nil
	}
	type full struct {
		part  float64
		quota *state.Quota
	}
	list := make([]full, len(all))
	for i := range all {
		used := m.orphans.used(all[i].Of)
		list[i] = full{fullness(&all[i], &used), &all[i]}
	}
	slices.SortStableFunc(list, func(a, b full) int { return cmp.Compare(b.part, a.part) })
	fullest = &wire.QuotaStatus{Total: len(all), Worst: []wire.QuotaInfo{}}
	for i, f := range list {
		if i == maxShown || i >= minShown && f.part < nearlyFull {
			break
		}
		fullest.Worst = append(fullest.Worst, *m.info(f.quota))
	}
	troubled := 0
	for _, f := range list {
		if f.part < nearlyFull {
			break
		}
		text := m.problem(f.quota)
		if text == "" {
			continue
		}
		if troubled++; troubled <= maxNamed {
			problems = append(problems, text)
		}
	}
	if troubled > maxNamed {
		problems = append(problems, fmt.Sprintf(
			"%d more quotas are used up, passed or nearly used up; 'varve quota list' shows them.", troubled-maxNamed))
	}
	return fullest, problems
}

// Troubled counts the quotas that have a problem.
func (m *Manager) Troubled() (n int) {
	for _, quota := range m.st.Quotas() {
		if m.problem(&quota) != "" {
			n++
		}
	}
	return n
}

// StatDir answers wire.StatDir, given the space of the whole file system for the directory's goal. Of several limits it
// shows the one with the least room. A soft limit counts only where there is no hard one.
func (m *Manager) StatDir(dir inode.Ino, all *wire.StatFSReply) *wire.StatDirReply {
	reply := &wire.StatDirReply{
		Total: all.Total, Free: all.Free, Avail: all.Free, Inodes: all.Inodes, FreeInodes: wire.NoLimit,
	}
	free := uint64(wire.NoLimit)
	for _, quota := range m.quotasOfDir(dir) {
		used := m.orphans.used(quota.Of)
		for what := range used {
			limit := quota.Hard[what]
			if quota.Limits&state.HardLimit(what) == 0 {
				if limit = quota.Soft[what]; quota.Limits&state.SoftLimit(what) == 0 {
					continue
				}
			}
			have := used[what]
			if what == inode.UsedReal {
				price := m.price(dir)
				limit, have = price.Fit(limit), price.Fit(have)
			}
			rest := limit - min(limit, have)
			switch {
			case what == inode.UsedInodes && rest < reply.FreeInodes:
				reply.Inodes, reply.FreeInodes = have, rest
			case what != inode.UsedInodes && rest < free:
				free = rest
				reply.Total, reply.Free, reply.Avail = max(limit, have), rest, min(rest, all.Free)
			}
		}
	}
	return reply
}
