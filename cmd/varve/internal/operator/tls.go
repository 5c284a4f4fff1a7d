package operator

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// TLSCommand is 'varve tls'.
func TLSCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "tls",
		Short: "show what is not encrypted, or end the handshake without TLS",
		Long: "Show which connections are not encrypted. Earlier versions know no TLS, and get in by the old\n" +
			"handshake if they have the cluster key. --require on ends that: it lists who would be locked out,\n" +
			"and refuses if there is anybody, unless --force is given. The choice is kept over restarts and\n" +
			"failovers. Chunk data is encrypted by the setting chunkd.encrypt-data, not by this command.",
		Example: "  varve tls\n  varve tls --require on",
		Args:    cobra.NoArgs,
	}
	var args wire.TLSArgs
	var asJSON bool
	f := c.Flags()
	f.Func("require", "refuse peers that know no TLS: `on|off`", into(&args.Required, parseSwitch))
	f.BoolVar(&args.Force, "force", false, "lock out mounts and chunkservers of earlier versions")
	f.BoolVar(&asJSON, "json", false, "print JSON")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, _ []string) error {
		cl, err := settings.Dial(c, s)
		if err != nil {
			return err
		}
		defer cl.Close()
		now, err := cl.TLS(c.Context(), wire.TLSArgs{})
		if status.CodeOf(err) == status.Unsupported {
			return fmt.Errorf("the leading master is of a version that knows no TLS: %w", err)
		} else if err != nil {
			return err
		}
		var refused error
		if args.Required != nil {
			var changed *wire.TLSStatus
			changed, refused = cl.TLS(c.Context(), args)
			now = cmp.Or(changed, now)
		}
		if asJSON {
			return cmp.Or(json.NewEncoder(c.OutOrStdout()).Encode(now), refused)
		}
		return cmp.Or(printTLS(c.OutOrStdout(), now), refused)
	}
	return c
}

func printTLS(out io.Writer, s *wire.TLSStatus) error {
	w := output.Table(out)
	if s.Required {
		fmt.Fprintln(w, "TLS is required: earlier versions are locked out")
	} else {
		fmt.Fprintln(w, "TLS is not required: earlier versions get in with the cluster key")
	}
	if len(s.Without)+len(s.Absent)+len(s.PlainData) == 0 {
		fmt.Fprintln(w, "all connections between hosts are encrypted")
		return w.Flush()
	}
	fmt.Fprintln(w, "\nPEER\tNAME\tVERSION\tNOT ENCRYPTED")
	row := func(p wire.PlainPeer, what string) {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", p.Role, output.Printable(p.Name), output.Printable(cmp.Or(p.Version, "-")), what)
	}
	old := map[string]bool{}
	for _, p := range s.Without {
		old[p.Name] = true
		row(p, "everything: it knows no TLS")
	}
	for _, p := range s.Absent {
		row(p, "not known: it is not connected")
	}
	for _, addr := range s.PlainData {
		if !old[addr] {
			row(wire.PlainPeer{Role: "chunkserver", Name: addr}, "chunk data, unless the other end asks for it")
		}
	}
	return w.Flush()
}

// tlsText is the line of 'varve status'.
func tlsText(s *wire.TLSStatus) string {
	text := "not required"
	if s.Required {
		text = "required"
	}
	var plain []string
	if n := len(s.Without); n > 0 {
		plain = append(plain, fmt.Sprintf("all connections of peers of earlier versions (%d)", n))
	}
	if n := len(s.PlainData); n > 0 {
		plain = append(plain, fmt.Sprintf("chunk data of chunkservers without encrypt-data (%d)", n))
	}
	if len(plain) == 0 {
		return text + "; all connections between hosts are encrypted"
	}
	return text + "; not encrypted: " + strings.Join(plain, ", ") + "; see 'varve tls'"
}
