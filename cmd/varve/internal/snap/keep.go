package snap

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/moment"
	"github.com/varvefs/varve/cmd/varve/internal/quota"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

func scheduleCommand() *cobra.Command {
	const long = `--keep 36h,30d,12w keeps the first snapshot of each of the last 36 hours, 30 days and 12 weeks that have one, in
UTC, and always the newest. The units are s, min, h, d, w, mo and y; a number alone keeps so many of the newest.
The schedule removes only what it has taken. One that is set with the cluster key, or on a mount that has it, is the
administrator's: to change it, this command must be able to read that key.`
	var every conf.Duration
	var keep string
	var off bool
	c := dirCommand("schedule DIR", "take snapshots regularly, and remove old ones", long, cobra.ExactArgs(1), func(c *call) error {
		switch d := time.Duration(every); {
		case !off && (d == 0 || keep == ""):
			return errors.New("give both an interval and a rule, as in --every 1h --keep 36h,30d,12w, or --off; " +
				"'varve snap list' shows the schedule")
		case d%time.Second != 0 || d/time.Second > math.MaxUint32:
			return fmt.Errorf("--every %v: give whole seconds, and at most a year", d)
		default:
			return c.setPolicy(wire.SnapPolicyArgs{Schedule: &wire.SnapSchedule{Every: uint32(d / time.Second), Keep: keep}})
		}
	})
	c.Example = "  varve snap schedule /mnt/varve/projects --every 1h --keep 36h,30d,12w"
	c.Flags().Var(moment.SpanFlag{Duration: &every}, "every", "time between two snapshots, such as 15min, 1h, 1d or 1w")
	c.Flags().Lookup("every").DefValue = ""
	c.Flags().StringVar(&keep, "keep", "", "which of them to keep; a new rule applies at once to those already taken")
	c.Flags().BoolVar(&off, "off", false, "end the schedule; its snapshots stay")
	c.MarkFlagsMutuallyExclusive("off", "every")
	c.MarkFlagsMutuallyExclusive("off", "keep")
	return c
}

func limitCommand() *cobra.Command {
	const short = "limit the versions that the snapshots of a directory save"
	const long = `A file or directory that changes after a snapshot leaves a version in the masters' memory. At the limit no further
snapshot is taken. NUMBER is written as 5000, 20k or 1.5M; 'default' is 10M. This needs the cluster key.`
	return dirCommand("limit DIR NUMBER", short, long, cobra.ExactArgs(2), func(c *call) (err error) {
		var limit uint64
		if !strings.EqualFold(c.args[0], "default") {
			if limit, err = quota.ParseLimit(inode.UsageNames[inode.UsedInodes], c.args[0]); err != nil {
				return err
			}
			if limit == 0 {
				return errors.New("a limit of 0 would allow no snapshot; give a greater one, or 'default'")
			}
		}
		return c.setPolicy(wire.SnapPolicyArgs{Limit: &limit})
	})
}

func (c *call) setPolicy(args wire.SnapPolicyArgs) error {
	return c.order(func(t *admin.Target) error {
		root, err := t.SetSnapPolicy(c.ctx, args)
		if err == nil {
			printRoot(c.out, root)
		}
		return err
	})
}

const holdHelp = `Nobody can remove a snapshot that has a hold, not even its schedule. A hold that is set with the cluster key, or on a
mount that has it, is the administrator's: to release or shorten it, the command must be able to read that key.`

func addHoldFlag(c *cobra.Command, name *string) {
	c.Flags().StringVar(name, "as", "hold", "name of the hold; a snapshot can have several")
}

func holdCommand() *cobra.Command {
	var hold wire.SnapHold
	var until string
	c := dirCommand("hold DIR NAME", "keep a snapshot from being removed", holdHelp, cobra.ExactArgs(2), func(c *call) error {
		list, err := c.own()
		if err == nil && until != "" {
			hold.Until, err = parseUntil(until, time.Now())
		}
		if err != nil {
			return err
		}
		args := wire.SnapHoldArgs{ID: list.Snaps[0].ID, Hold: hold}
		return c.order(func(t *admin.Target) error { return t.HoldSnap(c.ctx, args) })
	})
	addHoldFlag(c, &hold.Name)
	c.Flags().StringVar(&until, "until", "", "end it after this date, or after a time such as 90d")
	return c
}

// parseUntil reads the end of a hold.
func parseUntil(text string, now time.Time) (int64, error) {
	end, err := moment.Parse(text, now, true)
	_, notNumber := strconv.Atoi(strings.TrimSpace(text)) // 2030 is not meant as seconds
	if d, notDuration := moment.ParseSpan(text); notDuration == nil && notNumber != nil {
		end = now.Add(time.Duration(d))
	}
	switch {
	case err != nil:
		return 0, fmt.Errorf("--until %q is neither a date nor a duration; write for example %s, 90d or 1y", text,
			now.AddDate(1, 0, 0).Format(time.DateOnly))
	case !end.After(now):
		return 0, fmt.Errorf("--until %q is no time in the future; write for example %s or 90d", text,
			now.AddDate(1, 0, 0).Format(time.DateOnly))
	case end.After(time.Unix(0, math.MaxInt64)):
		return 0, fmt.Errorf("--until %q is too far away; leave it out for a hold without end", text)
	}
	return end.UnixNano(), nil
}

func releaseCommand() *cobra.Command {
	var name string
	c := dirCommand("release DIR NAME", "end a hold on a snapshot", holdHelp, cobra.ExactArgs(2), func(c *call) error {
		list, err := c.own()
		if err != nil {
			return err
		}
		s := &list.Snaps[0]
		for _, ofAdmin := range []bool{list.Admin, !list.Admin} { // the asker's own first
			if i := slices.IndexFunc(s.Holds, func(h wire.SnapHold) bool { return h.Name == name && h.Admin == ofAdmin }); i >= 0 {
				args := wire.SnapHoldArgs{ID: s.ID, Hold: s.Holds[i], Release: true}
				return c.order(func(t *admin.Target) error { return t.HoldSnap(c.ctx, args) })
			}
		}
		return fmt.Errorf("snapshot %q has no hold named %q; 'varve snap list' shows its holds, and --as chooses one", s.Name, name)
	})
	addHoldFlag(c, &name)
	return c
}
