// Command varve is the whole of Varve: every daemon and every tool is a
// subcommand, a link to it called mfsmount, mfssetgoal, ... behaves as that
// tool of MooseFS, and one called mount.TYPE or umount.TYPE as mount(8) and umount(8) want it.
//
// This package is the wiring: it assembles the commands, which are in the packages below internal, and builds master,
// metalogger and chunkserver from their settings.
package main

import (
	"context"
	"crypto/fips140"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/attrs"
	"github.com/varvefs/varve/cmd/varve/internal/bench"
	"github.com/varvefs/varve/cmd/varve/internal/changes"
	"github.com/varvefs/varve/cmd/varve/internal/classes"
	"github.com/varvefs/varve/cmd/varve/internal/clients"
	"github.com/varvefs/varve/cmd/varve/internal/clone"
	"github.com/varvefs/varve/cmd/varve/internal/clusterkey"
	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/cmd/varve/internal/fileinfo"
	"github.com/varvefs/varve/cmd/varve/internal/history"
	"github.com/varvefs/varve/cmd/varve/internal/mirrors"
	"github.com/varvefs/varve/cmd/varve/internal/moosefs"
	"github.com/varvefs/varve/cmd/varve/internal/mount"
	"github.com/varvefs/varve/cmd/varve/internal/mount/parent"
	"github.com/varvefs/varve/cmd/varve/internal/mount/watcher"
	"github.com/varvefs/varve/cmd/varve/internal/offline"
	"github.com/varvefs/varve/cmd/varve/internal/operator"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/quota"
	"github.com/varvefs/varve/cmd/varve/internal/salvage"
	"github.com/varvefs/varve/cmd/varve/internal/search"
	"github.com/varvefs/varve/cmd/varve/internal/snap"
	"github.com/varvefs/varve/cmd/varve/internal/ssdlogs"
	"github.com/varvefs/varve/cmd/varve/internal/trash"
	"github.com/varvefs/varve/cmd/varve/internal/up"
	"github.com/varvefs/varve/internal/daemon/logqueue"
	"github.com/varvefs/varve/internal/feed"
)

func main() {
	if parent.IsWorker() {
		if err := mount.Work(version); err != nil {
			exit(1, "varve: "+err.Error())
		}
		exit(0, "")
	}
	if watcher.IsProcess() {
		watcher.Run()
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	name := filepath.Base(os.Args[0])
	if name == "varve" && mount.ByMountFuse(os.Args[1:]) {
		name = mount.FuseHelper
	}
	err := run(ctx, rootFor(name), os.Args[1:])
	if errors.As(err, &daemon.Refusal{}) { // signals stay caught: a supervisor that stops this process needs the status
		exit(daemon.ExitRefused, "varve: "+output.Message(err))
	}
	stop()
	switch code := moosefs.ExitCode(0); {
	case err == nil || errors.As(err, &code):
		exit(int(code), "")
	case errors.Is(err, feed.ErrGap):
		exit(changes.ExitGap, "varve: "+output.Message(err))
	case errors.Is(err, moosefs.ErrReported):
		exit(mount.ExitStatus(err), "")
	default:
		exit(mount.ExitStatus(err), speaker(name)+": "+output.Message(err))
	}
}

// exit ends the process after the lines of its log and a last message, if there is one.
func exit(status int, message string) {
	if message != "" {
		logqueue.Print(slog.LevelError, message)
	}
	logqueue.Flush(logqueue.Patience)
	os.Exit(status)
}

// speaker is who says what is wrong: scripts know the tools of MooseFS by their names.
func speaker(name string) string {
	if strings.HasPrefix(name, "mfs") {
		return name
	}
	return "varve"
}

func run(ctx context.Context, c *cobra.Command, args []string) error {
	if fips140.Enforced() { // gossip and link choose their own nonces, and exports have MD5 passwords
		return errors.New("GODEBUG=fips140=only is not supported; use fips140=on")
	}
	explain(c)
	if err := unknownCommand(c, args); err != nil {
		return err
	}
	c.SetArgs(args)
	return c.ExecuteContext(ctx)
}

// rootFor gives the command for the name that the binary was called by.
func rootFor(name string) *cobra.Command {
	c := moosefs.Command(name)
	switch {
	case strings.HasPrefix(name, mount.HelperPrefix):
		c = mount.HelperCommand(name)
	case strings.HasPrefix(name, mount.UnhelperPrefix):
		c = mount.UnhelperCommand(name)
	}
	if c != nil {
		setVersion(c)
		c.SilenceUsage, c.SilenceErrors = true, true
		c.CompletionOptions.DisableDefaultCmd = true // "completion" is a path like others
		return c
	}
	return root()
}

func root() *cobra.Command {
	c := &cobra.Command{
		Use:           "varve",
		Short:         "a distributed POSIX file system",
		Long:          "Varve is a distributed POSIX file system: one binary for every role.\n\nTry it: varve up --dir /var/tmp/varve --mount /mnt/varve",
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	setVersion(c)
	c.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return fmt.Errorf("%w; see '%s --help'", err, c.CommandPath())
	})
	group(c, "Run a cluster:", up.Command(), initCommand(), masterCommand(), metaloggerCommand(), chunkdCommand(), mount.Command(),
		checkConfigCommand())
	group(c, "Watch it:",
		operator.StatusCommand(), operator.TopCommand(), history.Command(), operator.EventsCommand(), changes.Command())
	group(c, "Servers and disks:",
		operator.ServerCommand(), operator.DiskCommand(), ssdlogs.Command(), operator.TopologyCommand(), operator.LimitsCommand())
	group(c, "Access:",
		clients.Command(), clients.ExportsCommand(), clusterkey.Command(), operator.TLSCommand(), operator.EndSessionCommand())
	group(c, "Files and directories:",
		classes.Command(), attrs.GoalCommand(), attrs.FlagsCommand(), quota.Command(),
		fileinfo.Command(), fileinfo.DirCommand(), fileinfo.PathsCommand(), clone.Command(), clone.RemoveCommand())
	group(c, "Find and remove files:", search.FindCommand(), search.RemoveCommand(), search.ExpireCommand())
	group(c, "Trash, snapshots and backups:",
		trash.Command(), attrs.TrashTimeCommand(), snap.Command(), mirrors.Command(), mirrors.SendCommand(), mirrors.ReceiveCommand())
	group(c, "Move in from MooseFS:", mirrors.ImportCommand())
	group(c, "Lost and damaged data:",
		operator.MissingCommand(), fileinfo.CheckCommand(), fileinfo.RepairCommand(), operator.UnknownCommand(), salvage.Command())
	group(c, "Look inside and measure:", offline.InspectCommand(), bench.Command(), sampleCommand())
	c.AddCommand(formerly("snapshot", clone.Command()), formerly("rmsnapshot", clone.RemoveCommand()))
	c.AddCommand(manCommand(), reloadCommand())
	return c
}

// formerly gives a command the name that it had in a release. The help does not list it.
func formerly(name string, c *cobra.Command) *cobra.Command {
	c.Use, c.Hidden = name+strings.TrimPrefix(c.Use, c.Name()), true
	return c
}

func group(parent *cobra.Command, title string, children ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, c := range children {
		c.GroupID = title
		parent.AddCommand(c)
	}
}
