package offline

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/master"
)

// VerifyCommand is 'varve master verify'.
func VerifyCommand() *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use:   "verify --dir DIR",
		Short: "check a backup of a master's or metalogger's directory",
		Long: "Read all images in DIR and the changelog behind the newest one, and change nothing. The exit status is 0 if\n" +
			"nothing is damaged and 'varve master recover' can make a master of DIR.",
		Example: "  varve master verify --dir /backup/metalogger-2026-12-24-030000",
		Args:    cobra.NoArgs,
	}
	c.Flags().StringVar(&dir, "dir", "", "copy of the directory of a master or metalogger (required)")
	_ = c.MarkFlagRequired("dir")
	c.RunE = func(c *cobra.Command, _ []string) error {
		s, err := master.Verify(dir, output.Logger("warn"))
		if err != nil {
			return err
		}
		holdsText(c.OutOrStdout(), dir, s)
		fmt.Fprintln(c.OutOrStdout(), "nothing is damaged")
		return nil
	}
	return c
}
