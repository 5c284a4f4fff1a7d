package chunkd

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/varvefs/varve/internal/daemon/datadir"
	"github.com/varvefs/varve/internal/daemon/durable"
)

// mountPoints is the datadir.MountPoints of the disks. The list on the disks themselves (known.go) is of no use while
// none is mounted.
type mountPoints string

var errNotMounted = errors.New("is it mounted?")

func (m mountPoints) file(point string) string    { return datadir.MountPoints(m).File(point) }
func (m mountPoints) note(dir string) error       { return datadir.MountPoints(m).Note(dir) }
func (m mountPoints) unmounted(dir string) string { return datadir.MountPoints(m).Unmounted(dir) }

// check refuses an empty directory that lies where a disk is to be mounted.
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
	return durable.SyncDir(string(k))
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
