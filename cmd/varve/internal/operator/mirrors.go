package operator

import (
	"fmt"
	"io"
	"time"

	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/wire"
)

// printMirrors shows what the mirrors of other sites keep here, and then those of this cluster.
func printMirrors(out io.Writer, st *wire.Status) {
	age := func(seconds int64) time.Duration { return time.Duration(max(seconds, 0)) * time.Second }
	if st.Snaps != nil {
		for _, h := range st.Snaps.Mirrors {
			fmt.Fprintf(out, "        the mirror %s keeps %d of %s, back to %s (%v old); 'varve client revoke %[1]s' lets go\n",
				h.Credential, h.Count, output.Printable(h.Path), output.Printable(h.Oldest), age(h.Age))
		}
	}
	for i := range st.Mirrors {
		m, shows, verified := &st.Mirrors[i], "no snapshot yet", "never verified"
		if m.Newest != nil {
			shows = fmt.Sprintf("%s, %v old", output.Printable(m.Newest.Name), age(m.Age))
		}
		if m.Receipt != nil {
			shows += "; a new one has arrived in part"
		}
		if v := m.Verified; v != nil {
			verified = fmt.Sprintf("verified %v ago, differences: %d", age((st.Time-v.Time)/1e9), v.Differences)
		}
		fmt.Fprintf(out, "mirror  %s: %s; %s\n", output.Printable(m.Path), shows, verified)
	}
}
