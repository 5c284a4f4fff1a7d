package offline

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/internal/memtable"
)

func mountCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "mount PID",
		Short: "print what a mount keeps for its next worker: waiting calls, open files and locks",
		Long: "Print what a mount keeps for its next worker. PID is its parent or its worker, which may hang or be stopped.\n" +
			"The lines of a busy mount are not of one moment.",
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			out := bufio.NewWriter(c.OutOrStdout())
			return cmp.Or(dumpMount(out, args[0]), out.Flush())
		},
	}
}

func dumpMount(w io.Writer, pid string) error {
	unknown := fmt.Errorf("%q is not the number of a mount's process; pgrep -af 'varve mount' lists them", pid)
	number, _ := strconv.Atoi(strings.TrimSpace(pid)) // there is no process 0
	dir := fmt.Sprintf("/proc/%d/fd", number)
	fds, err := os.ReadDir(dir)
	if os.IsPermission(err) {
		return fmt.Errorf("%w; run this as root", err)
	}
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
		return unknown
	}
	if err := fuse.DumpState(w, states["kernel"]); err != nil || states["client"] == nil { // it has never connected
		return err
	}
	return client.DumpState(w, states["client"])
}
