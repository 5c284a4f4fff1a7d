package ssdlogs

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/engine/raw"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/units"
)

const arguments = "An SSD is a directory or a whole device, as in chunkd.ssd. DISK is the ID of a hard disk."

// Command is 'varve ssd'.
func Command() *cobra.Command {
	c := &cobra.Command{Use: "ssd", Short: "list, copy or remove the write-ahead logs on an SSD of this host"}
	c.AddCommand(listCommand(), copyCommand(), removeCommand())
	return c
}

func listCommand() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use:   "list SSD",
		Short: "list the logs on an SSD",
		Long: "List the logs on an SSD. A hard disk has one while its chunkserver runs, after a crash, and after it has failed.\n" +
			arguments,
		Example: "  varve ssd list /dev/nvme0n1",
		Args:    cobra.ExactArgs(1),
		RunE:    func(c *cobra.Command, args []string) error { return list(c.OutOrStdout(), args[0], asJSON) },
	}
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

// listed is a row of 'varve ssd list'.
type listed struct {
	Disk    string `json:"disk"`
	Size    int64  `json:"size"`          // bytes
	Log     string `json:"log,omitempty"` // its identity, which is new at each start
	Records int    `json:"records"`
	Error   string `json:"error,omitempty"` // why it cannot be read
}

func list(out io.Writer, path string, asJSON bool) error {
	s, err := scan(path)
	if err != nil {
		return err
	}
	rows := []listed{}
	for _, log := range s.logs {
		row := listed{Disk: diskOf(log), Size: log.Size}
		if c, err := s.read(log); err != nil {
			row.Error = err.Error()
		} else {
			row.Log, row.Records = fmt.Sprintf("%016x", c.newest.Log), c.records
		}
		rows = append(rows, row)
	}
	if asJSON {
		enc := json.NewEncoder(out)
		enc.SetIndent("", "  ")
		return enc.Encode(rows)
	}
	if len(rows) == 0 {
		_, err := fmt.Fprintf(out, "%s has no logs\n", output.Printable(path))
		return err
	}
	w := output.Table(out)
	fmt.Fprintln(w, "DISK\tSIZE\tRECORDS\tLOG")
	for _, r := range rows {
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\n", output.Printable(r.Disk), units.Bytes(uint64(r.Size)), r.Records, r.Log+output.Escape(r.Error))
	}
	return w.Flush()
}

func copyCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "copy FROM TO [DISK...]",
		Short: "copy the logs of some hard disks, or all, to another SSD",
		Long: "Copy the logs of some hard disks, or all, to another SSD. Another log of the same disk is never overwritten.\n" +
			arguments + "\n\n" +
			"FROM is only read. If a chunkserver uses it, name the disks, and only those that it no longer writes to.\n" +
			"A directory takes logs while its chunkserver runs; a device only while that is stopped.",
		Example: "  varve ssd copy /dev/nvme0n1 /srv/nvme 5f1c09a7e3b2d844",
		Args:    cobra.MinimumNArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			return copyLogs(c.OutOrStdout(), args[0], args[1], args[2:])
		},
	}
}

func copyLogs(out io.Writer, fromPath, toPath string, disks []string) error {
	from, err := scan(fromPath)
	if err != nil {
		return err
	}
	logs, err := from.choose(disks)
	if err != nil {
		return err
	}
	var failures []error
	for _, log := range logs { // a log that is damaged keeps no other from being copied
		to, err := scan(toPath)
		if err != nil {
			return err
		}
		switch copied, err := from.copyTo(to, log); {
		case err != nil:
			failures = append(failures, err)
		case copied:
			fmt.Fprintf(out, "the log of disk %s is copied\n", output.Printable(diskOf(log)))
		default:
			fmt.Fprintf(out, "the log of disk %s is there already\n", output.Printable(diskOf(log)))
		}
	}
	return errors.Join(failures...)
}

// choose returns the logs of some disks, or else all. The copy of a log that is still written would soon lack synced
// writes, which its disk cannot always notice.
func (s *ssd) choose(disks []string) (logs []raw.Entry, err error) {
	switch {
	case len(disks) > 0:
	case len(s.logs) == 0:
		return nil, fmt.Errorf("%s has no logs", s.path)
	case s.inUse():
		return nil, fmt.Errorf("a chunkserver uses %s; name the disks that it no longer writes to", s.path)
	default:
		return s.logs, nil
	}
	for _, disk := range disks {
		log, err := s.find(disk)
		if err != nil {
			return nil, err
		}
		logs = append(logs, log)
	}
	return logs, nil
}

func removeCommand() *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use:   "remove SSD DISK",
		Short: "remove the log of a hard disk that was given up",
		Long: "Remove the log of a hard disk that was given up, or that serves elsewhere. Without --force it only says what\n" +
			"that may cost. The chunkserver of a device must be stopped.\n" + arguments,
		Example: "  varve ssd remove --force /dev/nvme0n1 5f1c09a7e3b2d844",
		Args:    cobra.ExactArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			s, err := scan(args[0])
			if err != nil {
				return err
			}
			log, err := s.find(args[1])
			if err != nil {
				return err
			}
			if !force {
				return fmt.Errorf("the log may have the last synced writes of disk %s, and files without another copy would "+
					"lose them; if the disk was given up, or serves with another SSD, repeat this with --force", diskOf(log))
			}
			if err := s.remove(log); err != nil {
				return err
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), "the log of disk %s is removed\n", diskOf(log))
			return err
		},
	}
	c.Flags().BoolVar(&force, "force", false, "remove it, although a disk that still needs it loses its last writes")
	return c
}
