package proc

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// OwnThread returns the caller's number in /proc, which may belong to an outer PID namespace.
func OwnThread() uint32 {
	link, _ := os.Readlink("/proc/thread-self")
	if n, err := strconv.ParseUint(path.Base(link), 10, 32); err == nil {
		return uint32(n)
	}
	return uint32(unix.Gettid())
}

// OwnThreads lists those of this process by their numbers in its PID namespace, which need not be that of /proc.
func OwnThreads() (threads []int) {
	tasks, _ := os.ReadDir("/proc/self/task")
	for _, task := range tasks {
		number := task.Name()
		if !isOwn() {
			status, _ := os.ReadFile("/proc/self/task/" + number + "/status")
			_, line, _ := strings.Cut(string(status), "\nNSpid:")
			line, _, _ = strings.Cut(line, "\n")
			number = cmp.Or(line[strings.LastIndexByte(line, '\t')+1:], number)
		}
		if thread, err := strconv.Atoi(number); err == nil {
			threads = append(threads, thread)
		}
	}
	return threads
}

// State is the letter of a thread's state.
type State byte

// The states that matter.
const (
	Unreadable State = 0
	Runnable   State = 'R' // it runs, or waits for a processor
	Blocked    State = 'D' // it waits for a lock of the kernel
	Absent     State = 'X' // it has ended
)

// StateOf returns that of a thread.
func StateOf(thread uint32) State {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", thread))
	if _, state, found := bytes.Cut(status, []byte("\nState:\t")); found && len(state) > 0 {
		return State(state[0])
	} else if err != nil && errors.Is(unix.Kill(int(thread), 0), unix.ESRCH) {
		return Absent
	}
	return Unreadable
}

// RunTime is how long a thread has run. The kernel updates it at each tick and switch.
func RunTime(thread uint32) (d time.Duration, known bool) {
	line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/schedstat", thread))
	_, err := fmt.Sscan(string(line), &d)
	return d, err == nil && d > 0
}

// unlockedCalls ask for the attributes of a file while they do not hold its lock.
var unlockedCalls = append([]int64{
	unix.SYS_STATX, unix.SYS_FSTAT, unix.SYS_FACCESSAT, unix.SYS_FACCESSAT2, unix.SYS_READLINKAT, unix.SYS_STATFS, unix.SYS_CHDIR,
	unix.SYS_GETXATTR, unix.SYS_LGETXATTR, unix.SYS_FGETXATTR, unix.SYS_LISTXATTR, unix.SYS_LLISTXATTR,
	unix.SYS_READ, unix.SYS_PREAD64, unix.SYS_READV, unix.SYS_PREADV, unix.SYS_PREADV2, unix.SYS_SENDFILE, unix.SYS_SPLICE,
	unix.SYS_OPENAT, unix.SYS_OPENAT2, unix.SYS_EXECVE, unix.SYS_EXECVEAT, unix.SYS_FLOCK, unix.SYS_FCNTL,
	unix.SYS_TRUNCATE, unix.SYS_LINKAT, unix.SYS_INOTIFY_ADD_WATCH, unix.SYS_FANOTIFY_MARK,
}, legacyCalls...)

// FileLock says whether a thread that waits for a file's attributes holds the lock of that inode.
type FileLock uint8

// The answers.
const (
	LockUnknown FileLock = iota // /proc does not show the thread's call
	LockNotHeld
	LockMayBeHeld // the call is not among those that never hold it
)

// FileLockOf looks the thread's call up. It does not see a copy-up by overlayfs, nor a kernel before 5.11 that clears
// suid or sgid. For a read, a thread that submits asynchronous I/O holds no lock, and neither do io_uring's own.
func FileLockOf(thread uint32, forRead bool) FileLock {
	nr, _, ok := ParseCall(SyscallOf(thread))
	switch {
	case ok && slices.Contains(unlockedCalls, nr),
		forRead && ok && (nr == unix.SYS_IO_SUBMIT || nr == unix.SYS_IO_URING_ENTER),
		forRead && bytes.HasPrefix(readOf(thread, "comm"), []byte("iou-")):
		return LockNotHeld
	case ok:
		return LockMayBeHeld
	}
	return LockUnknown
}
