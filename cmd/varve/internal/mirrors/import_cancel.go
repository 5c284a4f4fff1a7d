package mirrors

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/internal/moosefs/transfer"
)

func importCancelCommand() *cobra.Command {
	const long = `It removes the copy, the snapshots of the passes and the state, and leaves an empty directory. A pass that is running
fails. It needs no MooseFS, and refuses once the import is finished. Run it on the host of the import: only the state
proves that a mirror is one.

`
	var state string
	var force bool
	c := dirCommand("cancel DIR", "call an import off", long+dirHelp, cobra.ExactArgs(1), func(c *call) error {
		if err := c.openDir(); err != nil {
			return err
		}
		if c.found != nil && !isImport(c.found) {
			return errors.New("the directory is a mirror of something else; see 'varve mirror remove'")
		}
		if _, err := os.Stat(c.stateDir(state)); c.found != nil && err != nil && !force {
			return fmt.Errorf("%s has no state of an import into this mirror, which may be one of 'varve receive'; run the command on "+
				"the host and with the --state of the import, or give --force if that is lost", output.Printable(state))
		}
		err := await("removing the copy", func() error { return transfer.Cancel(c.ctx, &c.Site, c.dir, c.found != nil, c.stateDir(state)) })
		if err == nil {
			c.say("the import is called off, and %s is an ordinary directory", output.Printable(c.path))
		}
		return err
	})
	addStateFlag(c, &state)
	c.Flags().BoolVar(&force, "force", false, "remove the copy though the state is lost")
	c.SuggestFor = []string{"abort", "remove", "stop"}
	return c
}
