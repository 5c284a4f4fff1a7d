package mount

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/fuse"
)

// mooseFlags are the flags of mfsmount(8) that say the same as an option.
var mooseFlags = []struct{ letter, option, value string }{
	{"B", "mfsbind", "IP"}, {"L", "mfsproxy", "IP"}, {"c", "mfscfgfile", "FILE"},
	{"m", "mfsmeta", ""}, {"n", "mfsnostdmountoptions", ""}, {"d", "debug", ""},
}

// MfsmountCommand is mfsmount(8): [HOST[:PORT]:[PATH]] [options] MOUNTPOINT,
// also in the order in which mount.fuse(8) calls it for a line of fstab.
func MfsmountCommand() *cobra.Command {
	a := arguments{moose: true}
	var host, port, sub string
	c := &cobra.Command{
		Use:   "mfsmount [HOST[:PORT]:[PATH]] MOUNTPOINT",
		Short: "mount the file system, with the arguments of mfsmount(8)",
		Long:  "Mount the file system, with the arguments of mfsmount(8).\n\nMount options:\n" + fuse.OptionsHelp(),
		Args:  cobra.RangeArgs(1, 2),
	}
	c.Flags().SetInterspersed(true)
	s := settings.Add(c)
	c.Flags().StringVarP(&host, "master", "H", "", "master's host, or a list of them (default: the masters of the configuration)")
	c.Flags().StringVarP(&port, "port", "P", "", "master's port (default 9421)")
	c.Flags().StringVarP(&sub, "subfolder", "S", "", "directory of the file system to mount (default /)")
	settings.AddMountOptions(c, "option", &a.options)
	c.Flags().BoolVarP(&a.foreground, "foreground", "f", false, "stay in the foreground")
	c.Flags().StringVar(&a.logFile, "log-file", "", "append messages to this file")
	c.Flags().BoolP("version", "V", false, "show the version")
	ask := c.Flags().BoolP("password", "p", false, "ask for the password of the export")
	c.Flags().BoolVar(ask, "mfspassword", false, "same as --password")
	c.Flags().BoolP("single", "s", false, "no effect")
	for _, f := range mooseFlags {
		if f.value == "" {
			c.Flags().BoolP(f.option, f.letter, false, "same as -o "+f.option)
		} else {
			c.Flags().StringP(f.option, f.letter, "", "same as -o "+f.option+"="+f.value)
		}
	}
	c.RunE = daemon.Reporting(func(c *cobra.Command, args []string) error {
		for _, f := range mooseFlags {
			if c.Flags().Changed(f.option) {
				a.options = f.option + "," + a.options
			}
		}
		if *ask {
			a.options = "askpassword," + a.options
		}
		a.configured = a.options == ""
		a.foreground = a.foreground || c.Flags().Changed("debug")
		if err := a.readArgs(args, host, port, sub); err != nil {
			return err
		}
		return a.mount(c, s)
	})
	return c
}

// serveMeta mounts the removed files (-o mfsmeta), and returns when they are unmounted.
func (m *mounting) serveMeta(ctx context.Context) error {
	if os.Geteuid() != 0 {
		return errors.New("only root may mount the removed files of all users; everybody finds his own in .trash of the mounted file system")
	}
	m.Path, m.Mount.State = "/", ""
	m.serveMetrics(ctx)
	if m.Options.Later { // the mount appears when a master is there
		daemon.Detach()
		daemon.NotifyParent("", nil)
	}
	if err := m.connect(ctx); err != nil {
		return err
	}
	server, err := fuse.MountMeta(m.client.Load(), m.Dir, "varvemeta#"+strings.Join(m.Cluster.Masters, ","), m.Options, m.log)
	if err != nil {
		return errors.Join(err, m.close())
	}
	m.log.Info("removed files are mounted", "dir", m.Dir, "masters", m.Cluster.Masters)
	announce("", m.log)
	go func() {
		<-ctx.Done()
		again := make(chan os.Signal, 1)
		signal.Notify(again, syscall.SIGINT, syscall.SIGTERM)
		m.stop(server, again)
	}()
	server.Serve()
	return m.close()
}
