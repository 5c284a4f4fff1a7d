package operator

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"slices"

	"github.com/varvefs/varve/cmd/varve/internal/clients"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/wire"
)

// comesWith names what has let a mount in.
func comesWith(m *wire.MountStatus) string {
	if m.Export != 0 {
		return fmt.Sprintf("(exports, line %d)", m.Export)
	}
	return cmp.Or(m.Credential, "(cluster key)")
}

// printMounts prints the mounts of a status. Where credentials are used it adds the two things that are not a mount's
// own word, its credential and its address, and who was locked out.
func printMounts(out io.Writer, st *wire.Status) {
	w := output.Table(out)
	fmt.Fprint(w, "\nMOUNT\tHOST\tPATH\tSTATE\tOPEN\tOPS\tVERSION")
	if st.Access != nil {
		fmt.Fprint(w, "\tCREDENTIAL\tADDRESS")
	}
	slower := slices.ContainsFunc(st.Mounts, func(m wire.MountStatus) bool { return m.Mode != "" })
	if slower {
		fmt.Fprint(w, "\tSLOWER MODE")
	}
	for _, m := range st.Mounts {
		fmt.Fprintf(w, "\n%s\t%s\t%s\t%s\t%d\t%d\t%s", output.Printable(m.Mount), output.Printable(m.Host),
			output.Printable(m.Path), m.State, m.Open, m.Ops, output.Printable(cmp.Or(m.Version, "-")))
		if st.Access != nil {
			ip, _, _ := net.SplitHostPort(m.Addr)
			fmt.Fprintf(w, "\t%s\t%s", comesWith(&m), cmp.Or(ip, "-"))
		}
		if slower {
			fmt.Fprintf(w, "\t%s", output.Printable(cmp.Or(m.Mode, "-")))
		}
	}
	fmt.Fprintln(w)
	_ = w.Flush()
	if st.Access != nil {
		_ = clients.PrintLockedOut(out, st.Access)
	}
}
