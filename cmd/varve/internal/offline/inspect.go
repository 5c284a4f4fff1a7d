// Package offline implements the commands that work on the files of a stopped daemon: 'varve inspect', 'varve master
// recover', 'varve master verify' and 'varve chunkd --check'.
package offline

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/cmd/varve/internal/ssdlogs"
	"github.com/varvefs/varve/master"
	"github.com/varvefs/varve/master/image"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/master/past"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/segment"
	"golang.org/x/sys/unix"
)

// InspectCommand is 'varve inspect'.
func InspectCommand() *cobra.Command {
	c := &cobra.Command{Use: "inspect", Short: "print what is in a stream, a mount's state or the files of a stopped daemon"}
	var asJSON, verify bool
	seg := &cobra.Command{
		Use:   "segment DIR",
		Short: "print the segments and frames of a chunkserver's directory or device",
		Args:  cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return segment.Inspect(args[0], c.OutOrStdout(), asJSON, verify)
		},
	}
	seg.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	seg.Flags().BoolVar(&verify, "verify", false, "read all data and check its checksums")
	var one string
	index := &cobra.Command{
		Use:   "index DIR",
		Short: "print which bytes of which chunk lie where in a chunkserver's directory or device",
		Args:  cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			var id uint64
			if one != "" {
				var err error
				if id, err = strconv.ParseUint(one, 16, 64); err != nil || id == 0 {
					return fmt.Errorf("--chunk %s: write the chunk's number in hexadecimal, as 'varve fileinfo' prints it", one)
				}
			}
			return segment.InspectIndex(args[0], c.OutOrStdout(), asJSON, chunk.ID(id))
		},
	}
	index.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	index.Flags().StringVar(&one, "chunk", "", "print this chunk only")
	log := &cobra.Command{
		Use:   "wal FILE | SSD DISK",
		Short: "print a write-ahead log that a crash has left on a chunkserver's SSD",
		Args:  cobra.RangeArgs(1, 2),
		RunE:  func(c *cobra.Command, args []string) error { return inspectWAL(c.OutOrStdout(), args, asJSON) },
	}
	log.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	c.AddCommand(seg, index, log, streamCommand(), mountCommand(), mooseFSCommand(),
		&cobra.Command{
			Use:   "changelog DIR",
			Short: "print the changelog of a master's or metalogger's directory, a line an operation",
			Long: "Print the changelog in DIR, a line an operation. DIR is a master's or metalogger's directory, or the directory log in it.\n" +
				"The last line says how far it goes. Of two voters' logs the one whose last entry has the higher term has more,\n" +
				"and with the same term the one with the higher index.",
			Args: cobra.ExactArgs(1),
			RunE: func(c *cobra.Command, args []string) error {
				return journal.Dump(master.LogDir(args[0]), c.OutOrStdout(), batchText)
			},
		},
		&cobra.Command{
			Use:   "image FILE",
			Short: "print an image of the tree",
			Args:  cobra.ExactArgs(1),
			RunE: func(c *cobra.Command, args []string) error {
				f, err := os.Open(args[0])
				if err != nil {
					return err
				}
				defer f.Close()
				return image.Dump(c.OutOrStdout(), f)
			},
		},
		&cobra.Command{
			Use:   "history FILE",
			Short: "print the figures of the past that a master keeps in the file 'history' of its directory",
			Args:  cobra.ExactArgs(1),
			RunE: func(c *cobra.Command, args []string) error {
				f, err := os.Open(args[0])
				if err != nil {
					return err
				}
				defer f.Close()
				return past.Dump(c.OutOrStdout(), f, func(ns int64) string { return time.Unix(0, ns).UTC().Format(time.RFC3339) })
			},
		})
	return c
}

// inspectWAL prints the log in a file, or that of a disk on an SSD. On a whole device the log has no path of its own.
func inspectWAL(w io.Writer, args []string, asJSON bool) error {
	if len(args) == 1 {
		return segment.InspectWAL(args[0], w, asJSON)
	}
	data, err := ssdlogs.Read(args[0], args[1])
	if err != nil {
		return err
	}
	f, err := namelessFile()
	if err != nil {
		return fmt.Errorf("a temporary file: %w", err)
	}
	defer f.Close()
	if _, err := f.Write(data); err != nil {
		return err
	}
	return segment.InspectWAL(fmt.Sprint("/proc/self/fd/", f.Fd()), w, asJSON)
}

// namelessFile is in memory, but before Linux 3.17.
func namelessFile() (*os.File, error) {
	if fd, err := unix.MemfdCreate("wal", unix.MFD_CLOEXEC); err == nil {
		return os.NewFile(uintptr(fd), "wal"), nil
	}
	f, err := os.CreateTemp("", "varve-wal-")
	if err == nil {
		_ = os.Remove(f.Name()) // else it stays
	}
	return f, err
}

// batchText is one entry of the changelog as text: a line for each operation.
func batchText(data []byte) string {
	entries, err := state.DecodeBatch(data)
	if err != nil {
		return "damaged: " + err.Error()
	}
	lines := make([]string, len(entries))
	for i := range entries {
		lines[i] = entries[i].String()
	}
	return strings.Join(lines, "\n")
}
