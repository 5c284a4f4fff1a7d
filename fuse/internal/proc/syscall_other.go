//go:build !amd64

package proc

import "golang.org/x/sys/unix"

// legacyLookingCalls are those of lookingCalls whose name differs here.
var legacyLookingCalls = []int64{unix.SYS_FSTATAT}

// The numbers of open(2) and rename(2), which this architecture lacks, and that of renameat(2) in the generic table.
const (
	legacyOpen     = -1
	legacyRename   = -2
	legacyRenameAt = 38
)
