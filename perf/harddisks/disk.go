package main

import (
	"context"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/internal/chunkd/hdd"
)

// timedDrive makes callers wait for as long as the model says.
type timedDrive struct {
	mu       sync.Mutex
	served   sync.Cond // on mu
	drive    hdd.Drive
	slow     float64 // factor of all times
	spinning bool
}

func newTimedDrive(slow float64) *timedDrive {
	d := &timedDrive{slow: slow}
	d.served.L = &d.mu
	return d
}

// read returns when the drive has served the request.
func (d *timedDrive) read(off, n int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for r := d.submit(&hdd.Request{Off: off, Len: n}); !r.Served(); {
		d.served.Wait()
	}
}

// write returns when the request is in the cache.
func (d *timedDrive) write(off, n int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for !d.drive.HasRoom(n) {
		d.served.Wait()
	}
	d.submit(&hdd.Request{Off: off, Len: n, Write: true})
}

// flush returns when the earlier writes have left the cache.
func (d *timedDrive) flush() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for b := d.drive.Flush(); !d.drive.Flushed(b); {
		d.served.Wait()
	}
}

func (d *timedDrive) work() hdd.Work {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.drive.Work()
}

// stopDelaying lets all further requests take no time.
func (d *timedDrive) stopDelaying() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.slow = 0
}

// submit queues a request. mu is held.
func (d *timedDrive) submit(r *hdd.Request) *hdd.Request {
	d.drive.Submit(r)
	if !d.spinning {
		d.spinning = true
		go d.spin(time.Now())
	}
	return r
}

// spin serves requests until none is left. It keeps to a schedule, so that late wake-ups do not add up.
func (d *timedDrive) spin(due time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for !d.drive.Idle() {
		due = due.Add(time.Duration(d.drive.Start() * d.slow * float64(time.Second)))
		d.mu.Unlock()
		time.Sleep(time.Until(due))
		d.mu.Lock()
		d.drive.Finish()
		d.served.Broadcast()
	}
	d.spinning = false
}

// image is a file of FUSE that has the contents of an image file and the timing of a hard disk.
type image struct {
	fs.Inode
	fd    int
	size  int64
	drive *timedDrive
}

func (i *image) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO | fuse.FOPEN_PARALLEL_DIRECT_WRITES, 0
}

func (i *image) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode, out.Size = 0o600, uint64(i.size)
	return 0
}

func (i *image) Read(_ context.Context, _ fs.FileHandle, to []byte, off int64) (fuse.ReadResult, syscall.Errno) {
	i.drive.read(off, int64(len(to)))
	return fuse.ReadResultFd(uintptr(i.fd), off, len(to)), 0
}

func (i *image) Write(_ context.Context, _ fs.FileHandle, b []byte, off int64) (uint32, syscall.Errno) {
	i.drive.write(off, int64(len(b)))
	n, err := unix.Pwrite(i.fd, b, off)
	return uint32(max(n, 0)), fs.ToErrno(err)
}

func (i *image) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	i.drive.flush()
	return 0
}
