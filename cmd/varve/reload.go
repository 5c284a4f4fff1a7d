package main

import (
	"fmt"
	"log/slog"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/conf"
)

// reloadCommand is the ExecReload of the servers' units.
func reloadCommand() *cobra.Command {
	return &cobra.Command{
		Use: "reload PID", Hidden: true, Args: cobra.ExactArgs(1),
		Short: "have a master, metalogger or chunkserver read its settings again, and fail if it refuses them",
		RunE: func(c *cobra.Command, args []string) error {
			pid, err := strconv.Atoi(args[0])
			if err != nil {
				return fmt.Errorf("%q is no process ID; use 'systemctl reload' with the daemon's unit", args[0])
			}
			return daemon.AskReload(c.Context(), pid)
		},
	}
}

// finishReload logs a refusal, and answers the request.
func finishReload(answer daemon.Reload, refused error, log *slog.Logger) {
	if refused != nil {
		log.Error("reload failed, all stays as it was", "err", refused)
	}
	answer(refused)
}

// answerReloads has a master or metalogger that runs with the settings f say at each reload which of them have changed.
// What MooseFS reloads is in the changelog here, and key files are followed anyway.
func answerReloads(c *cobra.Command, f *conf.File, load func(*cobra.Command) (*conf.File, error)) {
	log := daemon.Logger(f.Cluster.Log)
	requests := daemon.Reloads(c.Context())
	go func() {
		for answer := range requests {
			now, err := load(c)
			if err == nil {
				err = roleChecks[c.Name()](now)
			}
			if err == nil {
				daemon.WarnOfChanges(log, f, now, "cluster")
				daemon.WarnOfChanges(log, f, now, c.Name())
				log.Info("reload: the settings are valid; exports and racks change by 'varve exports load' and 'varve topology load'")
			}
			finishReload(answer, err, log)
		}
	}()
}
