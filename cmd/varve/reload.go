package main

import (
	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/conf"
)

// answerHangups has a master or metalogger that runs with the settings f say at each SIGHUP which of them have changed.
// What MooseFS reloads is in the changelog here, and key files are followed anyway.
func answerHangups(c *cobra.Command, f *conf.File, load func(*cobra.Command) (*conf.File, error)) {
	log := output.Logger(f.Cluster.Log)
	daemon.OnHangup(c.Context(), func() {
		now, err := load(c)
		if err != nil {
			log.Error("reload failed, all stays as it was", "err", err)
			return
		}
		daemon.WarnOfChanges(log, f, now, "cluster")
		daemon.WarnOfChanges(log, f, now, c.Name())
		log.Info("reload: the settings are valid; exports and racks change by 'varve exports load' and 'varve topology load'")
	})
}
