package scale

import (
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/hdd"
	"github.com/varvefs/varve/segment"
)

// The model of an SSD.
const (
	ssdBytesPerSecond = 1e9
	ssdRequest        = 5 * time.Microsecond // device time that each request takes
	ssdLatency        = 50 * time.Microsecond
)

// timedDisk is a disk whose operations take simulated time, for a store that is never opened again. It keeps only the
// files of the index: containers read as zeros. As on XFS, a flush costs a write to the journal if blocks were written
// for the first time.
type timedDisk struct {
	size   int64
	medium engine.Medium

	mu      sync.Mutex
	changed sync.Cond
	files   map[string]*timedFile
	used    int64
	next    int64 // disk offset of the next file
	closed  bool

	drive     hdd.Drive
	ssd       hdd.Work
	ssdIdleAt time.Time
}

func newTimedDisk(size int64, medium engine.Medium) *timedDisk {
	d := &timedDisk{size: size, medium: medium, files: map[string]*timedFile{}, next: 64 * mib}
	d.changed.L = &d.mu
	go d.spin()
	return d
}

// spin serves the requests of the hard disk.
func (d *timedDisk) spin() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for !d.closed {
		if d.drive.Idle() {
			d.changed.Wait()
			d.sleep(time.Microsecond) // lets requests that are submitted together arrive
			continue
		}
		d.sleep(time.Duration(d.drive.Start() * float64(time.Second)))
		d.drive.Finish()
		d.changed.Broadcast()
	}
}

func (d *timedDisk) sleep(t time.Duration) {
	d.mu.Unlock()
	time.Sleep(t)
	d.mu.Lock()
}

func (d *timedDisk) work() hdd.Work {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.drive.Work().Add(d.ssd)
}

// transfer returns when the disk has read the bytes, or has them in its cache. mu is held.
func (d *timedDisk) transfer(r *hdd.Request) {
	if d.medium == engine.SSD {
		took := ssdRequest + time.Duration(float64(r.Len)/ssdBytesPerSecond*float64(time.Second))
		if d.ssd.Seconds += took.Seconds(); r.Write {
			d.ssd.BytesWritten += r.Len
		} else {
			d.ssd.BytesRead += r.Len
		}
		d.ssdIdleAt = time.Now().Add(max(0, time.Until(d.ssdIdleAt)) + took)
		d.sleep(time.Until(d.ssdIdleAt) + ssdLatency)
		return
	}
	for r.Write && !d.drive.HasRoom(r.Len) {
		d.changed.Wait()
	}
	d.drive.Submit(r)
	d.changed.Broadcast()
	for !r.Write && !r.Served() {
		d.changed.Wait()
	}
}

// flush empties the cache of a hard disk. mu is held.
func (d *timedDisk) flush(journal bool) {
	if d.medium == engine.SSD {
		return
	}
	if journal {
		d.transfer(&hdd.Request{Len: blockSize, Write: true})
	}
	for b := d.drive.Flush(); !d.drive.Flushed(b); {
		d.changed.Wait()
	}
}

func (d *timedDisk) Backend() string { return "sim" }

func (d *timedDisk) Create(name string, size int64) (engine.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.files[name] != nil:
		return nil, fs.ErrExist
	case size > d.size-d.used:
		return nil, syscall.ENOSPC
	}
	f := &timedFile{disk: d, name: name, size: size, start: d.next, written: make([]bool, size/blockSize)}
	if !strings.HasPrefix(name, "segments-") && name != "ballast" {
		f.data = make([]byte, size)
	}
	d.files[name], d.used, d.next = f, d.used+size, d.next+size
	d.flush(true)
	return f, nil
}

func (d *timedDisk) Open(name string) (engine.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if f := d.files[name]; f != nil {
		return f, nil
	}
	return nil, fs.ErrNotExist
}

func (d *timedDisk) List() ([]string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Sorted(maps.Keys(d.files)), nil
}

func (d *timedDisk) Remove(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	f := d.files[name]
	if f == nil {
		return fs.ErrNotExist
	}
	delete(d.files, name)
	d.used -= f.size
	d.flush(true)
	return nil
}

func (d *timedDisk) Space() (total, free uint64, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return uint64(d.size), uint64(d.size - d.used), nil
}

func (d *timedDisk) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	d.changed.Broadcast()
	d.sleep(time.Second) // lets the goroutine spin end
	return nil
}

type timedFile struct {
	disk        *timedDisk
	name        string
	size, start int64
	data        []byte // nil: zeros
	written     []bool // for each block
	grown       bool   // a block was written for the first time since the last flush
}

func (f *timedFile) Name() string { return f.name }
func (f *timedFile) Size() int64  { return f.size }
func (f *timedFile) Close() error { return nil }

func (f *timedFile) ReadAt(buf []byte, off int64) error {
	return f.carryOut(&engine.Op{Kind: engine.Read, Buf: buf, Off: off})
}

func (f *timedFile) Zero(off, n int64) error {
	return f.carryOut(&engine.Op{Kind: engine.Write, Buf: zeroRoom()[:n], Off: off})
}

func (f *timedFile) Submit(ops ...*engine.Op) {
	for _, op := range ops {
		go func() { op.Finish(f.name, f.carryOut(op)) }()
	}
}

func (f *timedFile) carryOut(op *engine.Op) error {
	if err := op.Check(f.size); err != nil {
		return err
	}
	d, r := f.disk, &hdd.Request{Off: f.start + op.Off, Len: int64(len(op.Buf)), Write: op.Kind != engine.Read}
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case op.Kind == engine.Sync:
	case op.Kind == engine.Read && f.data == nil:
		clear(op.Buf)
	case op.Kind == engine.Read:
		copy(op.Buf, f.data[op.Off:])
	default:
		if f.data != nil {
			copy(f.data[op.Off:], op.Buf)
		}
		for i := op.Off / blockSize; i < (op.Off+r.Len)/blockSize; i++ {
			f.grown, f.written[i] = f.grown || !f.written[i], true
		}
	}
	// The store holds a mutex while it writes its superblock, and simulated time stands still while a goroutine waits
	// for one. So these writes cost the disk its time, and their caller none.
	if f.name == segment.SuperblockName {
		if d.medium == engine.HDD && d.drive.HasRoom(r.Len) {
			d.drive.Submit(r)
			d.changed.Broadcast()
		}
		return nil
	}
	if op.Kind != engine.Sync {
		d.transfer(r)
	}
	if op.Kind == engine.Sync || op.Kind == engine.WriteSync {
		grown := f.grown
		f.grown = false
		d.flush(grown)
	}
	return nil
}
