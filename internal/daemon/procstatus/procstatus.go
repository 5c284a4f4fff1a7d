// Package procstatus reads proc_pid_status(5) and proc_locks(5), for the parts of a mount that take over from a dead
// process. It has no state.
package procstatus

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Number translates a PID of the caller's PID namespace into the one that /proc uses, which differs if /proc belongs to
// an outer namespace. It returns 0 if the process does not exist.
func Number(pid int) int {
	fd, err := unix.PidfdOpen(pid, 0)
	if errors.Is(err, unix.ESRCH) {
		return 0
	} else if err != nil { // before Linux 5.3
		return pid
	}
	defer unix.Close(fd)
	info, _ := os.ReadFile(fmt.Sprint("/proc/self/fdinfo/", fd))
	_, line, _ := strings.Cut(string(info), "\nPid:")
	_, _ = fmt.Sscan(line, &pid) // without the line, pid stays as it is
	return max(pid, 0)
}

// Dying reports whether a process has exited or was killed, and still exists. pid is a result of Number. While one of
// its threads waits in the kernel, the process keeps its descriptors and their locks.
func Dying(pid int) (bool, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return false, err
	}
	for line := range strings.Lines(string(b)) {
		name, value, _ := strings.Cut(line, ":")
		value = strings.TrimSpace(value)
		switch name {
		case "State":
			if value != "" && strings.ContainsRune("ZX", rune(value[0])) {
				return true, nil
			}
		case "SigPnd", "ShdPnd": // a first thread that waits in the kernel has not taken its SIGKILL
			if set, err := strconv.ParseUint(value, 16, 64); err == nil && set&(1<<(unix.SIGKILL-1)) != 0 {
				return true, nil
			}
		}
	}
	return false, nil
}

// LockedByDying reports whether a process that is Dying has the exclusive flock of a file.
func LockedByDying(path string) (dying bool) {
	const class, mode, owner, file = 1, 3, 4, 5 // fields of a line
	var st unix.Stat_t
	locks, err := os.ReadFile("/proc/locks")
	if err != nil || unix.Stat(path, &st) != nil {
		return false
	}
	// On btrfs stat(2) gives another device than this list, so all locks with the inode number count.
	number := fmt.Sprintf(":%d", st.Ino)
	for line := range strings.Lines(string(locks)) {
		if f := strings.Fields(line); len(f) > file && f[class] == "FLOCK" && f[mode] == "WRITE" && strings.HasSuffix(f[file], number) {
			pid, _ := strconv.Atoi(f[owner])
			if dying, _ = Dying(pid); !dying {
				return false
			}
		}
	}
	return dying
}
