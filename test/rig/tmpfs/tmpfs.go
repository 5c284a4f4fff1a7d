// Package tmpfs keeps the temporary files of a package's tests in memory. It is for tests that kill processes but cut
// no power: their syncs prove nothing, and on a busy disk they take so long that leases run out. Only TestMain calls
// it; it has no state.
package tmpfs

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig/latency"
)

const (
	place = "/dev/shm"
	room  = 6 << 30
)

// Run calls m.Run with TMPDIR in /dev/shm. It leaves TMPDIR alone if /dev/shm has too little room, and in a soak.
func Run(m *testing.M) int {
	var st unix.Statfs_t
	if latency.Enforced() || unix.Statfs(place, &st) != nil || int64(st.Bavail)*int64(st.Bsize) < room {
		return m.Run()
	}
	dir, err := os.MkdirTemp(place, "varve-test-")
	if err != nil {
		return m.Run()
	}
	defer os.RemoveAll(dir)
	if os.Chmod(dir, os.ModeSticky|0o777) == nil {
		_ = os.Setenv("TMPDIR", dir) // it fails only for a bad name
	}
	return m.Run()
}
