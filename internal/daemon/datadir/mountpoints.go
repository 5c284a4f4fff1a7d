package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/varvefs/varve/internal/daemon/durable"
)

// MountPoints is the path of a directory with an empty file for each mount point below which a daemon has kept data;
// "": there is no such directory. It belongs on the system's disk. Since it may be absent itself, the lines of fstab
// count, too. The daemons of a host can share it.
type MountPoints string

// fstab is a variable for tests.
var fstab = "/etc/fstab"

// File returns the path of the empty file that records a mount point.
func (m MountPoints) File(point string) string {
	return filepath.Join(string(m), url.PathEscape(point))
}

// Note records the mount point of dir's file system, and forgets recorded mount points between that one and dir.
func (m MountPoints) Note(dir string) error {
	if m == "" {
		return nil
	}
	for at := range ancestors(dir) {
		_, err := os.Stat(m.File(at))
		switch mounted := isMountPoint(at); {
		case mounted && errors.Is(err, fs.ErrNotExist):
			return errors.Join(os.MkdirAll(string(m), 0o755), os.WriteFile(m.File(at), nil, 0o644), durable.SyncDir(string(m)))
		case mounted:
			return err
		case err == nil:
			if err := os.Remove(m.File(at)); err != nil {
				return err
			}
		}
	}
	return nil
}

// Unmounted returns the place at or above a directory where a file system belongs and is not mounted; "": there is none.
func (m MountPoints) Unmounted(dir string) string {
	if at := m.noted(dir); at != "" {
		return at
	}
	return listed(dir)
}

// Require refuses the directory of a voter whose file system is not mounted, where it would begin an empty changelog.
// A line of fstab may be obsolete, so it does not count against a directory that has files.
func (m MountPoints) Require(dir string) error {
	const text = "%s lies on the file system at %s, which is not mounted; mount it or, if it is gone for good, remove %s"
	if at := m.noted(dir); at != "" {
		return fmt.Errorf(text, dir, at, "the file "+quote(m.File(at)))
	}
	entries, _ := os.ReadDir(dir) // what cannot be read counts as empty
	if at := listed(dir); at != "" && len(entries) == 0 {
		return fmt.Errorf(text, dir, at, "its line from "+fstab)
	}
	return nil
}

// noted is Unmounted for the mount points recorded in m, without fstab.
func (m MountPoints) noted(dir string) string {
	return firstUnmounted(dir, func(at string) bool {
		_, err := os.Stat(m.File(at))
		return m != "" && err == nil
	})
}

// listed is Unmounted by fstab alone. It asks the kernel's table, since a bind mount may have the device of its parent.
func listed(dir string) string {
	wanted, mounted := pointsIn(fstab), pointsIn("/proc/self/mounts")
	return firstUnmounted(dir, func(at string) bool { return wanted[at] && len(mounted) > 0 && !mounted[at] })
}

// firstUnmounted walks up from a directory to the root of its file system, and returns the first place that is expected
// to be a mount point.
func firstUnmounted(dir string, expected func(at string) bool) string {
	for at := range ancestors(dir) {
		if isMountPoint(at) {
			break
		}
		if expected(at) {
			return at
		}
	}
	return ""
}

var unescapeFstab = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// pointsIn reads the mount points of a file in the format of fstab(5). One that cannot be read has none.
func pointsIn(file string) map[string]bool {
	text, _ := os.ReadFile(file)
	points := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) > 1 && f[0][0] != '#' {
			points[filepath.Clean(unescapeFstab.Replace(f[1]))] = true
		}
	}
	return points
}

// ancestors yields a directory, which need not exist, and those above it but the root, without symbolic links.
func ancestors(dir string) iter.Seq[string] {
	return func(yield func(string) bool) {
		at, err := filepath.Abs(dir)
		for ; err == nil; at = filepath.Dir(at) {
			if real, err := filepath.EvalSymlinks(at); err == nil {
				at = real
			}
			if at == "/" || !yield(at) {
				return
			}
		}
	}
}

func isMountPoint(dir string) bool {
	var own, above syscall.Stat_t
	return syscall.Stat(dir, &own) == nil && syscall.Stat(filepath.Dir(dir), &above) == nil && own.Dev != above.Dev
}
