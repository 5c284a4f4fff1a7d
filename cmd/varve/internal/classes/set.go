package classes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/attrs"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/wire"
)

// setter is one call of 'varve class set'.
type setter struct {
	args                  wire.ClassTreeArgs
	dryRun, force, asJSON bool
}

// setResult is what --json prints for a path. After a dry run the counts are those that it expects.
type setResult struct {
	Plan      *wire.ClassPlan `json:"plan"`
	DryRun    bool            `json:"dry_run"`
	Changed   uint64          `json:"changed"`
	Unchanged uint64          `json:"unchanged"`
	Denied    uint64          `json:"denied"`
}

func setCommand() *cobra.Command {
	var set setter
	const short = "give files and directories a storage class"
	const help = `It first says whether the class can be met and what will move. The chunks then move in the background.
New files and directories take the class of their directory.

`
	c := &cobra.Command{
		Use: "set CLASS PATH...", Short: short, Long: output.Sentence(short) + help + target.Help,
		Args:    cobra.MinimumNArgs(2),
		Example: "  varve class set -r fast /mnt/varve/db\n  varve class set -r --dry-run --only 2 safe /mnt/varve",
	}
	c.Flags().BoolVarP(&set.args.Recursive, "recursive", "r", false, "set it for everything below directories")
	c.Flags().StringVar(&set.args.Only, "only", "", "change only what has this `class`")
	c.Flags().BoolVarP(&set.dryRun, "dry-run", "n", false, "say what would happen, and change nothing")
	c.Flags().BoolVar(&set.force, "force", false, "set a strict class even though it cannot be met")
	target.AddJSONFlag(c, &set.asJSON)
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, args []string) error {
		set.args.Class = args[0]
		return target.Each(c, s, args[1:], set.path)
	}
	return c
}

// Resolve checks that the classes of args exist, spells their names as the cluster does, and returns the one to set.
func Resolve(known []wire.ClassInfo, args *wire.ClassTreeArgs) (*wire.ClassInfo, error) {
	if args.Only != "" {
		only, err := Find(known, args.Only)
		if err != nil {
			return nil, err
		}
		args.Only = only.Name
	}
	c, err := Find(known, args.Class)
	if err == nil {
		args.Class = c.Name
	}
	return c, err
}

func (s *setter) path(ctx context.Context, path string, t *admin.Target) error {
	args := s.args
	known, err := target.Await(ctx, t.Classes)
	if err != nil {
		return err
	}
	if _, err := Resolve(known, &args); err != nil {
		return err
	}
	r, err := attrs.ChangeTree(ctx, t, "looking at what will move", args.Recursive,
		func(progress func(uint64)) (*wire.GoalReply, error) { return t.PlanClass(ctx, args, progress) })
	if err != nil {
		return err
	}
	plan := r.Plan
	if plan == nil {
		return errors.New("the master has answered without a plan")
	}
	if !s.asJSON {
		describePlan(os.Stdout, path, r)
	}
	if !s.dryRun {
		blocks := func(state wire.ClassState) bool { return !state.Can && state.Strict }
		if !s.force && slices.ContainsFunc(plan.Class.States, blocks) {
			return errors.New("nothing is changed: the class is strict and cannot be met; --force sets it all the same")
		}
		if r, err = Set(ctx, t, args); err != nil && r.Changed == 0 {
			return err
		}
	}
	switch {
	case s.asJSON:
		return errors.Join(err, output.JSONLine(path, setResult{plan, s.dryRun, r.Changed, r.Unchanged, r.Denied}))
	case s.dryRun:
		fmt.Println("nothing is changed: this was a dry run")
		return nil
	}
	return errors.Join(err, attrs.PrintChange(path, "class", r, false))
}

// describePlan says whether the class can be met, and what will move.
func describePlan(w io.Writer, path string, r *wire.GoalReply) {
	plan, c := r.Plan, &r.Plan.Class
	shortfalls := Shortfalls(c)
	for _, line := range shortfalls {
		fmt.Fprintln(w, line)
	}
	var rules []string
	var keep wire.ClassState
	for _, s := range c.States {
		rules = append(rules, s.State+": "+applied(c, &s))
		if s.State == wire.StateKeep {
			keep = s
		}
	}
	if len(shortfalls) == 0 {
		fmt.Fprintf(w, "class %s can be met (%s), with room for %s of files\n",
			output.Printable(c.Name), strings.Join(rules, "; "), units.Bytes(keep.Room))
	}
	moves := "no data will move"
	switch {
	case plan.Recode > 0:
		moves = fmt.Sprintf("%s will be coded or decoded, %s written and %s deleted",
			units.Bytes(plan.Recode), units.Bytes(plan.Copy), units.Bytes(plan.Delete))
	case plan.Copy+plan.Delete > 0:
		moves = fmt.Sprintf("%s will be copied and %s of copies deleted", units.Bytes(plan.Copy), units.Bytes(plan.Delete))
	}
	fmt.Fprintf(w, "%s: inodes to change: %d, with %s; %s\n", path, r.Changed, units.Bytes(plan.Size), moves)
	if c.Archive != "" && plan.Size > 0 {
		fmt.Fprintf(w, "%s: not counted: files then move to the archive (%s)\n", path, note(c, wire.StateArchive))
	}
	if r.AdminOnly > 0 {
		fmt.Fprintf(w, "%s: %s\n", path, attrs.AdminOnly(r))
	}
	for _, q := range plan.Quotas {
		if q.Need > q.Left {
			fmt.Fprintf(w, "%s: the quota of %s will refuse it: the class needs %s more real size, and %s are left; "+
				"raise the quota, or choose fewer files\n",
				path, output.Printable(q.Of), units.Bytes(q.Need), units.Bytes(q.Left))
		}
	}
	// Room counts bytes of files, and Copy those of single copies or parts.
	price := class.Of(uint8(keep.Copies)).Price()
	if rule := Rule(keep.Rule); rule != nil {
		price = class.Under(rule).Price()
	}
	if keep.Can && keep.Copies > 0 && price.Fit(plan.Copy) > keep.Room {
		fmt.Fprintf(w, "%s: that is more than the class has room for; the rest stays where it is until there is\n", path)
	}
}
