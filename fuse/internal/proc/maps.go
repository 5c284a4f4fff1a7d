package proc

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/varvefs/varve/fuse/internal/timeout"
)

// mapsPatience is how long the mappings of one process may be locked, as by a page fault on another mount that hangs.
const mapsPatience = time.Second

// MappedShared returns the inode numbers on the device 0:minor that processes have mapped shared. A mapping that is
// read-only now may have been writable.
func MappedShared(minor uint32) map[uint64]bool {
	const rights, device, number = 1, 3, 4 // fields in proc_pid_maps(5)
	mapped, own := map[uint64]bool{}, fmt.Sprintf("00:%02x", minor)
	names, _ := filepath.Glob("/proc/[0-9]*/maps")
	for _, name := range names {
		var text []byte
		if timeout.Run(mapsPatience, func() (err error) { text, err = os.ReadFile(name); return err }) != nil {
			continue
		}
		for line := range strings.Lines(string(text)) {
			if f := strings.Fields(line); len(f) > number && f[device] == own && strings.HasSuffix(f[rights], "s") {
				ino, _ := strconv.ParseUint(f[number], 10, 64)
				mapped[ino] = true
			}
		}
	}
	return mapped
}
