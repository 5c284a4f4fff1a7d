package wal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/raw"
)

// The places of a Finder on a real host are paths: of directories, and of whole devices or files that stand for them.

// mostBeside bounds the entries of a directory at which Beside looks.
const mostBeside = 1024

// Beside lists the paths that differ from path in the last element or in the one before. They include a device that has
// another name after a boot, and a file system that was mounted in the place of another.
func Beside(path string) (others []string) {
	dir, base := filepath.Dir(path), filepath.Base(path)
	for _, name := range namesIn(dir) {
		others = append(others, filepath.Join(dir, name))
	}
	for _, name := range namesIn(filepath.Dir(dir)) {
		others = append(others, filepath.Join(filepath.Dir(dir), name, base))
	}
	return others
}

func namesIn(dir string) []string {
	f, err := os.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return nil
	}
	defer func() { _ = f.Close() }() // nothing was written
	names, _ := f.Readdirnames(mostBeside)
	return names
}

// absent is an fs.ErrNotExist with a message for the operator.
type absent string

func (a absent) Error() string      { return string(a) }
func (absent) Is(target error) bool { return target == fs.ErrNotExist }

// ReadPath is Finder.Read for a path. The SSD may be read-only, or in use by any chunkserver.
func ReadPath(path string, w Wanted) ([][]byte, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, absent("there is no such directory or device")
	} else if err != nil {
		return nil, err
	}
	noFile := absent("there is no file " + w.File())
	if info.IsDir() {
		path = filepath.Join(path, w.File())
	}
	f, err := openToRead(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, noFile
	} else if err != nil {
		return nil, err
	}
	defer func() { _ = f.file.Close() }() // nothing was written
	if !info.IsDir() {
		if f, err = f.fileOfDevice(w.File()); errors.Is(err, fs.ErrNotExist) {
			return nil, noFile
		} else if err != nil {
			return nil, err
		}
	}
	// If only the process has died, its last record may be in the SSD's cache. A later read must find it, too. An SSD that has
	// failed may refuse this and still be readable.
	_ = f.file.Sync()
	return w.ReadFile(f, min(f.size, MaxSize))
}

// section is a part of a file or device.
type section struct {
	file      *os.File
	off, size int64
}

// openToRead opens a regular file or a block device, bypassing the page cache if possible. It refuses other kinds of
// files, since opening them could have side effects.
func openToRead(path string) (section, error) {
	info, err := os.Stat(path)
	if err != nil {
		return section{}, err
	}
	if t := info.Mode().Type(); t != 0 && t != fs.ModeDevice {
		return section{}, fs.ErrNotExist
	}
	const flags = os.O_RDONLY | syscall.O_NONBLOCK // a drive without a medium fails at once
	f, err := os.OpenFile(path, flags|syscall.O_DIRECT, 0)
	if errors.Is(err, syscall.EINVAL) {
		f, err = os.OpenFile(path, flags, 0)
	}
	if err != nil {
		return section{}, err
	}
	size, err := f.Seek(0, io.SeekEnd) // a device's size is not in its inode
	if err != nil {
		return section{}, errors.Join(err, f.Close())
	}
	return section{file: f, size: size &^ (engine.Align - 1)}, nil
}

// fileOfDevice narrows a whole device to one of its files.
func (s section) fileOfDevice(name string) (section, error) {
	if !raw.Marked(s) {
		return s, fs.ErrNotExist
	}
	table, err := raw.Read(s)
	if err != nil {
		return s, fmt.Errorf("table of files: %w", err)
	}
	for _, e := range table.Files {
		if e.Name == name {
			return section{s.file, e.Off, e.Size}, nil
		}
	}
	return s, fs.ErrNotExist
}

func (s section) Size() int64 { return s.size }

func (s section) ReadAt(buf []byte, off int64) error {
	_, err := s.file.ReadAt(buf, s.off+off)
	return err
}
