// Package clusterkey is 'varve key': it shows the cluster key's fingerprint, and guides through a change of the key.
// How far that is, only the changelog knows; so the command may be interrupted, and go on from any host.
package clusterkey

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/output"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Command is 'varve key'.
func Command() *cobra.Command {
	c := &cobra.Command{
		Use:   "key",
		Short: "show the cluster key's fingerprint and pin, or change the key without a stop",
		Long: "Show the fingerprint of the cluster key, the pin that credentials have of it,\n" +
			"and how far a change is. Neither is a secret.",
		Args: cobra.NoArgs,
	}
	asJSON := c.Flags().Bool("json", false, "print JSON")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, _ []string) error {
		cl, err := settings.Dial(c, s)
		if err != nil {
			return err
		}
		defer cl.Close()
		now, err := look(c, cl)
		switch {
		case err != nil:
			return err
		case *asJSON:
			return json.NewEncoder(c.OutOrStdout()).Encode(now)
		}
		return show(c.OutOrStdout(), now)
	}
	c.AddCommand(changeCommand(), abandonCommand())
	return c
}

// look asks how far a change is.
func look(c *cobra.Command, cl *admin.Client) (*wire.KeyStatus, error) {
	now, err := cl.Key(c.Context(), wire.KeyArgs{})
	if status.CodeOf(err) == status.Unsupported {
		return nil, fmt.Errorf("the master %s is of a version that cannot change its key; upgrade it first", cl.Addr())
	}
	return now, err
}

// refusal leaves the meaning of the code out of a refusal that is a whole sentence.
func refusal(err error) error {
	if code := status.CodeOf(err); code == status.Unsupported || code == status.Invalid || code == status.NotFound {
		return errors.New(output.Printable(status.DetailOf(err)))
	}
	return err
}

func changeCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "change",
		Short: "change the cluster key while the cluster runs, or go on with a change",
		Long: "Change the cluster key in three steps: install, use, remove. The command makes the new key in\n" +
			"a file beside the old one. It tells you where to copy that and what else to do, and goes on when\n" +
			"all have confirmed a step. It may be interrupted and run again, on any host.\n" +
			"See docs/operating/keys.md.",
		Example: "  varve key change\n  varve key change --leaked --force",
		Args:    cobra.NoArgs,
	}
	g := &guide{c: c}
	f := c.Flags()
	f.BoolVar(&g.leaked, "leaked", false, "the old key has leaked: credentials get the new pin from you, not from it")
	f.BoolVar(&g.force, "force", false, "wait only for the voters that are there; lock out others without the new key")
	f.Func("until", "stop when this step is confirmed: `install|use`", g.setUntil)
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, _ []string) (err error) {
		if g.settings, err = s.LoadTool(c, ""); err != nil {
			return err
		}
		err = g.run()
		if err != nil && c.Context().Err() != nil {
			return errors.New("interrupted; the cluster runs as it is, and 'varve key change' goes on from here")
		}
		return refusal(err)
	}
	return c
}

func abandonCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "abandon",
		Short: "give up a change of the cluster key before the new key is used",
		Args:  cobra.NoArgs,
	}
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, _ []string) error {
		f, err := s.LoadTool(c, "")
		if err != nil {
			return err
		}
		cl, err := settings.DialMasters(c, f, f.Cluster.Masters)
		if err != nil {
			return err
		}
		defer cl.Close()
		now, err := look(c, cl)
		if err != nil {
			return err
		}
		if _, err := cl.Key(c.Context(), wire.KeyArgs{Abandon: true, New: now.New}); err != nil {
			return refusal(err)
		}
		files := keyFiles(f.Cluster.KeyFile)
		fmt.Fprintf(c.OutOrStdout(), "The key stays %s, and %s opens nothing. Delete %s where you have copied it.\n",
			now.Old.Fingerprint(), now.New.Fingerprint(), files.second())
		return files.discard(now.New)
	}
	return c
}
