package operator

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/varvefs/varve/cmd/varve/internal/classes"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/wire"
)

// printClasses shows the storage classes of the status, if one has a name or has chunks.
func printClasses(out io.Writer, list []wire.ClassStatus) {
	if !slices.ContainsFunc(list, func(c wire.ClassStatus) bool { return !classes.IsGoal(c.Name) || c.Survives != nil }) {
		return
	}
	w := output.Table(out)
	head := "\nCLASS\tCOPIES\tMET\tFILES\tCHUNKS\tUNDER GOAL\tMISSING"
	coded := slices.ContainsFunc(list, func(c wire.ClassStatus) bool { return c.Code != "" || c.Coded > 0 })
	if coded {
		head += "\tCODED"
	}
	fmt.Fprintln(w, head+"\tMAY LOSE")
	for _, c := range list {
		met := "yes"
		if !c.Can {
			met = "NO"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%d\t%d\t%d", output.Printable(c.Name),
			cmp.Or(output.Escape(c.Code), fmt.Sprint(c.Goal)), met, c.Files, c.Chunks, c.Under, c.Gone)
		if coded {
			fmt.Fprintf(w, "\t%d", c.Coded)
		}
		fmt.Fprintf(w, "\t%s\n", mayLose(&c))
	}
	_ = w.Flush()
}

// mayLose says which further losses all chunks of a class survive.
func mayLose(c *wire.ClassStatus) string {
	s := c.Survives
	switch {
	case s == nil && c.Chunks == 0:
		return "-"
	case s == nil:
		return "being counted"
	case s.Hosts == 0:
		return "no host"
	}
	hosts := fmt.Sprintf("%d hosts", s.Hosts)
	if s.Hosts == 1 {
		hosts = "1 host"
	}
	if s.Rack {
		return hosts + " or a rack"
	}
	return hosts + ", no rack"
}
