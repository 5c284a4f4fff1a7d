package proc

import "golang.org/x/sys/unix"

// legacyLookingCalls are those of lookingCalls that newer architectures lack.
var legacyLookingCalls = []int64{
	unix.SYS_NEWFSTATAT, unix.SYS_STAT, unix.SYS_LSTAT, unix.SYS_ACCESS, unix.SYS_READLINK,
}

// legacyRepeatableCalls are those of repeatableCalls that newer architectures lack.
var legacyRepeatableCalls = []int64{
	unix.SYS_OPEN, unix.SYS_CREAT, unix.SYS_MKDIR, unix.SYS_MKNOD, unix.SYS_SYMLINK, unix.SYS_LINK, unix.SYS_UNLINK,
	unix.SYS_RMDIR, unix.SYS_RENAME, unix.SYS_CHMOD, unix.SYS_CHOWN, unix.SYS_LCHOWN, unix.SYS_UTIME, unix.SYS_UTIMES,
}

// legacyOpen is the number of open(2).
const legacyOpen = unix.SYS_OPEN
