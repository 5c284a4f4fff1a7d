package proc

import (
	"os"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"
)

// The inode numbers of the host's namespaces (include/uapi/linux/nsfs.h).
const (
	hostPIDs  = 0xeffffffc
	hostUsers = 0xeffffffd
)

// SeesCallers reports whether /proc tells this process the system call and the stack of every program on the host. If not,
// it may still tell that of some. A request of a program outside the PID namespace names thread 0.
var SeesCallers = sync.OnceValue(func() bool {
	return inNamespace("pid", hostPIDs) && Capable(unix.CAP_SYS_PTRACE) && len(readOf(OwnThread(), "stack")) > 0 && namesWalks()
})

// Capable reports whether this process has a capability in the host's user namespace.
func Capable(capability int) bool {
	var caps [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &caps[0])
	return err == nil && caps[capability/32].Effective&(1<<(capability%32)) != 0 && inNamespace("user", hostUsers)
}

// UnmaskUser returns the user that the kernel was told, if this process's user namespace does not map it and stat(2) has
// shown the overflow ID. Otherwise it returns the shown one.
func UnmaskUser(shown, told uint32) uint32 { return unmask(shown, told, "/proc/self/uid_map") }

// UnmaskGroup is UnmaskUser for a group.
func UnmaskGroup(shown, told uint32) uint32 { return unmask(shown, told, "/proc/self/gid_map") }

func unmask(shown, told uint32, mapFile string) uint32 {
	const overflowID = 65534
	if shown != overflowID {
		return shown
	}
	if ids, err := os.ReadFile(mapFile); err == nil && !inMap(numbers(string(ids)), inner, told) {
		return told
	}
	return shown
}

// inNamespace also holds for a kernel without such namespaces.
func inNamespace(kind string, number uint64) bool {
	var st unix.Stat_t
	if unix.Stat("/proc/self/ns/"+kind, &st) != nil {
		return unix.Stat("/proc/self/ns", &st) == nil
	}
	return st.Ino == number
}

// Shows reports whether the number that a request has for its thread is one of /proc.
func Shows(thread uint32) bool { return thread != 0 && isOwn() }

// isOwn says whether /proc is that of this process's PID namespace, whose numbers the requests have, and whether it
// shows other users' processes: the option hidepid does not.
var isOwn = sync.OnceValue(func() bool {
	self, _ := os.Readlink("/proc/self")
	return self == strconv.Itoa(os.Getpid()) && len(readOf(1, "status")) > 0
})
