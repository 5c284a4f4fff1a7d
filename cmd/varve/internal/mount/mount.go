// Package mount implements 'varve mount', mfsmount(8) and the helpers that mount(8) and umount(8) call, and runs the
// process that serves a mount.
package mount

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/internal/security/auth"
)

// arguments are what the mount commands share.
type arguments struct {
	source     string   // as it was given
	masters    []string // of source; none: those of the configuration
	path       string   // of source
	dir        string
	options    string
	configured bool // no options were given: those of the configuration count
	keyFile    string
	foreground bool
	verbose    bool // say which options have no effect, and why
	logFile    string
	version    string // of the program

	moose       bool // the command is mfsmount(8)
	keyless     bool // the mount comes in under the exports
	passwordMD5 string
}

// Command is 'varve mount'.
func Command() *cobra.Command {
	var a arguments
	var sub string
	var reloads bool
	c := &cobra.Command{
		Use:   "mount [HOST:PORT[:/SUBDIR]] DIR",
		Short: "mount the file system on a directory",
		Long: "Mount the file system on DIR and return when it is mounted; 'umount DIR' ends it.\nWithout HOST:PORT the masters of the configuration, or of a running 'varve up', are used;\n" +
			"with --credential those of its file, and no cluster key is needed.\n" +
			"A host with neither comes in under the exports ('varve exports'), as does a mount with a password.\n\n" +
			"Mount options:\n" + fuse.OptionsHelp(),
		Example: "  varve mount --credential render.credential /mnt/varve\n" +
			"  varve mount 192.0.2.1:9421 /mnt/varve\n  varve mount 192.0.2.1:9421:/projects /mnt/projects -o ro\n  varve mount /mnt/varve -o remount,ro\n" +
			"  varve mount --reload /mnt/varve",
		Args: func(c *cobra.Command, args []string) error {
			if reloads {
				return cobra.MinimumNArgs(1)(c, args)
			}
			return cobra.RangeArgs(1, 2)(c, args)
		},
	}
	s := settings.Add(c, "mount")
	c.Flags().StringVar(&a.keyFile, "key-file", "", "file with the cluster key (default: cluster.key-file of the configuration)")
	c.Flags().StringVar(&sub, "path", "", "directory of the file system to mount (default: /, or that of the credential)")
	settings.AddMountOptions(c, "option", &a.options)
	c.Flags().BoolVarP(&a.foreground, "foreground", "f", false, "stay in the foreground")
	c.Flags().BoolVarP(&a.verbose, "verbose", "v", false, "say which mount options have no effect here, and why")
	c.Flags().StringVar(&a.logFile, "log-file", "",
		"append messages to this file (default: standard error with -f); "+
			"without -f the system's log gets warnings and errors")
	c.Flags().BoolVar(&reloads, "reload", false, "have this program take over the mounts on DIR..., under the programs that use them")
	c.RunE = daemon.Reporting(func(c *cobra.Command, args []string) error {
		if reloads && c.Flags().NFlag() > 1 {
			return errors.New("--reload takes no other flag: a mount keeps its settings until it is mounted again")
		} else if reloads {
			return reload(c.Context(), args, c.Root().Version)
		}
		a.configured = !c.Flags().Changed("option") && !c.Flags().Changed("options")
		if err := a.readArgs(args, "", "", sub); err != nil {
			return err
		}
		return a.mount(c, s)
	})
	return c
}

// readArgs reads what to mount, and where. Host, port and directory, as mfsmount has them in flags, count more
// than the source, and mfsmaster=, mfsport= and mfssubfolder= among the options most.
func (a *arguments) readArgs(args []string, host, port, sub string) (err error) {
	a.dir = args[len(args)-1]
	if len(args) == 2 {
		a.source = args[0]
	}
	moose, rest := fuse.SplitMooseOptions(a.options)
	a.options = rest
	host = cmp.Or(moose["mfsmaster"], host)
	port = cmp.Or(moose["mfsport"], port, conf.ClientPort)
	sub = cmp.Or(moose["mfssubfolder"], sub)
	if host == "" {
		a.masters, a.path, err = conf.ParseSource(a.source, port)
	} else {
		a.masters, err = conf.ParseAddresses(host, port)
	}
	if sub != "" || a.path == "" {
		a.path = path.Join("/", sub)
	}
	return err
}

// mount mounts with the settings of a tool, or changes what is mounted.
func (a arguments) mount(c *cobra.Command, s *settings.Flags) error {
	opts, err := fuse.ParseOptions(a.options)
	if err != nil {
		return err
	}
	if opts.Remount {
		return remount(c.Context(), a.dir, a.options, &opts)
	}
	f, err := a.configuration(c, s, &opts)
	if err != nil {
		return err
	}
	if a.masters != nil {
		f.Cluster.Masters = a.masters
	}
	f.Cluster.KeyFile = cmp.Or(a.keyFile, f.Cluster.KeyFile)
	if a.configured {
		a.options = f.Mount.Options
		if opts, err = fuse.ParseOptions(a.options); err != nil {
			return fmt.Errorf("mount.options: %w", err)
		}
	}
	if opts.HTTP != "" && !c.Flags().Changed("http") {
		if err := f.Mount.HTTP.UnmarshalText([]byte(opts.HTTP)); err != nil {
			return fmt.Errorf("mount option http: %w", err)
		}
	}
	opts.Later = opts.Later || a.foreground && unattended(a.options)
	if flag := c.Flags().Lookup("credential"); flag != nil && flag.Changed {
		opts.Credential = f.Mount.Credential
	}
	if err := a.chooseExports(f, &opts); err != nil {
		return err
	}
	if a.keyless {
		err = a.getPassword(c.Context(), &opts)
	} else {
		err = a.chooseCredential(f, &opts)
	}
	if err != nil {
		return err
	}
	a.version = c.Root().Version
	return mountNow(c.Context(), f, a, opts)
}

// mountNow mounts in this process (-f) or in one of its own.
func mountNow(ctx context.Context, f *conf.File, a arguments, opts fuse.Options) error {
	if a.verbose {
		for _, hint := range opts.Ignored {
			fmt.Fprintln(os.Stderr, "varve: no effect of mount option", hint)
		}
	}
	if err := fuse.CleanStale(a.dir); err != nil {
		return err
	}
	if err := fuse.CheckMountpoint(a.dir, opts); err != nil {
		return err
	}
	var keys *auth.Keyring
	if f.Mount.Credential == "" && !a.keyless {
		var err error
		if keys, err = settings.ToolKeys(f.Cluster.KeyFile); err != nil {
			if missing(f.Cluster.KeyFile) {
				err = fmt.Errorf("there is no cluster key file %s: name it with --key-file, or start 'varve up' "+
					"if you are trying Varve on this host", f.Cluster.KeyFile)
			}
			return fmt.Errorf("%w; a client needs only a file of 'varve client add': --credential FILE; or for the "+
				"exports, only the address of a master: HOST:PORT", err)
		}
	}
	if !a.foreground {
		return daemon.Background("--foreground")
	}
	j, err := newJob(f, &a, opts, keys)
	if err != nil {
		return err
	}
	return j.run(ctx, a.version)
}
