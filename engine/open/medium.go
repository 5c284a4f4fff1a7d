package open

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/engine"
)

// Medium returns the kind of the disk that holds a directory, or that a device is, and the reason. setting is "hdd" or
// "ssd" to overrule the kernel; "" is Auto. Where the kernel does not know, the disk counts as an SSD.
func Medium(path, setting string) (m engine.Medium, why string, err error) {
	switch setting {
	case engine.HDD.String():
		return engine.HDD, "by setting", nil
	case engine.SSD.String():
		return engine.SSD, "by setting", nil
	case "", Auto:
		m, why = kernel{root: "/", deviceOf: deviceOf}.mediumAt(path, 0)
		return m, why, nil
	}
	return m, "", fmt.Errorf("kind of disk %q: want %s, %s or %s", setting, Auto, engine.HDD, engine.SSD)
}

// kernel finds block devices in /sys and /proc.
type kernel struct {
	root     string
	deviceOf func(path string) (number string, err error)
}

// deviceOf is MAJOR:MINOR of a block device, or of the file system that holds another kind of file.
func deviceOf(path string) (string, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return "", err
	}
	dev := uint64(st.Dev)
	if st.Mode&unix.S_IFMT == unix.S_IFBLK {
		dev = uint64(st.Rdev)
	}
	return fmt.Sprintf("%d:%d", unix.Major(dev), unix.Minor(dev)), nil
}

// stackDepth bounds how many devices may lie on top of each other.
const stackDepth = 16

// noDevice is the reason where the kernel names no block device, as for ZFS, tmpfs and network file systems.
const noDevice = "the kernel names no block device for it"

func (k kernel) mediumAt(path string, depth int) (engine.Medium, string) {
	for _, p := range []string{path, k.mountSource(path)} {
		if number, err := k.deviceOf(p); err == nil {
			if dir, err := filepath.EvalSymlinks(filepath.Join(k.root, "sys/dev/block", number)); err == nil {
				return k.mediumOf(dir, depth)
			}
		}
	}
	return engine.SSD, noDevice
}

// mountSource is the device from which the file system of a path was mounted, "" if there is none. btrfs has device
// numbers of its own, which /sys does not know.
func (k kernel) mountSource(path string) (source string) {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path, _ = filepath.Abs(real)
	}
	longest := 0
	for line := range strings.Lines(attribute(k.root, "proc/self/mounts")) {
		f := strings.Fields(line)
		if len(f) < 2 {
			continue
		}
		point := strings.TrimSuffix(strings.ReplaceAll(f[1], `\040`, " "), "/") + "/"
		if strings.HasPrefix(path+"/", point) && len(point) >= longest {
			longest, source = len(point), f[0]
		}
	}
	if !strings.HasPrefix(source, "/dev/") {
		return ""
	}
	return source
}

// mediumOf judges the device of a directory of /sys. A device made of others is a hard disk if one of them is.
func (k kernel) mediumOf(dir string, depth int) (m engine.Medium, why string) {
	if attribute(dir, "partition") != "" {
		dir = filepath.Dir(dir)
	}
	name := filepath.Base(dir)
	below, _ := fs.Glob(os.DirFS(dir), "slaves/*")
	for _, link := range below {
		if slave, err := filepath.EvalSymlinks(filepath.Join(dir, link)); err == nil && depth < stackDepth && m != engine.HDD {
			m, why = k.mediumOf(slave, depth+1)
		}
	}
	switch {
	case why != "":
		return m, why
	case attribute(dir, "queue/rotational") != "1":
		return engine.SSD, name + " is not rotational"
	case virtual(dir):
		return engine.SSD, name + " is a virtual disk, which is called rotational whatever lies below it"
	}
	if file := attribute(dir, "loop/backing_file"); file != "" && depth < stackDepth { // it inherits the flag
		if m, why = k.mediumAt(file, depth+1); why != noDevice {
			return m, why
		}
	}
	return engine.HDD, name + " is rotational"
}

// virtualBus matches the path in /sys of a disk behind a controller of virtio, Hyper-V or Xen, whatever its vendor.
var virtualBus = regexp.MustCompile(`/(virtio\d+|VMBUS:\d+|MSFT1000:\d+|vscsi-\d+)/`)

// virtual reports whether a hypervisor or a network serves the device. Few of those are hard disks, and a measurement
// would find the host's cache and its other guests, with another result at each start.
func virtual(dir string) bool {
	driver, _ := os.Readlink(filepath.Join(dir, "device/driver"))
	name := filepath.Base(dir)
	return slices.Contains([]string{"virtio_blk", "vbd"}, filepath.Base(driver)) || virtualBus.MatchString(dir) ||
		slices.Contains([]string{"QEMU", "VMware", "Msft", "Google", "VBOX"}, attribute(dir, "device/vendor")) ||
		strings.HasPrefix(attribute(dir, "device/model"), "QEMU") || strings.HasPrefix(attribute(dir, "device/model"), "VBOX") ||
		strings.HasPrefix(name, "rbd") || strings.HasPrefix(name, "nbd")
}

// attribute is the text of a file of the kernel's, "" if there is none.
func attribute(dir, name string) string {
	b, _ := os.ReadFile(filepath.Join(dir, name))
	return strings.TrimSpace(string(b))
}
