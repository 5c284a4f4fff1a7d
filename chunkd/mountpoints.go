package chunkd

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// mountPoints is a directory with an empty file for each mount point below which a disk has served; "": there is none.
// It is on the system's disk, since the list on the disks themselves (known.go) is of no use while none is mounted.
// The chunkservers of a host can share it.
type mountPoints string

var errNotMounted = errors.New("is it mounted?")

func (m mountPoints) file(point string) string {
	return filepath.Join(string(m), url.PathEscape(point))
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

// note records where a disk that serves is mounted, and forgets the mount points on the way there that are none now.
func (m mountPoints) note(dir string) error {
	if m == "" {
		return nil
	}
	for at := range ancestors(dir) {
		_, err := os.Stat(m.file(at))
		switch mounted := isMountPoint(at); {
		case mounted && errors.Is(err, fs.ErrNotExist):
			return errors.Join(os.MkdirAll(string(m), 0o755), os.WriteFile(m.file(at), nil, 0o644))
		case mounted:
			return err
		case err == nil:
			if err := os.Remove(m.file(at)); err != nil {
				return err
			}
		}
	}
	return nil
}

// unmounted returns the place at or above a directory where a disk used to be mounted, and is not; "": there is none.
func (m mountPoints) unmounted(dir string) string {
	for at := range ancestors(dir) {
		if m == "" || isMountPoint(at) {
			break
		}
		if _, err := os.Stat(m.file(at)); err == nil {
			return at
		}
	}
	return ""
}

// check refuses an empty directory that lies where a disk used to be mounted.
func (m mountPoints) check(dir string) error {
	if at := m.unmounted(dir); at != "" {
		return fmt.Errorf("there is nothing in it, and a disk belongs on %s: %w If it is lost, take it out of chunkd.dirs; "+
			"to store chunks there all the same, create the file %s", at, errNotMounted, filepath.Join(dir, newDiskName))
	}
	return nil
}

// knownSSDs is that same directory. It also has an empty file for each path under which an SSD has served, so that a
// typing error is not taken for an SSD that has died.
type knownSSDs string

const ssdNote = "ssd:"

func (k knownSSDs) file(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	return mountPoints(k).file(ssdNote + path)
}

// note is durable, with the mount points noted before it: the start after a power cut needs them.
func (k knownSSDs) note(path string) error {
	if k == "" {
		return nil
	}
	if err := errors.Join(os.MkdirAll(string(k), 0o755), os.WriteFile(k.file(path), nil, 0o644)); err != nil {
		return err
	}
	dir, err := os.Open(string(k))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// paths lists them.
func (k knownSSDs) paths() (list []string) {
	files, _ := os.ReadDir(string(k)) // without it the settings alone say where the SSD is
	for _, f := range files {
		if name, err := url.PathUnescape(f.Name()); err == nil && strings.HasPrefix(name, ssdNote) {
			list = append(list, name[len(ssdNote):])
		}
	}
	return list
}

// has reports whether an SSD has served under this path.
func (k knownSSDs) has(path string) bool {
	_, err := os.Stat(k.file(path))
	return k != "" && err == nil
}

// onlyOthers reports whether SSDs have served, and none under this path.
func (k knownSSDs) onlyOthers(path string) bool {
	files, _ := os.ReadDir(string(k))
	_, err := os.Stat(k.file(path))
	return errors.Is(err, fs.ErrNotExist) && slices.ContainsFunc(files, func(f fs.DirEntry) bool { return strings.HasPrefix(f.Name(), ssdNote) })
}
