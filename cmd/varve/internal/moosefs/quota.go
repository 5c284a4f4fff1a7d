package moosefs

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/quota"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// quotaLetters are the options for limits of inode.UsageNames; capital ones are hard.
const quotaLetters = "ilsr"

// errNoLimit is what MooseFS answers when no limit is named.
var errNoLimit = errors.New("quota options not defined")

// getQuotaCommand is mfsgetquota DIR...
var getQuotaCommand = newTool("show the quotas of directories", syntax{use: "DIR...", least: 1, numbers: true}, func(m *call, paths []string) error {
	m.quotas(paths, func(ctx context.Context, t *admin.Target) (*wire.QuotaInfo, error) {
		return t.Quota(ctx, admin.QuotaOf{})
	})
	return nil
})

// quotas prints what a question about the quota of each directory is answered with.
func (m *call) quotas(paths []string, ask func(context.Context, *admin.Target) (*wire.QuotaInfo, error)) {
	m.each(paths, onlyDirs, func(ctx context.Context, shown string, t *admin.Target) error {
		q, err := target.Await(ctx, func(ctx context.Context) (*wire.QuotaInfo, error) { return ask(ctx, t) })
		if err == nil {
			fmt.Print(m.quotaText(shown, q))
		}
		return err
	})
}

// quotaText is the table for one directory.
func (m *call) quotaText(path string, q *wire.QuotaInfo) string {
	grace := "default"
	if q.Grace > 0 {
		grace = fmt.Sprintf("%d seconds", q.Grace)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s: (current values | soft quota | hard quota) ; soft quota grace period: %s\n", path, grace)
	for what, name := range inode.UsageNames {
		unit := output.InBytes
		if what == inode.UsedInodes {
			unit = output.InPieces
		}
		fmt.Fprintf(&b, " %-8s | %s |", name, m.numbers.Wide(q.Used[name], unit, true))
		for _, limits := range []map[string]uint64{q.Soft, q.Hard} {
			text := m.numbers.Wide(limits[name], unit, true)
			if _, limited := limits[name]; !limited {
				text = fmt.Sprintf("%*s", len(text), "-")
			}
			fmt.Fprintf(&b, " %s |", text)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// parseLimit reads a number as MooseFS does: k, M, G are thousands, Ki, Mi, Gi multiples of 1024, and a B may follow.
func parseLimit(what, text string) (uint64, error) {
	digits := strings.TrimSpace(text)
	cut := func(letters string) int {
		if n := len(digits) - 1; n >= 0 {
			if i := strings.IndexByte(letters, digits[n]|0x20); i >= 0 {
				digits = digits[:n]
				return i
			}
		}
		return -1
	}
	if what != inode.UsageNames[inode.UsedInodes] {
		cut("b")
	}
	base := 1000.0
	if cut("i") >= 0 {
		base = 1024
	}
	power := cut("kmgtpe") + 1
	v, err := strconv.ParseFloat(strings.TrimSpace(digits), 64)
	v = math.Floor(v*math.Pow(base, float64(power)) + 0.5)
	if err != nil || base == 1024 && power == 0 || !(v >= 0 && v < 1<<64) || strings.ContainsAny(digits, "eExXpP_") {
		return 0, fmt.Errorf("bad %s limit %q; write for example 5000, 1.5k, 100G (10^9) or 100GiB", what, text)
	}
	return uint64(v), nil
}

// setQuotaCommand is mfssetquota [-p GRACE] -i|-I|-l|-L|-s|-S|-r|-R LIMIT... DIR...
func setQuotaCommand(name string) *cobra.Command {
	var change wire.QuotaArgs
	var grace string
	c := newTool("set quotas of directories", syntax{use: "DIR...", least: 1, numbers: true}, func(m *call, paths []string) error {
		if change.Soft == nil && change.Hard == nil {
			return errNoLimit
		}
		if grace = strings.TrimSpace(grace); grace != "" {
			d, err := conf.ParseDuration(grace)
			var seconds uint32
			if err == nil {
				seconds, err = quota.GraceSeconds(time.Duration(d))
			}
			if err != nil {
				return fmt.Errorf("bad grace period: %w", err)
			}
			if seconds > 0 { // else it stays
				change.Grace = &seconds
			}
		}
		m.quotas(paths, func(ctx context.Context, t *admin.Target) (*wire.QuotaInfo, error) {
			return t.SetQuota(ctx, admin.QuotaOf{}, change)
		})
		return nil
	})(name)
	for what, name := range inode.UsageNames {
		letter := quotaLetters[what : what+1]
		c.Flags().VarP(quota.LimitFlag{What: name, To: &change.Soft, Parse: parseLimit}, "soft-"+name, letter, "soft limit")
		c.Flags().VarP(quota.LimitFlag{What: name, To: &change.Hard, Parse: parseLimit}, "hard-"+name, strings.ToUpper(letter), "hard limit")
	}
	c.Flags().StringVarP(&grace, "grace", "p", "", "for how long soft limits may be passed: seconds, or 90m, 12h, 1.5d")
	return c
}

// delQuotaCommand is mfsdelquota [-a|-i|-l|-s|-r] [-A|-I|-L|-S|-R] DIR...
func delQuotaCommand(name string) *cobra.Command {
	var soft, hard [inode.UsageKinds]bool
	var allSoft, allHard bool
	c := newTool("remove quotas of directories", syntax{use: "DIR...", least: 1, numbers: true}, func(m *call, paths []string) error {
		change := wire.QuotaArgs{Soft: map[string]*uint64{}, Hard: map[string]*uint64{}}
		for what, name := range inode.UsageNames {
			if soft[what] || allSoft {
				change.Soft[name] = nil
			}
			if hard[what] || allHard {
				change.Hard[name] = nil
			}
		}
		if len(change.Soft)+len(change.Hard) == 0 {
			return errNoLimit
		}
		m.quotas(paths, func(ctx context.Context, t *admin.Target) (*wire.QuotaInfo, error) {
			return t.SetQuota(ctx, admin.QuotaOf{}, change)
		})
		return nil
	})(name)
	for what, name := range inode.UsageNames {
		letter := quotaLetters[what : what+1]
		c.Flags().BoolVarP(&soft[what], "soft-"+name, letter, false, "the soft limit")
		c.Flags().BoolVarP(&hard[what], "hard-"+name, strings.ToUpper(letter), false, "the hard limit")
	}
	c.Flags().BoolVarP(&allSoft, "all-soft", "a", false, "all soft limits")
	c.Flags().BoolVarP(&allHard, "all-hard", "A", false, "all hard limits")
	return c
}

// copyQuotaCommand is mfscopyquota SOURCE DIR...
var copyQuotaCommand = newTool("give directories the quota of another one", syntax{use: "SOURCE DIR...", least: 2, numbers: true}, func(m *call, paths []string) error {
	var source *wire.QuotaInfo
	m.quotas(paths[:1], func(ctx context.Context, t *admin.Target) (q *wire.QuotaInfo, err error) {
		q, err = t.Quota(ctx, admin.QuotaOf{})
		source = q
		return q, err
	})
	if source == nil {
		return nil // the reason has been printed
	}
	change := wire.QuotaArgs{Soft: map[string]*uint64{}, Hard: map[string]*uint64{}, Grace: &source.Grace}
	for _, name := range inode.UsageNames {
		change.Soft[name], change.Hard[name] = limitOf(source.Soft, name), limitOf(source.Hard, name)
	}
	m.quotas(slices.Clone(paths[1:]), func(ctx context.Context, t *admin.Target) (*wire.QuotaInfo, error) {
		return t.SetQuota(ctx, admin.QuotaOf{}, change)
	})
	return nil
})

// limitOf is a limit as QuotaArgs has it.
func limitOf(limits map[string]uint64, name string) *uint64 {
	if n, limited := limits[name]; limited {
		return &n
	}
	return nil
}
