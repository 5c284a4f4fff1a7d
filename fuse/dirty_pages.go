package fuse

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/wire"
)

// Under a write limit the kernel may keep only a few seconds of it in dirty pages of mappings. So a program that stores
// into a mapping waits like one that writes, and little is left when the mount has to end within a fixed time.
const (
	dirtySeconds = 5
	leastDirty   = 2 << 20
)

// boundDirtyPages keeps that bound in step with the limit.
func (s *Server) boundDirtyPages(c *client.Client) {
	device := backingDevice(s.fs.store.Mount.Connection)
	var current, percent uint64
	c.FollowWriteLimit(func(rate uint64) {
		if rate == current || !s.conn.Stands() { // its number may be another mount's
			return
		}
		if current == 0 {
			percent = max(device.get("max_ratio"), 1) // the default of FUSE, which an earlier worker may have lowered
		}
		current = rate
		err := device.set("max_ratio", percent)
		most, usual := max(min(rate, 1<<50)*dirtySeconds, leastDirty), device.get("max_bytes")
		if err == nil && rate > 0 && (most < usual || usual == 0) {
			err = device.set("max_bytes", most)
		}
		if err != nil && rate > 0 {
			s.log.Warn("dirty pages of mappings are not bounded by the write limit, which needs root and Linux 6.2; "+
				"run sync on the mount point before a shutdown", "dir", s.dir, "err", err)
		}
	})
}

// backingDevice is the minor device number of a mount, under which the kernel has its settings for writeback.
type backingDevice uint32

func (d backingDevice) path(name string) string {
	return fmt.Sprintf("/sys/class/bdi/0:%d/%s", d, name)
}

// get returns 0 for a setting that cannot be read.
func (d backingDevice) get(name string) uint64 {
	text, _ := os.ReadFile(d.path(name))
	n, _ := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	return n
}

func (d backingDevice) set(name string, n uint64) error {
	return os.WriteFile(d.path(name), strconv.AppendUint(nil, n, 10), 0)
}

// mappedLongest bounds the wait for mapped pages under a limit, since programs may go on changing them. It is an hour
// more than all dirty pages of the host, by the text of /proc/meminfo, need under the lowest limit.
func mappedLongest(meminfo string) time.Duration {
	longest := time.Hour
	for line := range strings.Lines(meminfo) {
		if f := strings.Fields(line); len(f) > 1 && (f[0] == "Dirty:" || strings.HasPrefix(f[0], "Writeback")) {
			kib, _ := strconv.ParseUint(f[1], 10, 64)
			longest += time.Duration(kib<<10/wire.LeastByteRate) * time.Second
		}
	}
	return longest
}
