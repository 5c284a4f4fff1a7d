package fuse

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/wire"
)

// The kernel refuses ordinary changes through a read-only bind mount, as containers get it, but passes every ioctl on,
// and does not say through which mount it came. /proc does, where the mount may read it.

// changingQuestions are those that change something.
var changingQuestions = []string{
	wire.AskSetGoal, wire.AskSet, wire.AskSetFlags, wire.AskRepair, wire.AskSetQuota, wire.AskCopyTree, wire.AskShare,
	wire.AskDropCopy, wire.AskTrashRestore, wire.AskTrashPurge, wire.AskTrashRestoreSome, wire.AskTrashPurgeSome,
}

// throughReadOnly says whether a thread that waits in ioctl(2) has its descriptor on a read-only mount.
func throughReadOnly(thread uint32) bool {
	nr, args, ok := parseCall(syscallOf(thread))
	if !ok || nr != unix.SYS_IOCTL {
		return false
	}
	info, _ := os.ReadFile(fmt.Sprintf("/proc/%d/fdinfo/%d", thread, uint32(args[0])))
	_, id, _ := strings.Cut(string(info), "\nmnt_id:\t")
	id, _, _ = strings.Cut(id, "\n")
	mounts, _ := os.ReadFile(fmt.Sprintf("/proc/%d/mountinfo", thread))
	const options = 5 // the field
	for line := range strings.Lines(string(mounts)) {
		if fields := strings.Fields(line); len(fields) > options && fields[0] == id {
			return slices.Contains(strings.Split(fields[options], ","), "ro")
		}
	}
	return false
}
