//go:build !amd64

package proc

import "golang.org/x/sys/unix"

// legacyCalls are those of unlockedCalls whose name differs here.
var legacyCalls = []int64{unix.SYS_FSTATAT}
