package snap

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/wire"
)

func listCommand() *cobra.Command {
	const long = `CHANGED counts the files and directories that were changed or removed since the snapshot before. FREES is the most
that removing this one alone would free, in all copies; for several, ask 'varve snap remove --dry-run'.`
	var asJSON bool
	c := dirCommand("list DIR", "list the snapshots of a directory, and of those above it", long, cobra.ExactArgs(1), func(c *call) error {
		list, err := c.list(true)
		switch {
		case err != nil:
			return err
		case asJSON:
			return json.NewEncoder(c.out).Encode(list)
		case len(list.Snaps) == 0:
			fmt.Fprintln(c.out, errNoSnaps)
		default:
			err = c.printSnaps(list)
		}
		if list.Root != nil {
			fmt.Fprintln(c.out)
			printRoot(c.out, list.Root)
		}
		return err
	})
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

func (c *call) printSnaps(list *wire.SnapList) error {
	w := output.Table(c.out)
	fmt.Fprintln(w, "NAME\tTIME\tCHANGED\tFREES\tHELD BY")
	for _, s := range list.Snaps {
		fmt.Fprintf(w, "%s\t%s\t", output.Printable(s.Name), localTime(s.Time))
		if s.Of != "." {
			fmt.Fprintf(w, "-\t-\t(taken of %s)\n", c.rootOf(&s))
			continue
		}
		frees := "?"
		if s.Frees != nil {
			frees = units.Bytes(s.Frees.Real)
		}
		fmt.Fprintf(w, "%d\t%s\t%s\n", s.Changed, frees, cmp.Or(heldBy(&s), "-"))
	}
	return w.Flush()
}

func heldBy(s *wire.SnapInfo) string {
	var list []string
	if s.Scheduled {
		list = append(list, "schedule"+whose(s.Admin))
	}
	for _, h := range s.Holds {
		text := output.Printable(h.Name) + whose(h.Admin)
		if h.Until != 0 {
			text += " until " + localTime(h.Until)
		}
		list = append(list, text)
	}
	return strings.Join(list, ", ")
}

func whose(admin bool) string {
	if admin {
		return " (administrator)"
	}
	return ""
}

func localTime(at int64) string { return time.Unix(0, at).Format(time.DateTime) }

// interval writes seconds in the largest unit that divides them.
func interval(n uint32) string {
	names, per := []string{"s", "min", "h", "d"}, []uint32{60, 60, 24}
	for len(per) > 0 && n%per[0] == 0 {
		n, names, per = n/per[0], names[1:], per[1:]
	}
	return fmt.Sprint(n, names[0])
}

func printRoot(out io.Writer, r *wire.SnapRoot) {
	schedule := "none"
	if r.Every != 0 {
		schedule = fmt.Sprintf("every %s, keep %s%s", interval(r.Every), r.Keep, whose(r.Admin))
	}
	if r.Overdue != 0 {
		schedule += "; overdue since " + localTime(r.Overdue) + ", see 'varve status'"
	}
	fmt.Fprintf(out, "schedule  %s\nversions  %d saved, of at most %d\n", schedule, r.Versions, r.Limit)
	if r.Frees != nil {
		fmt.Fprintf(out, "space     removing all would free up to %s\n", units.Bytes(r.Frees.Real))
	}
}
