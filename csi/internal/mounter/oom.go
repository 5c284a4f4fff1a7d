package mounter

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// ClearOOMGroup lets the OOM killer take one process of this cgroup, such as a worker, which its parent replaces. The
// kubelet has it take all processes of a container, even of one without a limit.
func ClearOOMGroup() error {
	text, err := os.ReadFile("/proc/self/cgroup")
	group, unified := strings.CutPrefix(strings.TrimSpace(string(text)), "0::")
	if !unified { // cgroups of version 1 have no such setting
		return err
	}
	name := filepath.Join("/sys/fs/cgroup", group, "memory.oom.group")
	if _, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) { // the container sees its own group as the top
		name = "/sys/fs/cgroup/memory.oom.group"
	}
	return os.WriteFile(name, []byte("0"), 0)
}
