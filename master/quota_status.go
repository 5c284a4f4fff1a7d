package master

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
	quotasShown = 20  // in the status at least, if there are as many
	quotasMost  = 100 // and at most
	quotasNamed = 5   // with a sentence of their own among the problems
	quotaNearly = 0.9 // of a hard limit in use is worth a word
)

// quotaPart is the greatest part of a limit that is in use, also of a soft one.
func quotaPart(quota *state.Quota, used *inode.Usage) (part float64) {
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

// usageText says how much of a limit is in use.
func usageText(what int, used, limit uint64) string {
	if what == inode.UsedInodes {
		return fmt.Sprintf("%s %d of %d", inode.UsageNames[what], used, limit)
	}
	return fmt.Sprintf("%s %s of %s", inode.UsageNames[what], units.Bytes(used), units.Bytes(limit))
}

// quotaProblem says what of a quota is used up or will be soon; "": nothing.
func (l *loop) quotaProblem(quota *state.Quota) string {
	const remedy = " Remove something there, or allow more with 'varve quota set'."
	used, now := l.unnamed.used(quota.Of), l.now.UnixNano()
	whose := func() string {
		if name := l.cfg.ownerName(quota.Of.Kind, quota.Of.ID); name != "" {
			return fmt.Sprintf("%s %s", quota.Of.Kind, name)
		}
		return l.quotaName(quota.Of)
	}
	for what := range used {
		most, limited := quota.Most(what, now)
		passed := quota.Passed[what]
		switch {
		case limited && used[what] > 0 && used[what] >= most:
			return fmt.Sprintf("The quota of %s is used up: %s.", whose(), usageText(what, used[what], most)) + remedy
		case passed != 0 && passed+quota.GraceTime() > now:
			left := time.Duration(passed + quota.GraceTime() - now).Round(time.Minute)
			return fmt.Sprintf("The soft quota of %s is passed: %s. It becomes a hard one in %v.", whose(), usageText(what, used[what], quota.Soft[what]), left) + remedy
		case limited && float64(used[what]) >= quotaNearly*float64(most) && used[what] > 0:
			return fmt.Sprintf("The quota of %s is nearly used up: %s.", whose(), usageText(what, used[what], most)) + remedy
		}
	}
	return ""
}

// quotaStatus shows the fullest quotas, and says which are used up or nearly so.
func (l *loop) quotaStatus(s *wire.Status) {
	all := l.st.Quotas()
	if len(all) == 0 {
		return
	}
	type full struct {
		part  float64
		quota *state.Quota
	}
	list := make([]full, len(all))
	for i := range all {
		used := l.unnamed.used(all[i].Of)
		list[i] = full{quotaPart(&all[i], &used), &all[i]}
	}
	slices.SortStableFunc(list, func(a, b full) int { return cmp.Compare(b.part, a.part) })
	s.Quotas = &wire.QuotaStatus{Total: len(all), Worst: []wire.QuotaInfo{}}
	for i, f := range list {
		if i == quotasMost || i >= quotasShown && f.part < quotaNearly {
			break
		}
		s.Quotas.Worst = append(s.Quotas.Worst, *l.quotaInfo(f.quota))
	}
	troubled := 0
	for _, f := range list {
		if f.part < quotaNearly {
			break
		}
		text := l.quotaProblem(f.quota)
		if text == "" {
			continue
		}
		if troubled++; troubled <= quotasNamed {
			s.Problems = append(s.Problems, text)
		}
	}
	if troubled > quotasNamed {
		s.Problems = append(s.Problems, fmt.Sprintf("%d more quotas are used up, passed or nearly used up; 'varve quota list' shows them.", troubled-quotasNamed))
	}
}

// troubledQuotas counts those that are in the problems of the status.
func (l *loop) troubledQuotas() (n int) {
	for _, quota := range l.st.Quotas() {
		if l.quotaProblem(&quota) != "" {
			n++
		}
	}
	return n
}
