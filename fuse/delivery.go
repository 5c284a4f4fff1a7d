package fuse

import (
	"bytes"
	"fmt"
	"os"
	"runtime"
	"time"
	"unsafe"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/timeout"
)

// The kernel does not announce an unmount, but umount(8) first asks for the size of the file system. The mount delays
// that answer until what programs have closed outlives its process. Other programs ask before each file that they
// write, and must not pay a sync for it. Only the name of the calling thread tells the two apart.

// mayUnmount reports whether a statfs of the root may come from umount(8), its helpers or the driver for Kubernetes. A
// caller that /proc does not show counts if its user may unmount.
func mayUnmount(h *gofuse.InHeader) bool {
	name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", h.Pid))
	if err != nil || !proc.Shows(h.Pid) {
		return h.Uid == 0 || int(h.Uid) == os.Geteuid()
	}
	return bytes.Contains(name, []byte("mount")) || bytes.HasPrefix(name, []byte("varve-csi"))
}

// deliveryPatience is how long awaitDelivery waits.
const deliveryPatience = time.Minute

// awaitDelivery asks the mount on dir for its size as umount(8) does.
func awaitDelivery(dir string) error {
	return timeout.Run(deliveryPatience, func() error {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		was, name := new(threadName), new(threadName)
		copy(name[:], "umount")
		if was.control(unix.PR_GET_NAME) && name.control(unix.PR_SET_NAME) {
			defer was.control(unix.PR_SET_NAME)
		}
		return unix.Statfs(dir, new(unix.Statfs_t))
	})
}

// threadName is the buffer of prctl(2) for the name of the calling thread.
type threadName [16]byte

func (n *threadName) control(option uintptr) (ok bool) {
	_, _, errno := unix.Syscall(unix.SYS_PRCTL, option, uintptr(unsafe.Pointer(n)), 0)
	return errno == 0
}
