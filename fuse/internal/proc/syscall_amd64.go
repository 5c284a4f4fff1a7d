package proc

import "golang.org/x/sys/unix"

// legacyCalls are those of unlockedCalls that newer architectures lack.
var legacyCalls = []int64{unix.SYS_NEWFSTATAT, unix.SYS_STAT, unix.SYS_LSTAT, unix.SYS_ACCESS, unix.SYS_READLINK, unix.SYS_OPEN}
