package fuse

import (
	"log/slog"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/self"
)

// modes are what a mount does where its process lacks something. Mounting in the manual has their costs.
var modes = []struct {
	name, cause, remedy string
	applies             func() bool
}{
	{
		"direct", "it cannot open its files by handle or see what programs do with them, so they bypass the page cache",
		"run it as root with CAP_DAC_READ_SEARCH and CAP_SYS_PTRACE", bypassesCache,
	},
	{
		"hidden-callers", "/proc does not show it all programs",
		"run it in the host's PID namespace with CAP_SYS_PTRACE, and let it read /proc/kallsyms and /proc/PID/stack",
		func() bool { return !proc.SeesCallers() },
	},
}

// bypassesCache reports whether the mode is "direct".
var bypassesCache = sync.OnceValue(func() bool { return !self.OpensHandles() || !proc.Capable(unix.CAP_SYS_PTRACE) })

// Mode names the slower modes in which this process serves mounts, with commas between them; "": none.
func Mode() string {
	var names []string
	for _, m := range modes {
		if m.applies() {
			names = append(names, m.name)
		}
	}
	return strings.Join(names, ",")
}

func logMode(log *slog.Logger, dir string) {
	for _, m := range modes {
		if m.applies() {
			log.Warn("the mount runs in a slower mode", "dir", dir, "mode", m.name, "why", m.cause, "remedy", m.remedy)
		}
	}
}
