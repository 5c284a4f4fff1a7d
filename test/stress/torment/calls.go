package main

import (
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/stress/calls"
	"github.com/varvefs/varve/test/stress/torment/model"
)

// sideSuffix ends the name of a second file that some steps need.
const sideSuffix = ".side"

// handles are the open descriptors of one file on one mount. They are opened when first used.
type handles struct {
	*calls.File
	dir *os.File // the file's directory, open from one model.List step to the next
}

// close closes all descriptors. Its error is meaningful only if the mount has not been killed.
func (h *handles) close() error { return errors.Join(h.Close(), h.closeDir()) }

func (h *handles) closeDir() (err error) {
	if h.dir != nil {
		err, h.dir = h.dir.Close(), nil
	}
	return err
}

// call executes a step by its row of test/stress/calls, or by the usual row for its Op if it has none.
func (h *handles) call(s model.Step) (calls.Result, error) {
	row := s.Row
	switch {
	case row != nil:
	case s.Op == model.Fsync || s.Op == model.Fdatasync:
		row = calls.Named("keep/" + string(s.Op) + "/O_RDWR")
	default:
		row = calls.Common(calls.Effect(s.Op))
	}
	return h.Do(row, calls.Args{Off: s.Off, N: s.N, From: s.From, Data: s.Data, NoMsync: !s.Msync, On: true})
}

// read executes a step that reads, and returns the bytes. They are fewer than s.N at the end of the file.
func (h *handles) read(s model.Step) ([]byte, error) {
	n := s.N
	if s.Via == model.Direct && s.Row == nil {
		s.Row, s.N = calls.Named("read/pread/O_DIRECT"), (n+4095)&^4095
	}
	got, err := h.call(s)
	return got.Data[:min(int(n), len(got.Data))], err
}

func (h *handles) syncfs() error {
	fd, err := h.Fd()
	if err != nil {
		return err
	}
	return unix.Syncfs(fd)
}

// list executes a model.List step: it opens the file's directory, or reads and closes it if it is already open.
func (h *handles) list() (err error) {
	if h.dir == nil {
		h.dir, err = os.Open(filepath.Dir(h.Path))
		return err
	}
	_, err = h.dir.Readdirnames(0)
	return errors.Join(err, h.closeDir())
}

// replace creates a new file with s.Data under this file's name. It then calls old, which checks that the replaced
// file, still open, has kept its bytes.
func (h *handles) replace(s model.Step, old func() error) error {
	if _, err := h.Fd(); err != nil {
		return err
	}
	path := h.Path
	if s.Op == model.Recreate {
		if err := unix.Unlink(path); err != nil {
			return err
		}
	} else {
		path += sideSuffix
	}
	err := createSynced(path, s.Data)
	if err == nil && path != h.Path {
		err = unix.Rename(path, h.Path)
	}
	if err == nil {
		err = old()
	}
	return errors.Join(err, h.close(), syncDir(filepath.Dir(path)))
}

func createSynced(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

func syncDir(dir string) error {
	fd, err := calls.Open(dir, unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fdatasync(fd), unix.Close(fd)) // an fsync of a mount's root would sync all files
}
