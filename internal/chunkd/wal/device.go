// Package wal keeps write-ahead logs on a chunkserver's SSD, one file for each hard disk. Package ssd has one [Device],
// which it connects to the SSD while that works. The store of each hard disk has a [Log] on it, which holds the small
// writes that were acknowledged and that the hard disk does not have yet.
//
// The package knows records, and nothing of what they say. Each has a tag, which never falls from record to record; the
// store uses the number of a frame. FORMAT.md has the bytes.
//
// A Device may be used by several goroutines. Its only lock, connection.turn, is held while a file is made or removed,
// and no record waits for it. A Log is guarded by its owner.
package wal

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/engine"
)

const (
	// MinSize and MaxSize bound the file of one log. A store never has more than about 16 MiB to keep there.
	MinSize = 64 << 10
	MaxSize = 32 << 20

	startPatience = 30 * time.Second // for making a log
	closePatience = 5 * time.Second
)

// Reasons for which a device is out of use, other than I/O errors.
var (
	ErrSlow    = errors.New("it is slower than a hard disk")
	ErrDeleted = errors.New("a file in use was deleted")

	errNotConnected = errors.New("the SSD is not in use")
)

// Device holds the write-ahead logs on whichever SSD is connected. It outlasts the failure and replacement of that SSD.
type Device struct {
	// Do carries out one operation and waits for it. It is set for a simulated disk that is stepped by hand. If it is nil, a
	// call that waits for the SSD gives up after a while.
	Do func(f engine.File, kind engine.Kind, buf []byte, off int64) error

	current          atomic.Pointer[connection] // never nil
	backlog, written atomic.Int64
}

// NewDisconnected returns a device that has no SSD until Connect.
func NewDisconnected() *Device {
	d := New(nil, 0)
	d.Fail(errNotConnected)
	return d
}

// New returns a device that is connected to a disk until it fails; see Connect.
func New(disk engine.Disk, size int64) *Device {
	d := new(Device)
	ctx, fail := context.WithCancelCause(context.Background())
	d.Connect(ctx, fail, disk, size)
	return d
}

// Connect puts a disk in the place of one that has failed. Its logs have size bytes each, as far as MinSize and MaxSize
// allow. It is in use until ctx ends, and the device calls fail, which must end ctx, when it meets a fault. The disk stays
// the caller's, and must be open until Disconnect has returned or the logs are closed.
func (d *Device) Connect(ctx context.Context, fail context.CancelCauseFunc, disk engine.Disk, size int64) {
	old := d.current.Swap(&connection{
		device: d, ctx: ctx, fail: fail, disk: disk, size: min(max(size, MinSize), MaxSize) &^ (engine.Align - 1),
		replaced: make(chan struct{}), turn: make(chan struct{}, 1), files: make(map[string]*Log),
	})
	if old != nil {
		close(old.replaced)
	}
}

// Disconnect ends the use of the disk, and waits until no file is being made or removed there. The caller then closes the
// disk, and with it the files of the logs.
func (d *Device) Disconnect() {
	c := d.current.Load()
	c.fail(errNotConnected)
	c.turn <- struct{}{}
	c.release()
}

// Reconnected returns a channel that the next Connect closes.
func (d *Device) Reconnected() <-chan struct{} { return d.current.Load().replaced }

// Fail takes the disk out of use. The owners of its logs see that by Log.Err, and close them.
func (d *Device) Fail(why error) { d.current.Load().fail(why) }

// Err returns nil while the device has a disk in use, and else the reason.
func (d *Device) Err() error { return d.current.Load().err() }

// Stats are the figures of all logs of a device.
type Stats struct {
	Logs    int   // open logs on the current disk
	Size    int64 // the total bytes of the open logs
	Backlog int64 // bytes of the records that the hard disks do not have yet
	Written int64 // bytes since New
}

// Stats returns the current figures.
func (d *Device) Stats() Stats {
	c := d.current.Load()
	logs := c.logs.Load()
	return Stats{Logs: int(logs), Size: logs * c.size, Backlog: d.backlog.Load(), Written: d.written.Load()}
}

// FilePrefix begins the name of each log.
const FilePrefix = "wal-"

// fileName returns the file name of a hard disk's log.
func fileName(disk uint64) string { return fmt.Sprintf("%s%016x", FilePrefix, disk) }

func (d *Device) do(f engine.File, kind engine.Kind, buf []byte, off int64) error {
	if d.Do != nil {
		return d.Do(f, kind, buf, off)
	}
	return engine.Do(f, kind, buf, off)
}
