package ssdlogs

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/open"
	"github.com/varvefs/varve/engine/raw"
	"github.com/varvefs/varve/internal/daemon/durable"
)

// copyTo copies a log, and reports whether the other SSD has lacked it.
func (s *ssd) copyTo(to *ssd, log raw.Entry) (copied bool, err error) {
	c, err := s.read(log)
	if err != nil {
		return false, err
	}
	if again, err := s.read(log); err != nil || !bytes.Equal(again.data, c.data) {
		return false, errors.Join(err, fmt.Errorf("disk %s is writing to its log on %s; stop its chunkserver", diskOf(log), s.path))
	}
	if there, none := to.find(log.Name); none == nil {
		if old, err := to.read(there); err == nil && bytes.Equal(old.data, c.data) {
			return false, nil
		}
		return false, fmt.Errorf("%s has another log of disk %s, which is kept; if the disk does not need that one, "+
			"take it away with 'varve ssd remove'", to.path, diskOf(log))
	}
	if to.device {
		return true, to.change(func(d engine.Disk) error { return putOnDevice(d, log.Name, c) })
	}
	return true, putInDir(to.path, log.Name, c.data)
}

// putInDir makes a file that appears when it is whole and durable. It takes no lock: the chunkserver may be running.
func putInDir(dir, name string, data []byte) error {
	f, err := os.CreateTemp(dir, ".part-") // a chunkserver removes what a crash leaves under such a name
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = f.Write(data)
	if err = errors.Join(err, giveToChunkserver(f, dir), f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Link(f.Name(), filepath.Join(dir, name)); err != nil { // unlike a rename, it replaces nothing
		return err
	}
	return durable.SyncDir(dir)
}

// giveToChunkserver gives a file of root to the owner of the chunkserver's lock file, or else of the directory.
func giveToChunkserver(f *os.File, dir string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	info, err := os.Lstat(filepath.Join(dir, ".lock"))
	if err != nil {
		if info, err = os.Stat(dir); err != nil {
			return err
		}
	}
	owner := info.Sys().(*syscall.Stat_t)
	return f.Chown(int(owner.Uid), int(owner.Gid))
}

// putOnDevice writes the newest record first, since a device cannot rename. What a crash leaves then lacks records
// before that one, which a chunkserver notices. Without its last records a log would look whole.
func putOnDevice(d engine.Disk, name string, c *content) error {
	f, err := d.Create(name, int64(len(c.data)))
	if err != nil {
		return err
	}
	buf := engine.Alloc(len(c.data))
	defer engine.Free(buf)
	copy(buf, c.data)
	from := int(c.newest.Off)
	end := min(from+(len(c.newest.Payload)/engine.Align+2)*engine.Align, len(buf)) // with its header and padding
	if err = engine.Do(f, engine.WriteSync, buf[from:end], int64(from)); err == nil {
		err = engine.Do(f, engine.WriteSync, buf, 0)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, d.Remove(name))
	}
	return nil
}

// remove deletes a log durably.
func (s *ssd) remove(log raw.Entry) error {
	if s.device {
		return s.change(func(d engine.Disk) error { return d.Remove(log.Name) })
	}
	if err := os.Remove(filepath.Join(s.path, log.Name)); err != nil {
		return err
	}
	return durable.SyncDir(s.path)
}

// change opens a device for this process alone while f runs.
func (s *ssd) change(f func(engine.Disk) error) error {
	d, err := open.Open(s.path, open.POSIX, slog.New(slog.DiscardHandler))
	if errors.Is(err, engine.ErrInUse) {
		return fmt.Errorf("%w; stop the chunkserver that uses it", err)
	} else if err != nil {
		return err
	}
	return errors.Join(f(d), d.Close())
}
