package operator

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/wire"
)

// EndSessionCommand is 'varve endsession'.
func EndSessionCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "endsession HOST:MOUNTPOINT|NUMBER", Short: "end the session of a mount that is gone for good", Args: cobra.ExactArgs(1),
		Long: "End the session of a mount that is gone for good: nobody waits any longer for its locks and for what\n" +
			"it had in use. If it lives after all, behind a broken network, it loses its locks and what it has not\n" +
			"written out. It is refused while the mount is connected, unless --force evicts it: then it loses the\n" +
			"same, and opens a new session.",
		Example: "  varve endsession client7:/mnt/varve",
	}
	s := settings.Add(c, "cluster")
	force := c.Flags().Bool("force", false, "evict the mount even if it is connected")
	c.RunE = func(c *cobra.Command, args []string) error {
		cl, err := settings.Dial(c, s)
		if err != nil {
			return err
		}
		defer cl.Close()
		st, err := cl.Status(c.Context())
		if err != nil {
			return err
		}
		m, err := mountNamed(st.Mounts, args[0])
		if err != nil {
			return err
		}
		end := cl.EndSession
		if *force {
			end = cl.Evict
		}
		if err := end(c.Context(), m.Session); err != nil {
			return err
		}
		fmt.Fprintf(c.OutOrStdout(), "the session of %s on %s has ended\n", output.Printable(m.Mount), output.Printable(m.Host))
		if !m.ReadOnly {
			fmt.Fprintln(c.ErrOrStderr(), "varve: warning: it may have lost changes that it had not written yet, "+
				"also of closed files; if it still runs, the log of its host says whether it has")
		}
		return nil
	}
	return c
}

// mountNamed finds a mount by its session, or by host and mount point. Of several with one name, as after a restart of
// their host, those that are not connected count.
func mountNamed(all []wire.MountStatus, name string) (*wire.MountStatus, error) {
	if i := slices.IndexFunc(all, func(m wire.MountStatus) bool { return m.Session == name }); i >= 0 {
		return &all[i], nil
	}
	var found, lost []*wire.MountStatus
	for i := range all {
		if m := &all[i]; m.Host+":"+m.Mount == name {
			found = append(found, m)
			if m.State != "connected" {
				lost = append(lost, m)
			}
		}
	}
	if len(lost) > 0 {
		found = lost
	}
	switch len(found) {
	case 0:
		return nil, fmt.Errorf("there is no mount %s; 'varve status' lists them", output.Printable(name))
	case 1:
		return found[0], nil
	}
	var numbers []string
	for _, m := range found {
		numbers = append(numbers, m.Session)
	}
	return nil, fmt.Errorf("there are %d mounts %s; name one by its number: %s", len(found), output.Printable(name), strings.Join(numbers, ", "))
}
