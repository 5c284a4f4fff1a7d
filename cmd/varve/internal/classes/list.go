package classes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func listCommand() *cobra.Command {
	var all bool
	const short = "list the storage classes, whether they can be met, and how much still fits"
	c := tableCommand("list [NAME...]", short, "", func(names []string) (func(*table) error, error) {
		return func(t *table) error { return t.list(names, all) }, nil
	})
	c.Flags().BoolVarP(&all, "all", "a", false, "all of the classes 1 to 9, too")
	return c
}

func (t *table) list(names []string, all bool) error {
	known, err := target.Await(t.ctx, t.target.Classes)
	if err != nil {
		return err
	}
	shown := []wire.ClassInfo{}
	for _, name := range names {
		c, err := Find(known, name)
		if err != nil {
			return err
		}
		shown = append(shown, *c)
	}
	for _, c := range known {
		if len(names) == 0 && (all || !IsGoal(c.Name) || c.InUse() || c.UseHidden && c.Unmet() == nil) {
			shown = append(shown, c)
		}
	}
	if t.asJSON {
		return printJSON(shown)
	}
	return printClasses(shown)
}

// IsGoal reports whether a name is that of one of the classes 1 to 9.
func IsGoal(name string) bool { return len(name) == 1 && name[0] >= '1' && name[0] <= '9' }

// List returns the classes. Masters and mounts of earlier versions have only the goals, of which nothing more is known.
func List(ctx context.Context, t *admin.Target) ([]wire.ClassInfo, error) {
	list, err := target.Await(ctx, t.Classes)
	if !errors.Is(err, status.Unsupported) {
		return list, err
	}
	_, err = t.Cluster(ctx)
	return goals(), err
}

// goals returns the definitions of the classes 1 to 9.
func goals() []wire.ClassInfo {
	var list []wire.ClassInfo
	for goal := inode.GoalMin; goal <= inode.GoalMax; goal++ {
		name := strconv.Itoa(goal)
		list = append(list, wire.ClassInfo{Number: uint8(goal), Name: name, ClassSpec: wire.ClassSpec{Keep: name}})
	}
	return list
}

// Find returns the class of a name, or an error that says which there are.
func Find(known []wire.ClassInfo, name string) (*wire.ClassInfo, error) {
	for _, spelling := range []string{name, strings.TrimSpace(name)} {
		if i := slices.IndexFunc(known, func(c wire.ClassInfo) bool { return c.Name == spelling }); i >= 0 {
			return &known[i], nil
		}
	}
	names := "1 to 9"
	for _, c := range known {
		if !IsGoal(c.Name) {
			names += ", " + output.Printable(c.Name)
		}
	}
	return nil, fmt.Errorf("no such storage class: %q; there are %s", name, names)
}

func printJSON[T any](value T) error {
	enc := json.NewEncoder(os.Stdout)
	enc.SetIndent("", "  ")
	return enc.Encode(value)
}

// printClasses prints a row for each state of each class, and below them why some cannot be met.
func printClasses(list []wire.ClassInfo) error {
	w := output.Table(os.Stdout)
	fmt.Fprintln(w, "CLASS\tFILES\tDIRS\tSTATE\tRULE\tMET\tROOM\tNOTE")
	for i := range list {
		c := &list[i]
		head := fmt.Sprintf("%s\t%d\t%d", output.Printable(c.Name), c.Files, c.Dirs)
		if c.UseHidden {
			head = output.Printable(c.Name) + "\t-\t-"
		}
		for _, s := range c.States {
			met := "yes"
			if !s.Can {
				met = "NO"
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n",
				head, s.State, applied(c, &s), met, units.Bytes(s.Room), note(c, s.State))
			head = "\t\t"
		}
	}
	if err := w.Flush(); err != nil {
		return err
	}
	for i := range list {
		for _, line := range Shortfalls(&list[i]) {
			fmt.Println(line)
		}
	}
	return nil
}

// applied returns the rule of a state, with the mode of its class.
func applied(c *wire.ClassInfo, s *wire.ClassState) string {
	if rule := Rule(s.Rule); rule != nil {
		return rule.OrMode(ModeOf(&c.ClassSpec)).String()
	}
	return output.Escape(s.Rule) // of a later version
}

// note describes the options of a class that concern one state.
func note(c *wire.ClassInfo, state string) string {
	switch {
	case state == wire.StateKeep && c.AdminOnly:
		return "admin only"
	case state == wire.StateTrash && c.TrashMin > 0:
		return "with a trash time from " + Delay(c.TrashMin)
	case state != wire.StateArchive:
		return "-"
	case c.ArchiveAfter == never && c.Reversible:
		return "never: reversible takes back what is archived by hand"
	case c.ArchiveAfter == never:
		return "by hand"
	}
	text := "at once"
	if c.ArchiveAfter > 0 {
		text = Delay(c.ArchiveAfter) + " after " + c.ArchiveBy
	}
	if c.ArchiveMinSize > 0 {
		text += ", from " + units.Bytes(c.ArchiveMinSize)
	}
	if c.Reversible {
		text += ", reversible"
	}
	return text
}

// ModeOf returns the mode of a class.
func ModeOf(spec *wire.ClassSpec) class.Mode {
	mode, _ := class.ParseMode(spec.Mode) // none is Standard
	return mode
}

// Shortfalls returns a line for each state of a class that cannot be met: the cause, and what follows from it.
func Shortfalls(c *wire.ClassInfo) []string {
	var lines []string
	for i := range c.States {
		s := &c.States[i]
		if s.Can {
			continue
		}
		effect := "until then copies go to the chunkservers that there are"
		switch {
		case s.Code != "":
			effect = fmt.Sprintf("until then a chunk whose parts cannot lie apart is kept in %d copies", s.Copies)
		case s.Strict:
			effect = "it is strict: until then copies are missing, and writes may fail"
		}
		lines = append(lines, output.Escape(fmt.Sprintf("class %s cannot be met (%s: %s): %s. Add or label chunkservers; %s.",
			c.Name, s.State, s.Rule, s.Why, effect)))
	}
	return lines
}
