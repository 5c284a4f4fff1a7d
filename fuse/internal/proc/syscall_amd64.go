package proc

import "golang.org/x/sys/unix"

// legacyLookingCalls are those of lookingCalls that newer architectures lack.
var legacyLookingCalls = []int64{
	unix.SYS_NEWFSTATAT, unix.SYS_STAT, unix.SYS_LSTAT, unix.SYS_ACCESS, unix.SYS_READLINK,
}

// The numbers of open(2), rename(2) and renameat(2).
const (
	legacyOpen     = unix.SYS_OPEN
	legacyRename   = unix.SYS_RENAME
	legacyRenameAt = unix.SYS_RENAMEAT
)
