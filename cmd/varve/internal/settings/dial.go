package settings

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/status"
)

// Dial connects a tool to the cluster that its settings name.
func Dial(c *cobra.Command, s *Flags) (*admin.Client, error) {
	f, err := s.LoadTool(c, "")
	if err != nil {
		return nil, err
	}
	return DialMasters(c, f, f.Cluster.Masters)
}

// DialMasters connects a tool to these masters, with the key of a configuration.
func DialMasters(c *cobra.Command, f *conf.File, masters []string) (*admin.Client, error) {
	keys, err := ToolKeys(f.Cluster.KeyFile)
	if err != nil {
		return nil, err
	}
	cl, err := admin.DialWith(c.Context(), masters, keys)
	if err != nil {
		return nil, Unreachable(err)
	}
	cl.Waiting = func() func() { return output.Progress("waiting for the master", nil) }
	return cl, nil
}

// Unreachable adds to the error of a connection to the masters what to look at when none answers.
func Unreachable(err error) error {
	if code := status.CodeOf(err); code == status.Closed || code == status.Timeout {
		return fmt.Errorf("%w; does 'varve master' run there, and does the firewall let this port through?", err)
	}
	return err
}
