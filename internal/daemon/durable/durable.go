// Package durable makes changes of names in local directories survive a power cut. Daemons and commands call it for
// their own files. It has no state.
package durable

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
)

// SyncDir syncs the names in a directory. It does nothing if the caller may not read the directory, or its file system
// cannot sync one.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if errors.Is(err, os.ErrPermission) {
		return nil
	} else if err != nil {
		return err
	}
	if err = d.Sync(); errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		err = nil
	}
	return errors.Join(err, d.Close())
}

// Rename gives a synced file another name, and syncs the directory of that name.
func Rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(to))
}
