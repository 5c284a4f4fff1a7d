package operator

import (
	"fmt"
	"io"
	"slices"

	"github.com/varvefs/varve/cmd/varve/internal/classes"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/wire"
)

// printClasses shows the storage classes of the status, if one has a name: of goals the matrix of chunks says it all.
func printClasses(out io.Writer, list []wire.ClassStatus) {
	if !slices.ContainsFunc(list, func(c wire.ClassStatus) bool { return !classes.IsGoal(c.Name) }) {
		return
	}
	w := output.Table(out)
	fmt.Fprintln(w, "\nCLASS\tCOPIES\tMET\tFILES\tCHUNKS\tUNDER GOAL\tMISSING")
	for _, c := range list {
		met := "yes"
		if !c.Can {
			met = "NO"
		}
		fmt.Fprintf(w, "%s\t%d\t%s\t%d\t%d\t%d\t%d\n",
			output.Printable(c.Name), c.Goal, met, c.Files, c.Chunks, c.Under, c.Gone)
	}
	_ = w.Flush()
}
