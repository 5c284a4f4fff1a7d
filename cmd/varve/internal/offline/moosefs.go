package offline

import (
	"math"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/source"
)

func mooseFSCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "moosefs DIR",
		Short: "print the tree of a MooseFS, as 'varve import plan' reads it from the image and changelog in a directory",
		Args:  cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			tree, _, err := source.Directory(args[0]).Load(c.Context(), (*metadata.Tree).Estimate, math.MaxUint64, nil)
			if err != nil {
				return err
			}
			return tree.Dump(c.OutOrStdout())
		},
	}
}
