// Package quota implements 'varve quota', and the parsing and printing of limits that other commands share.
package quota

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/accounts"
	"github.com/varvefs/varve/cmd/varve/internal/moment"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/wire"
)

const help = `A quota limits what lies below a directory or, with --user or --group, what somebody has in the whole file system; then PATH is any
path in it. What can be limited: inodes, length (the sizes of files), size (what they take, as du counts it) and realsize
(the same with all copies). A soft limit may be passed for the grace time, a hard one never.

`

// Command is 'varve quota'.
func Command() *cobra.Command {
	c := &cobra.Command{Use: "quota", Short: "show and set limits of directories, users and groups"}
	c.AddCommand(getCommand(), setCommand(), removeCommand(), listCommand(), usageCommand())
	return c
}

// ownerFlags are the flags that name a user or group instead of a directory.
type ownerFlags struct{ user, group string }

func (o *ownerFlags) flags(c *cobra.Command) {
	c.Flags().StringVar(&o.user, "user", "", "the quota of this user (name or number)")
	c.Flags().StringVar(&o.group, "group", "", "the quota of this group (name or number)")
}

// of finds whom the flags name.
func (o *ownerFlags) of() (admin.QuotaOf, error) {
	switch {
	case o.user != "" && o.group != "":
		return admin.QuotaOf{}, errors.New("--user and --group name two quotas; set one after the other")
	case o.user != "":
		id, err := accounts.Users.ID(o.user)
		return admin.QuotaOf{Kind: wire.QuotaOfUser, ID: id}, err
	case o.group != "":
		id, err := accounts.Groups.ID(o.group)
		return admin.QuotaOf{Kind: wire.QuotaOfGroup, ID: id}, err
	}
	return admin.QuotaOf{}, nil
}

// LimitFlag is an option that sets one limit; "none" takes it away.
type LimitFlag struct {
	What  string // of inode.UsageNames
	To    *map[string]*uint64
	Parse func(what, text string) (uint64, error)
}

func (f LimitFlag) Set(text string) error {
	if *f.To == nil {
		*f.To = map[string]*uint64{}
	}
	if strings.EqualFold(strings.TrimSpace(text), "none") {
		(*f.To)[f.What] = nil
		return nil
	}
	n, err := f.Parse(f.What, text)
	(*f.To)[f.What] = &n
	return err
}

func (f LimitFlag) String() string { return "" }

func (f LimitFlag) Type() string {
	if f.What == inode.UsageNames[inode.UsedInodes] {
		return "number"
	}
	return "size"
}

// ParseLimit reads a limit as all sizes are written, and numbers of inodes with units of thousands.
func ParseLimit(what, text string) (uint64, error) {
	if what == inode.UsageNames[inode.UsedInodes] {
		return parseCount(text)
	}
	n, err := conf.ParseSize(text)
	return uint64(n), err
}

// parseCount reads 1500, 20k or 1.5M.
func parseCount(text string) (uint64, error) {
	digits, unit := strings.TrimSpace(text), 1.0
	if n := len(digits); n > 0 {
		if i := strings.IndexByte("kmgt", digits[n-1]|0x20); i >= 0 {
			digits = strings.TrimSpace(digits[:n-1])
			for range i + 1 {
				unit *= 1000
			}
		}
	}
	v, err := strconv.ParseFloat(digits, 64)
	if err != nil || !(v >= 0 && v*unit < 1<<62) {
		return 0, fmt.Errorf("%q is not a number; write for example 5000, 20k or 1.5M", text)
	}
	return uint64(v*unit + 0.5), nil
}

func setCommand() *cobra.Command {
	var owner ownerFlags
	var change wire.QuotaArgs
	const short = "limit what a directory, user or group may have"
	c := &cobra.Command{
		Use: "set LIMIT... PATH...", Short: short, Args: cobra.MinimumNArgs(1), Long: output.Sentence(short) + help + target.Help,
		Example: "  varve quota set --size 100GiB --inodes 1M /mnt/varve/home/ann\n  varve quota set --user ann --soft-size 50GiB --size 60GiB --grace 3d /mnt/varve",
	}
	for what, name := range inode.UsageNames {
		letter := "ilsr"[what : what+1]
		c.Flags().VarP(LimitFlag{name, &change.Hard, ParseLimit}, name, strings.ToUpper(letter), "hard limit; none: no limit")
		c.Flags().VarP(LimitFlag{name, &change.Soft, ParseLimit}, "soft-"+name, letter, "soft limit; none: no limit")
	}
	grace := conf.Duration(-1)
	c.Flags().VarP(moment.SpanFlag{Duration: &grace}, "grace", "p", "for how long soft limits may be passed, or 0: a week")
	c.Flags().Lookup("grace").DefValue = ""
	owner.flags(c)
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, paths []string) error {
		if grace >= 0 {
			seconds, err := GraceSeconds(time.Duration(grace))
			if err != nil {
				return err
			}
			change.Grace = &seconds
		}
		if change.Soft == nil && change.Hard == nil && change.Grace == nil {
			return errors.New("no limit is given; for example --size 100GiB")
		}
		return changeQuotas(c, s, &owner, paths, change)
	}
	return c
}

// GraceSeconds rounds a grace time up to seconds.
func GraceSeconds(d time.Duration) (uint32, error) {
	s := (d + time.Second - 1) / time.Second
	if s > 1<<32-1 {
		return 0, fmt.Errorf("a grace time of %v is too long; without any there need be no soft limit", d)
	}
	return uint32(s), nil
}

