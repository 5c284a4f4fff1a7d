// Package salvage implements 'varve salvage', which recovers bytes that read as zeros after a truncation.
package salvage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const salvageHelp = `After a truncation the rest of a file reads as zeros, whatever the chunkservers still have there. Mounts before version 0.2.0
could lose bytes in this way that were written between two truncations.

Without arguments this command lists the files of the whole file system in which the chunkservers have something else than the
zeros that are read: perhaps lost bytes, perhaps only what was there before the truncation. With PATH, as it is listed, and a
new file DEST it writes there what the file would be with these bytes. It changes nothing in the file system.

If DEST is right, copy it over the file. The bytes are gone as soon as something is written behind the truncation.`

// Command is 'varve salvage'.
func Command() *cobra.Command {
	c := &cobra.Command{
		Use:     "salvage [PATH DEST]",
		Short:   "find bytes that were taken for zeros after a truncation",
		Long:    salvageHelp,
		Example: "  varve salvage\n  varve salvage /projects/a.db /tmp/a.db\n  cmp -l /mnt/varve/projects/a.db /tmp/a.db | less\n  cp /tmp/a.db /mnt/varve/projects/a.db",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 0 && len(args) != 2 {
				return errors.New("salvage wants nothing, to list files, or the PATH of one and a new file DEST")
			}
			return nil
		},
	}
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, args []string) error {
		ctx := c.Context()
		adm, err := settings.Dial(c, s)
		if err != nil {
			return err
		}
		defer adm.Close()
		f, err := s.LoadTool(c, "")
		if err != nil {
			return err
		}
		cl, err := reader(ctx, f, c.Root().Version)
		if err != nil {
			return err
		}
		defer cl.Close(context.WithoutCancel(ctx))
		if len(args) == 0 {
			return listCutOff(c, adm, cl)
		}
		ino, err := adm.Path(ctx, args[0])
		if err != nil {
			return fmt.Errorf("%w; PATH begins at the root of the file system, not at that of this host", err)
		}
		return salvage(ctx, cl, ino, args[1])
	}
	return c
}

// reader opens a session that reads files without a mount.
func reader(ctx context.Context, f *conf.File, version string) (*client.Client, error) {
	host, _ := os.Hostname()
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	return client.Connect(ctx, client.Config{
		Masters: f.Cluster.Masters, KeyFile: f.Cluster.KeyFile, Host: host, Mount: "varve salvage", Version: version,
		ReadOnly: true, Log: output.Logger("error"),
	})
}

// listCutOff prints every file that has more on the chunkservers than is read.
func listCutOff(c *cobra.Command, adm *admin.Client, cl *client.Client) error {
	ctx := c.Context()
	found, unread := 0, 0
	seen := make(map[uint64]bool) // a file may have several such chunks
	for from := uint32(0); ; {
		parts, next, err := adm.CutOff(ctx, from)
		if err != nil {
			return err
		}
		for i := range parts {
			p := &parts[i]
			if seen[p.Ino] {
				continue
			}
			seen[p.Ino] = true
			n, err := countCutOff(ctx, cl, p)
			switch {
			case ctx.Err() != nil:
				return ctx.Err()
			case errors.Is(err, status.Stale), errors.Is(err, status.NotFound):
				// It was removed meanwhile.
			case err != nil:
				unread++
				fmt.Fprintf(c.OutOrStdout(), "%12s  %s  (%v)\n", "cannot read", output.Printable(p.Path), output.Message(err))
			case n > 0:
				found++
				fmt.Fprintf(c.OutOrStdout(), "%12d  %s\n", n, output.Printable(p.Path))
			}
		}
		if next == 0 {
			break
		}
		from = next
	}
	fmt.Fprintf(c.ErrOrStderr(), "%d files have bytes on the chunkservers that are read as zeros since a truncation\n", found)
	if unread > 0 {
		return fmt.Errorf("%d files could not be read", unread)
	}
	return nil
}

// countCutOff counts the bytes that are not zeros.
func countCutOff(ctx context.Context, cl *client.Client, p *wire.CutOff) (n int, err error) {
	f, err := cl.OpenFile(ctx, inode.Ino(p.Ino), uint32(os.O_RDONLY))
	if err != nil {
		return 0, err
	}
	defer f.Close()
	err = f.CutOff(ctx, func(_ int64, p []byte) error {
		n += len(p) - bytes.Count(p, []byte{0})
		return nil
	})
	return n, err
}

// salvage writes a file, with the bytes that are not read, to dest.
func salvage(ctx context.Context, cl *client.Client, ino inode.Ino, dest string) (err error) {
	from, err := cl.OpenFile(ctx, ino, uint32(os.O_RDONLY))
	if err != nil {
		return err
	}
	defer from.Close()
	a, err := cl.GetAttr(ctx, ino)
	if err != nil {
		return err
	}
	to, err := os.OpenFile(dest, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, to.Close()) }()
	if err := to.Truncate(int64(a.Attr.Size)); err != nil {
		return err
	}
	put := func(off int64, p []byte) error {
		_, err := to.WriteAt(p, off)
		return err
	}
	if err := copyData(ctx, from, put); err != nil {
		return err
	}
	return from.CutOff(ctx, put)
}

// copyData hands over all bytes of a file but for its holes.
func copyData(ctx context.Context, f *client.File, put func(off int64, p []byte) error) error {
	buf := make([]byte, 1<<20)
	for at := int64(0); ; {
		data, err := f.Seek(ctx, at, client.SeekData)
		if errors.Is(err, status.NoDevice) {
			return nil // the rest is a hole
		}
		if err != nil {
			return err
		}
		n, err := f.ReadAt(ctx, buf, data)
		if err != nil {
			return err
		}
		if err := put(data, buf[:n]); err != nil {
			return err
		}
		at = data + int64(n)
	}
}
