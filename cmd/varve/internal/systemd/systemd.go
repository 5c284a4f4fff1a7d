// Package systemd asks systemd about the host and about this process, by its tools. The daemons call it. It owns no
// state.
package systemd

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

const (
	askPatience = 10 * time.Second       // for a call of a tool
	askPause    = 200 * time.Millisecond // before the next attempt
)

// Manages reports whether systemd is the init system of this process. In a container it may only be that of the host.
func Manages() bool {
	name, _ := os.ReadFile("/proc/1/comm")
	_, err := os.Stat("/run/systemd/system")
	return err == nil && string(name) == "systemd\n"
}

// Booting reports whether systemd is still starting the host.
func Booting() bool { return slices.Contains([]string{"initializing", "starting"}, hostState()) }

// Stopping reports whether systemd is shutting the host down.
func Stopping() bool { return hostState() == "stopping" }

// hostState asks again if it gets no answer: while systemd signals the processes of a unit, it also hits new ones.
func hostState() string {
	for try := 0; try < 5 && Manages(); try++ {
		if state, _ := Run("systemctl", "is-system-running"); state != "" { // it fails for every state but "running"
			return state
		}
		time.Sleep(askPause)
	}
	return ""
}

// Run returns the output of one of systemd's tools.
func Run(tool string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), askPatience)
	defer cancel()
	out, err := Command(ctx, tool, args...).Output()
	return strings.TrimSpace(string(out)), err
}

// Command is one of systemd's tools. It has an environment of its own: mount(8) passes no PATH on, and the user's may
// lead to a mount.
func Command(ctx context.Context, tool string, args ...string) *exec.Cmd {
	path, err := exec.LookPath("/usr/bin/" + tool)
	if err != nil {
		path = "/bin/" + tool
	}
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Dir, cmd.Env = "/", []string{"LC_ALL=C"}
	return cmd
}

// OwnUnit names the unit that has this process; "": none is known.
func OwnUnit() string {
	own, _ := os.ReadFile("/proc/self/cgroup")
	first, _ := os.ReadFile("/proc/1/cgroup")
	return unitOf(string(own), string(first))
}

// unitOf finds the unit of a process, given its /proc/PID/cgroup and that of systemd.
func unitOf(own, systemd string) string {
	for line := range strings.Lines(systemd) {
		// In each hierarchy that systemd arranges, it lives in init.scope. A container may have a path before that.
		root, arranged := strings.CutSuffix(strings.TrimSpace(line), "init.scope")
		_, path, found := strings.Cut("\n"+own, "\n"+root)
		if !arranged || !found {
			continue
		}
		path, _, _ = strings.Cut(path, "\n")
		for name := range strings.SplitSeq(path, "/") {
			if !strings.HasSuffix(name, ".slice") {
				return strings.TrimPrefix(name, "_") // which escapes names that the kernel uses
			}
		}
	}
	return ""
}
