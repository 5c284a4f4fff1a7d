package wal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/engine"
)

// connection is the use of one disk by a Device, from Connect until ctx ends. It makes and removes the files of the logs.
type connection struct {
	device   *Device
	ctx      context.Context
	fail     context.CancelCauseFunc
	disk     engine.Disk
	size     int64         // of each log
	replaced chan struct{} // closed by the next Connect
	logs     atomic.Int64  // logs that were created, and whose Forget has not been called

	// turn is a mutex whose wait can be canceled. It also keeps the zeroing of many new logs from filling the SSD's
	// queue at once.
	turn  chan struct{}
	files map[string]*Log // the newest log of each name, until it is closed; guarded by turn
}

func (c *connection) err() error {
	if c.ctx.Err() == nil { // unlike Cause, this takes no lock
		return nil
	}
	return context.Cause(c.ctx)
}

// acquire locks c.turn, unless the connection fails or stop is closed first.
func (c *connection) acquire(stop <-chan struct{}) error {
	select {
	case c.turn <- struct{}{}:
		if err := c.interrupted(stop); err != nil {
			c.release()
			return err
		}
	case <-c.ctx.Done():
		return c.err()
	case <-stop:
		return engine.ErrClosed
	}
	return nil
}

func (c *connection) release() { <-c.turn }

// interrupted returns an error if the connection has failed or stop is closed.
func (c *connection) interrupted(stop <-chan struct{}) error {
	select {
	case <-stop:
		return cmp.Or(c.err(), engine.ErrClosed)
	default:
		return c.err()
	}
}

// Create makes an empty log for a hard disk, in place of any that it had: the hard disk must not depend on that one. Its
// records are numbered from first on. An error of the SSD fails the device. Create returns at once when the device fails
// or stop is closed.
func (d *Device) Create(disk, first uint64, stop <-chan struct{}) (*Log, error) {
	c := d.current.Load()
	if err := c.acquire(stop); err != nil {
		return nil, err
	}
	if d.Do != nil {
		defer c.release()
		return c.create(fileName(disk), first)
	}
	made := make(chan *Log)
	go func() {
		defer c.release()
		hangs := time.AfterFunc(startPatience, func() { c.fail(fmt.Errorf("a log is not made after %v", startPatience)) })
		defer hangs.Stop()
		l, err := c.create(fileName(disk), first)
		if err != nil {
			return
		}
		select {
		case made <- l:
		case <-c.ctx.Done():
			l.Forget()
		case <-stop:
			l.Forget()
			_ = errors.Join(l.file.Close(), c.drop(l, false)) // a file that stays is replaced by the next Create
		}
	}()
	select {
	case l := <-made:
		return l, nil
	case <-c.ctx.Done():
	case <-stop:
	}
	return nil, c.interrupted(stop)
}

// create makes the file of a log, or fails the connection. The caller holds c.turn.
func (c *connection) create(name string, first uint64) (l *Log, err error) {
	defer func() {
		if err != nil {
			c.fail(err)
		}
	}()
	delete(c.files, name)
	if err := c.disk.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	l = &Log{conn: c, id: newID(), next: first}
	if l.file, err = c.newFile(name); err != nil {
		return nil, err
	}
	if err := l.format(); err != nil {
		return nil, err
	}
	c.files[name] = l
	c.logs.Add(1)
	return l, nil
}

// newFile makes a file in which a write changes no metadata. On a file system this requires writing zeros. Readers need
// no zeros, since no earlier contents have the log's identity.
func (c *connection) newFile(name string) (engine.File, error) {
	if whole, ok := c.disk.(engine.Contiguous); ok {
		return whole.CreateUncleared(name, c.size)
	}
	f, err := c.disk.Create(name, c.size)
	if err == nil {
		err = f.Zero(0, c.size)
	}
	if err == nil {
		err = c.device.do(f, engine.Sync, nil, 0)
	}
	return f, err
}

// drop forgets the file of a closed log and, without keep, removes it. If a later log has taken its name, it does
// neither. The caller holds c.turn.
func (c *connection) drop(l *Log, keep bool) error {
	name := l.file.Name()
	if c.files[name] != l {
		return nil
	}
	if delete(c.files, name); keep {
		return nil
	}
	return c.disk.Remove(name)
}

// Check fails the device if the file of an open log was deleted or renamed, so that a restart would not find it. It
// does nothing while a log is being made.
func (d *Device) Check() {
	c := d.current.Load()
	select {
	case c.turn <- struct{}{}:
		defer c.release()
	default:
		return
	}
	if c.err() != nil {
		return
	}
	names, err := c.disk.List()
	for name := range c.files {
		if err == nil && !slices.Contains(names, name) {
			err = fmt.Errorf("%w: %s", ErrDeleted, name)
		}
	}
	if err != nil {
		c.fail(err)
	}
}
