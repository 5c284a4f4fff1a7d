package proc

import (
	"slices"

	"golang.org/x/sys/unix"
)

// Call is a kind of system call, by what it does with a directory whose attributes it asks for.
type Call uint8

// The kinds.
const (
	Unknown    Call = iota // /proc does not tell
	Pathless               // may hold the directory's lock, and follows no name
	Repeatable             // may hold the lock; after ESTALE the kernel begins it again, once
	Other
)

// repeatableCalls are the Repeatable ones, on every architecture; see also legacyRepeatableCalls.
var repeatableCalls = []int64{
	unix.SYS_OPENAT, unix.SYS_OPENAT2, unix.SYS_MKDIRAT, unix.SYS_MKNODAT, unix.SYS_SYMLINKAT, unix.SYS_LINKAT,
	unix.SYS_UNLINKAT, unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2, unix.SYS_TRUNCATE,
	unix.SYS_FCHMODAT, unix.SYS_FCHMODAT2, unix.SYS_FCHOWNAT, unix.SYS_UTIMENSAT,
	unix.SYS_SETXATTR, unix.SYS_LSETXATTR, unix.SYS_REMOVEXATTR, unix.SYS_LREMOVEXATTR,
}

var pathlessCalls = []int64{unix.SYS_FCHMOD, unix.SYS_FCHOWN, unix.SYS_FSETXATTR, unix.SYS_FREMOVEXATTR}

// CallOf looks at a thread that waits for the mount.
func CallOf(thread uint32) Call {
	if !isOwn() {
		return Unknown
	}
	return callIn(SyscallOf(thread))
}

// callIn is CallOf for a line of /proc/PID/syscall.
func callIn(line string) Call {
	switch nr, args, ok := ParseCall(line); {
	case !ok:
		return Unknown
	case looks(line):
		return Other
	case slices.Contains(pathlessCalls, nr), nr == unix.SYS_UTIMENSAT && args[1] == 0:
		return Pathless
	case slices.Contains(repeatableCalls, nr), slices.Contains(legacyRepeatableCalls, nr):
		return Repeatable
	}
	return Other
}
