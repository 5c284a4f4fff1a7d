package offline

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/cmd/varve/internal/mount/parent"
	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/internal/mount/memtable"
)

func mountCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "mount DIR",
		Short: "print what a mount keeps for its next worker: waiting calls, open files and locks",
		Long: "Print what the mount on DIR keeps for its next worker, even if it hangs.\n" +
			"The lines of a busy mount are not of one moment.",
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			out := bufio.NewWriter(c.OutOrStdout())
			return cmp.Or(dumpMount(out, args[0]), out.Flush())
		},
	}
}

func dumpMount(w io.Writer, mountpoint string) error {
	pid, err := parent.Find(mountpoint)
	if err != nil {
		return fmt.Errorf("%s: %w", mountpoint, err)
	}
	dir := fmt.Sprintf("/proc/%d/fd", pid)
	fds, _ := os.ReadDir(dir) // then there is no state
	states := map[string]*os.File{}
	for _, fd := range fds {
		name := filepath.Join(dir, fd.Name())
		if target, _ := os.Readlink(name); !strings.HasPrefix(target, "/memfd:") {
			continue
		}
		if file, err := os.Open(name); err == nil {
			defer file.Close()
			states[memtable.NameOf(file)] = file
		}
	}
	if states["kernel"] == nil {
		return fmt.Errorf("%s: its process cannot be read; run this as root, where the mount was started", mountpoint)
	}
	if err := fuse.DumpState(w, states["kernel"]); err != nil || states["client"] == nil { // it has never connected
		return err
	}
	return client.DumpState(w, states["client"])
}
