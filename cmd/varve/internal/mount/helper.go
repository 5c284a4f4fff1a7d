package mount

import (
	"errors"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/fuse"
)

// The names by which mount(8) and umount(8) call the program for a type begin with these.
const (
	HelperPrefix   = "mount."
	UnhelperPrefix = "umount."
)

// FuseHelper is the name for when mount.fuse(8) calls the program: for the type fuse.varve it runs 'varve SOURCE DIR -o
// OPTIONS'.
const FuseHelper = HelperPrefix + "fuse.varve"

// ByMountFuse says whether these are the arguments that mount.fuse(8) gives: a source is no subcommand.
func ByMountFuse(args []string) bool { return len(args) > 1 && strings.ContainsAny(args[0], ":#") }

// HelperCommand is what mount(8) calls for a type (varve, mfsmount, fuse.mfsmount, ...) if
// the binary is linked to /sbin/mount.TYPE: mount.TYPE SOURCE DIR [-sfnvrw] [-o OPTIONS] [-t TYPE].
func HelperCommand(name string) *cobra.Command {
	var a arguments
	var fake, sloppy, ro, rw, ignored bool
	var kind string
	c := &cobra.Command{
		Use:     name + " HOST[:PORT]:/[SUBDIR] DIR",
		Short:   "mount the file system for mount(8) and a line of fstab",
		Long:    "Mount the file system for mount(8) and a line of /etc/fstab, and return when it is mounted.\n\nMount options:\n" + fuse.OptionsHelp(),
		Example: "  mount -t varve mfsmaster:9421:/ /mnt/varve",
		Args:    cobra.ExactArgs(2),
	}
	s := settings.Add(c)
	settings.AddMountOptions(c, "options", &a.options)
	c.Flags().BoolVarP(&fake, "fake", "f", false, "check the arguments only")
	c.Flags().BoolVarP(&sloppy, "sloppy", "s", false, "ignore unknown options")
	c.Flags().BoolVarP(&ignored, "no-mtab", "n", false, "no effect")
	c.Flags().BoolVarP(&a.verbose, "verbose", "v", false, "say which options have no effect, and why")
	c.Flags().BoolVarP(&ro, "read-only", "r", false, "same as -o ro")
	c.Flags().BoolVarP(&rw, "read-write", "w", false, "same as -o rw")
	c.Flags().StringVarP(&kind, "types", "t", "", "no effect")
	c.Flags().BoolVar(&a.foreground, "foreground", false, "stay in the foreground")
	c.RunE = daemon.Reporting(func(c *cobra.Command, args []string) error {
		for word, on := range map[string]bool{"ro": ro, "rw": rw} {
			if on {
				a.options += "," + word
			}
		}
		if sloppy {
			a.options = "sloppy," + a.options
		}
		if err := a.readHelper(args); err != nil {
			return err
		}
		if err := a.restoreDropped(); err != nil {
			return err
		}
		if fake {
			_, err := fuse.ParseOptions(a.options)
			return err
		}
		return a.mount(c, s)
	})
	return c
}

// readHelper reads the source and the directory that mount(8) gives. The mount is named
// like its source: that is how 'mount -a' sees that a line of fstab is mounted already.
func (a *arguments) readHelper(args []string) error {
	if err := a.readArgs(args, "", "", ""); err != nil {
		return err
	}
	if o, _ := fuse.ParseOptions(a.options); o.Remount { // which ignores the source, as mount(2) does
		return nil
	}
	a.options = strings.TrimSuffix("fsname="+fuse.EscapeOption(a.source)+","+a.options, ",")
	return nil
}

// UnhelperCommand is what umount(8) calls for a mount if the binary is linked to
// /sbin/umount.fuse.varve: umount.fuse.varve DIR [-flnrv] [-t TYPE].
func UnhelperCommand(name string) *cobra.Command {
	var lazy, force, readOnly, ignored bool
	var kind string
	c := &cobra.Command{
		Use:   name + " DIR",
		Short: "unmount the file system for umount(8)",
		Long:  "Unmount the file system for umount(8), and wait while what programs have written and closed makes progress to the disks.",
		Args:  cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			err := fuse.Unmount(args[0], lazy, force)
			if readOnly && errors.Is(err, syscall.EBUSY) {
				return fuse.Remount(args[0], "ro")
			}
			return err
		},
	}
	c.Flags().BoolVarP(&lazy, "lazy", "l", false, "take it from the tree now, and end it when nobody uses it")
	c.Flags().BoolVarP(&force, "force", "f", false, "break off whoever waits for it")
	c.Flags().BoolVarP(&ignored, "no-mtab", "n", false, "no effect")
	c.Flags().BoolVarP(&readOnly, "read-only", "r", false, "make it read-only if it is in use")
	c.Flags().BoolVarP(&ignored, "verbose", "v", false, "no effect")
	c.Flags().StringVarP(&kind, "types", "t", "", "no effect")
	return c
}
