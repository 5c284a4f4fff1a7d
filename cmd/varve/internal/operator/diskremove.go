package operator

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func diskRemoveCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "remove DIR",
		Short: "drain a disk of this host, take it out of the settings, and forget it",
		Long: "Remove a disk of the chunkserver on this host: drain it, take it out of chunkd.dirs or chunkd.dirs-file, reload\n" +
			"the chunkserver, and forget the disk. Run it as root. After Ctrl-C or an error the same command goes on.\n" +
			"The exit code is 0 when the disk may be pulled.",
		Example: "  varve disk remove /srv/disk3",
		Args:    cobra.ExactArgs(1),
	}
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, args []string) error {
		a := &asker{c: c, s: s}
		defer a.close()
		dir, err := filepath.Abs(args[0])
		if err != nil {
			return err
		}
		var file string
		pid, id, err := a.localDisk(dir)
		if err == nil {
			file, err = settings.DirsSource(c.Root(), pid)
		}
		if err == nil {
			err = a.drainForRemoval(id)
		}
		if err == nil {
			err = a.takeOut(file, dir)
		}
		if err == nil {
			_, err = forgetDisk(c.Context(), a.cl, id, false)
		}
		if err == nil {
			fmt.Fprintf(c.OutOrStdout(), "disk %s is removed; you can unmount it and pull it\n", output.Printable(dir))
		}
		return err
	}
	return c
}

// localDisk finds a disk of a chunkserver that runs on this host, and returns its process and the disk's identity.
func (a *asker) localDisk(dir string) (pid int, id string, _ error) {
	if err := a.dial(); err != nil {
		return 0, "", err
	}
	st, err := a.cl.Status(a.c.Context())
	if err != nil {
		return 0, "", err
	}
	host, _ := os.Hostname() // without it nothing is found
	found := 0
	for i := range st.Servers {
		s := &st.Servers[i]
		for k := range s.Disks {
			if d := &s.Disks[k]; s.Name == host && s.State == "up" && filepath.Clean(d.Path) == dir && d.ID != "" && !d.Forgotten {
				pid, id, found = s.Pid, d.ID, found+1
			}
		}
	}
	switch found {
	case 0:
		return 0, "", fmt.Errorf("no chunkserver that runs on this host, %s, has the disk %s; run this on the disk's host, "+
			"and name it as 'varve disk list' does", host, output.Printable(dir))
	case 1:
		return pid, id, nil
	}
	return 0, "", fmt.Errorf("%d disks are known as %s:%s; forget one that was replaced, or use 'varve disk drain' with "+
		"the identity", found, host, output.Printable(dir))
}

// drainForRemoval returns when the disk has nothing that is needed.
func (a *asker) drainForRemoval(id string) error {
	d, err := drainableDisk.order(a, id, wire.DrainArgs{})
	if err == nil {
		d, err = a.awaitDrain(d)
	}
	if a.c.Context().Err() != nil {
		return errors.New("the drain goes on, so do not pull the disk yet; run this command again, or 'varve disk undrain " + id + "'")
	}
	if err == nil && d.Last {
		return fmt.Errorf("%s is drained. %s, then run 'varve server forget %s'", drainTitle(d), d.Removal(), d.Server)
	}
	return err
}

// takeOut has the chunkserver close a disk for good.
func (a *asker) takeOut(file, dir string) error {
	pid, _, err := a.localDisk(dir) // it may have been restarted during the drain
	if err != nil {
		return err
	}
	changed, err := settings.DropDir(file, dir)
	for _, name := range changed {
		fmt.Fprintf(a.c.OutOrStdout(), "%s no longer names %s\n", output.Printable(name), output.Printable(dir))
	}
	if err != nil {
		return fmt.Errorf("%w, and run this command again", err)
	}
	return daemon.AskReload(a.c.Context(), pid)
}

// closePatience is how long the master may take to hear that a chunkserver has closed a disk.
const closePatience = 10 * time.Second

// forgetDisk forgets a disk. While it is refused for one that is drained, the news of a reload may be on its way.
func forgetDisk(ctx context.Context, cl *admin.Client, name string, force bool) (*wire.ForgetDiskReply, error) {
	for begin := time.Now(); ; time.Sleep(drainPoll) {
		r, err := cl.ForgetDisk(ctx, name, force)
		if !errors.Is(err, status.Busy) || time.Since(begin) > closePatience {
			return r, err
		}
		disk, _ := cl.DiskToDrain(ctx, name) // then there is no such drain
		drains, _ := cl.Drains(ctx)
		i := slices.IndexFunc(drains, func(d wire.DrainStatus) bool { return d.Disk != "" && d.Disk == disk.Disk })
		if i < 0 || drains[i].State == wire.DrainRunning {
			return nil, err
		}
		if drains[i].State == wire.DrainRemoved { // perhaps only now
			return cl.ForgetDisk(ctx, name, force)
		}
	}
}
