package operator

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/conf"
)

// ServerCommand is 'varve server'.
func ServerCommand() *cobra.Command {
	c := &cobra.Command{Use: "server", Short: "list chunkservers, and give orders about them"}
	c.AddCommand(forgetCommand(), maintenanceCommand(), serverListCommand(), serverRackCommand(), serverLabelCommand())
	c.AddCommand(drainableServer.drainCommand(), drainableServer.undrainCommand())
	return c
}

func forgetCommand() *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use:   "forget SERVER",
		Short: "forget a chunkserver that will not come back",
		Long: "Forget a chunkserver that will not come back: it is no longer reported as missing, and nobody waits for it.\n" +
			"It must not be connected. It is refused while the server may have the only copies of chunks. A forgotten server\n" +
			"that is started again is taken in, with what it has.\n" + serverNames,
		Example: "  varve server forget store7",
		Args:    cobra.ExactArgs(1),
	}
	c.Flags().BoolVar(&force, "force", false, "forget it even when it may have the only copies of chunks")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, args []string) error {
		cl, err := settings.Dial(c, s)
		if err != nil {
			return err
		}
		defer cl.Close()
		r, err := cl.ForgetServer(c.Context(), args[0], force)
		if err != nil {
			return err
		}
		fmt.Fprintf(c.OutOrStdout(), "chunkserver %s (%s) is forgotten\n", r.ID, r.Addr)
		if r.Lost > 0 {
			fmt.Fprintf(c.OutOrStdout(), "%d chunks have no copy that is known\n", r.Lost)
		}
		return nil
	}
	return c
}

func maintenanceCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "maintenance on|off SERVER",
		Short: "say that a chunkserver will be away for a while and come back",
		Long: "Say that a chunkserver will be away for a while and come back. What it has is not copied meanwhile, as long as there is another copy,\n" +
			"and 'varve status' does not count it as a problem. What is written while it is away has fewer copies until it is back.\n" +
			serverNames,
		Example:   "  varve server maintenance on store7 --for 2h",
		Args:      cobra.ExactArgs(2),
		ValidArgs: []string{"on", "off"},
	}
	var after conf.Duration
	c.Flags().Var(&after, "for", "end it after this time, as in 2h or 1d; without, 'maintenance off' ends it")
	c.Flags().Lookup("for").DefValue = ""
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, args []string) error {
		on := args[0] == "on"
		switch {
		case !on && args[0] != "off":
			return fmt.Errorf("maintenance is on or off, not %q", args[0])
		case c.Flags().Changed("for") && (!on || after <= 0):
			return fmt.Errorf("--for goes with on, and is more than 0")
		}
		cl, err := settings.Dial(c, s)
		if err != nil {
			return err
		}
		defer cl.Close()
		r, err := cl.MaintainServer(c.Context(), args[1], on, time.Duration(after))
		if err != nil {
			return err
		}
		switch {
		case !on:
			fmt.Fprintf(c.OutOrStdout(), "chunkserver %s (%s) is not in maintenance\n", r.ID, r.Addr)
		case after > 0:
			fmt.Fprintf(c.OutOrStdout(), "chunkserver %s (%s) is in maintenance until %s\n", r.ID, r.Addr, time.Now().Add(time.Duration(after)).Format(time.DateTime))
		default:
			fmt.Fprintf(c.OutOrStdout(), "chunkserver %s (%s) is in maintenance until somebody ends it\n", r.ID, r.Addr)
		}
		if r.Warning != "" {
			fmt.Fprintf(c.ErrOrStderr(), "varve: warning: %s\n", r.Warning)
		}
		return nil
	}
	return c
}