func removeCommand() *cobra.Command {
	var owner ownerFlags
	const short = "remove all limits of a directory, user or group"
	c := &cobra.Command{
		Use: "remove PATH...", Short: short, Args: cobra.MinimumNArgs(1),
		Long: output.Sentence(short) + "A single limit goes with 'varve quota set', for example --size none. " + target.Help,
	}
	owner.flags(c)
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, paths []string) error {
		zero := uint32(0)
		all := map[string]*uint64{}
		for _, name := range inode.UsageNames {
			all[name] = nil
		}
		return changeQuotas(c, s, &owner, paths, wire.QuotaArgs{Soft: all, Hard: all, Grace: &zero})
	}
	return c
}

// changeQuotas changes limits, and shows what they are then.
func changeQuotas(c *cobra.Command, s *settings.Flags, owner *ownerFlags, paths []string, change wire.QuotaArgs) error {
	of, err := owner.of()
	if err != nil {
		return err
	}
	return forQuotas(c, s, paths, false, func(ctx context.Context, t *admin.Target) (*wire.QuotaInfo, error) {
		return t.SetQuota(ctx, of, change)
	})
}

// forQuotas does something with one quota of each path, and shows what they are then.
func forQuotas(c *cobra.Command, s *settings.Flags, paths []string, asJSON bool, do func(context.Context, *admin.Target) (*wire.QuotaInfo, error)) error {
	var list []wire.QuotaInfo
	err := target.Each(c, s, paths, func(ctx context.Context, path string, t *admin.Target) error {
		info, err := target.Await(ctx, func(ctx context.Context) (*wire.QuotaInfo, error) { return do(ctx, t) })
		if err != nil {
			return err
		}
		if info.Of == wire.QuotaOfDir {
			info.Path = path // as the user has called it
		}
		list = append(list, *info)
		return nil
	})
	return errors.Join(showQuotas(c.OutOrStdout(), list, asJSON, true), err)
}

func getCommand() *cobra.Command {
	var owner ownerFlags
	var asJSON bool
	const short = "show limits and use of a directory, user or group"
	c := &cobra.Command{Use: "get PATH...", Short: short, Args: cobra.MinimumNArgs(1), Long: output.Sentence(short) + help + target.Help}
	owner.flags(c)
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, paths []string) error {
		of, err := owner.of()
		if err != nil {
			return err
		}
		return forQuotas(c, s, paths, asJSON, func(ctx context.Context, t *admin.Target) (*wire.QuotaInfo, error) { return t.Quota(ctx, of) })
	}
	return c
}

func listCommand() *cobra.Command {
	var asJSON bool
	const short = "list the quotas of a file system"
	c := &cobra.Command{
		Use: "list PATH", Short: short, Args: cobra.ExactArgs(1),
		Long: output.Sentence(short) + "PATH is any path in it. Root sees all of them, others those that concern them. " + target.Help,
	}
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, paths []string) error {
		return target.Each(c, s, paths, func(ctx context.Context, _ string, t *admin.Target) error {
			list, err := target.Await(ctx, t.Quotas)
			if err != nil {
				return err
			}
			return showQuotas(c.OutOrStdout(), list, asJSON, false)
		})
	}
	return c
}

func showQuotas(out io.Writer, list []wire.QuotaInfo, asJSON, all bool) error {
	if !asJSON {
		Print(out, list, all)
		return nil
	}
	enc := json.NewEncoder(out)
	enc.SetIndent("", "  ")
	return enc.Encode(append([]wire.QuotaInfo{}, list...))
}

// Print prints one line for each limit; all: for what is not limited, too.
func Print(out io.Writer, list []wire.QuotaInfo, all bool) {
	if len(list) == 0 {
		return
	}
	prefetchQuotaOwners(list)
	w := output.Table(out)
	fmt.Fprintln(w, "QUOTA\tOF\tUSED\tSOFT\tHARD\tSTATE")
	for i := range list {
		q := &list[i]
		for _, what := range inode.UsageNames {
			soft, isSoft := q.Soft[what]
			hard, isHard := q.Hard[what]
			if !isSoft && !isHard && !all {
				continue
			}
			text := func(n uint64, is bool) string {
				switch {
				case !is:
					return "-"
				case what == inode.UsageNames[inode.UsedInodes]:
					return strconv.FormatUint(n, 10)
				}
				return units.Bytes(n)
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", quotaName(q), what, text(q.Used[what], true), text(soft, isSoft), text(hard, isHard), quotaState(q, what, time.Now()))
		}
	}
	_ = w.Flush()
}

// quotaName is a directory's path, or who is meant.
func quotaName(q *wire.QuotaInfo) string {
	if q.Of == wire.QuotaOfDir {
		return output.Printable(cmp.Or(q.Path, "(removed)"))
	}
	if q.Of == wire.QuotaOfUser {
		return "user " + output.Printable(accounts.UserName(uint32(q.ID)))
	}
	return q.Of + " " + output.Printable(accounts.GroupName(uint32(q.ID)))
}

// quotaState says in a few words whether a limit is reached.
func quotaState(q *wire.QuotaInfo, what string, now time.Time) string {
	hard, limited := q.Hard[what]
	used, since := q.Used[what], q.Passed[what]
	until := time.Unix(0, since).Add(time.Duration(cmp.Or(q.Grace, wire.DefaultGrace)) * time.Second)
	switch {
	case limited && used >= hard, since != 0 && !until.After(now):
		return "full"
	case since != 0:
		return "full in " + until.Sub(now).Round(time.Minute).String()
	}
	_, soft := q.Soft[what]
	if !limited && !soft {
		return "-"
	}
	return "ok"
}

func prefetchQuotaOwners(list []wire.QuotaInfo) {
	ids := map[string][]uint32{}
	for i := range list {
		ids[list[i].Of] = append(ids[list[i].Of], uint32(list[i].ID))
	}
	accounts.Users.Prefetch(ids[wire.QuotaOfUser])
	accounts.Groups.Prefetch(ids[wire.QuotaOfGroup])
}
