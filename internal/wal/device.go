// Package wal keeps write-ahead logs on a chunkserver's SSD, one file for each hard disk. chunkd makes one [Device], and
// the store of each hard disk has a [Log] on it, which holds the small writes that were acknowledged and that the hard
// disk does not have yet.
//
// The package knows records, and nothing of what they say. Each has a tag, which never falls from record to record; the
// store uses the number of a frame. FORMAT.md has the bytes.
//
// A Device may be used by several goroutines, and takes no lock. A Log is guarded by its owner.
package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/varvefs/varve/engine"
)

const (
	// MinSize and MaxSize bound the file of one log. A store never has more than about 16 MiB to keep there.
	MinSize = 64 << 10
	MaxSize = 32 << 20

	startPatience = 30 * time.Second // for reading or making a log
	closePatience = 5 * time.Second
)

// Device is an SSD with logs.
type Device struct {
	// Do carries out one operation and waits for it. It is set for a simulated disk that is stepped by hand. If it is nil, a
	// call that waits for the SSD gives up after a while.
	Do func(f engine.File, kind engine.Kind, buf []byte, off int64) error

	disk engine.Disk
	size int64

	failure          atomic.Pointer[error]
	logs             atomic.Int64
	backlog, written atomic.Int64
}

// New returns a device whose logs have size bytes each, as far as MinSize and MaxSize allow. The disk stays the
// caller's, and must be open until the logs are closed.
func New(disk engine.Disk, size int64) *Device {
	return &Device{disk: disk, size: min(max(size, MinSize), MaxSize) &^ (engine.Align - 1)}
}

// Stats are the bytes of all logs of a device.
type Stats struct {
	Size    int64 // of those that are open
	Backlog int64 // of the records that the hard disks do not have yet
	Written int64 // since New
}

// Stats returns the current figures.
func (d *Device) Stats() Stats {
	return Stats{Size: d.logs.Load() * d.size, Backlog: d.backlog.Load(), Written: d.written.Load()}
}

// Fail takes the device out of use for good. The owners of its logs see that by Err, and close them.
func (d *Device) Fail(why error) { d.failure.CompareAndSwap(nil, &why) }

// Err returns the first reason given to Fail.
func (d *Device) Err() error {
	if why := d.failure.Load(); why != nil {
		return *why
	}
	return nil
}

// FilePrefix begins the name of each log.
const FilePrefix = "wal-"

// fileName is that of the log of a hard disk.
func fileName(disk uint64) string { return fmt.Sprintf("%s%016x", FilePrefix, disk) }

// Create makes an empty log for a hard disk, in place of any that it had. Its records are numbered from first on. An
// error fails the device, unless it is that there is no room for one more log.
func (d *Device) Create(disk, first uint64) (*Log, error) {
	if err := d.Err(); err != nil {
		return nil, err
	}
	l, err := within(d, startPatience, func() (*Log, error) {
		if err := d.disk.Remove(fileName(disk)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		f, err := d.disk.Create(fileName(disk), d.size)
		if err != nil {
			return nil, err
		}
		l := &Log{device: d, file: f, id: newID(), next: first}
		if err := l.format(); err != nil {
			return nil, errors.Join(err, f.Close(), d.disk.Remove(f.Name()))
		}
		return l, nil
	})
	if err != nil {
		if !errors.Is(err, syscall.ENOSPC) || d.logs.Load() == 0 {
			d.Fail(err)
		}
		return nil, err
	}
	d.logs.Add(1)
	return l, nil
}

func (d *Device) do(f engine.File, kind engine.Kind, buf []byte, off int64) error {
	if d.Do != nil {
		return d.Do(f, kind, buf, off)
	}
	return engine.Do(f, kind, buf, off)
}

// within returns the result of work, or fails the device if that takes too long. The work then goes on unwatched.
func within[T any](d *Device, patience time.Duration, work func() (T, error)) (T, error) {
	if d.Do != nil {
		return work()
	}
	var result, none T
	done, late := make(chan error, 1), time.NewTimer(patience)
	defer late.Stop()
	go func() {
		var err error
		result, err = work()
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-late.C:
		err := fmt.Errorf("the SSD has not answered for %v", patience)
		d.Fail(err)
		return none, err
	}
}
