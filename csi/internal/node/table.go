package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/status"
)

// mount is a line of the kernel's table. Reading that touches no mount, which might hang.
type mount struct {
	device, point string
	flags         uintptr
	volume        string // empty: it is of another file system
}

var (
	unescape  = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	flagNames = map[string]uintptr{
		"ro": unix.MS_RDONLY, "nosuid": unix.MS_NOSUID, "nodev": unix.MS_NODEV, "noexec": unix.MS_NOEXEC,
		"nosymfollow": unix.MS_NOSYMFOLLOW,
	}
)

func (m *mount) readOnly() bool { return m.flags&unix.MS_RDONLY != 0 }

// findMount returns the topmost mount that matches, or nil.
func findMount(match func(*mount) bool) (*mount, error) {
	text, err := os.ReadFile("/proc/self/mountinfo")
	for _, line := range slices.Backward(strings.Split(string(text), "\n")) {
		// 36 35 0:52 / /mount/point rw,nosuid shared:1 - fuse.varve source options
		before, after, _ := strings.Cut(line, " - ")
		where, what := strings.Split(before, " "), strings.Split(after, " ")
		if len(where) < 6 || len(what) < 2 {
			continue
		}
		m := &mount{device: where[2], point: unescape.Replace(where[4])}
		if what[0] == "fuse.varve" {
			m.volume = what[1]
		}
		for name := range strings.SplitSeq(where[5], ",") {
			m.flags |= flagNames[name]
		}
		if match(m) {
			return m, nil
		}
	}
	return nil, err
}

// mountOn returns the mount of the volume on a directory, or nil. Any other mount there is an error.
func (v Volume) mountOn(dir string) (*mount, error) {
	dir = filepath.Clean(dir)
	parent, err := filepath.EvalSymlinks(filepath.Dir(dir))
	if err != nil {
		return nil, unlessMissing(err)
	}
	dir = filepath.Join(parent, filepath.Base(dir))
	m, err := findMount(func(m *mount) bool { return m.point == dir })
	if m != nil && m.volume != v.id {
		return nil, status.Errorf(status.Busy, "something other than the volume %s is mounted on %s; unmount it", v.id, dir)
	}
	return m, err
}

// unmount takes all mounts of the volume from a directory.
func (v Volume) unmount(dir string, flags int) error {
	for {
		m, err := v.mountOn(dir)
		if m == nil {
			return err
		}
		if err := unix.Unmount(m.point, flags|unix.UMOUNT_NOFOLLOW); err != nil {
			return pathError("unmount", dir, err)
		}
	}
}

func pathError(op, path string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: path, Err: err}
}

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
