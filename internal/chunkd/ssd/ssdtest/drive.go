// Package ssdtest has simulated SSDs, which take their time, and the places where a chunkserver finds them. The tests of
// packages ssd and chunkd use it, on the clock of testing/synctest.
//
// The state of a [Drive] is that of its sim.Disk. Drives and Paths may be used by several goroutines; their locks are leaves.
package ssdtest

import (
	"errors"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/raw"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/internal/chunkd/wal"
)

// DeviceFile is the only file in the Medium of a whole device.
const DeviceFile = "device"

// zeroRate is the bytes of zeros that a drive writes in a second.
const zeroRate = 2 << 30

// Drive is an SSD: a file system, or a whole device with the table of package raw.
type Drive struct {
	Medium *sim.Disk
	whole  bool
	delay  atomic.Int64
	zeroed atomic.Int64
}

// NewDrive returns an empty drive.
func NewDrive(size int64, whole bool) *Drive {
	d := &Drive{Medium: sim.New(sim.Config{Capacity: size}), whole: whole}
	if whole {
		if _, err := d.Medium.Create(DeviceFile, size); err != nil {
			panic("BUG: " + err.Error())
		}
	}
	return d
}

// With returns a drive of the same kind with another medium, such as a crash has left.
func (d *Drive) With(medium *sim.Disk) *Drive { return &Drive{Medium: medium, whole: d.whole} }

// SetDelay makes each later read and write take delay.
func (d *Drive) SetDelay(delay time.Duration) { d.delay.Store(int64(delay)) }

// Zeroed is how many bytes were overwritten with zeros.
func (d *Drive) Zeroed() int64 { return d.zeroed.Load() }

// Open opens the drive, as often as the caller likes.
func (d *Drive) Open() (engine.Disk, error) {
	files := &directory{Disk: d.Medium, drive: d}
	if !d.whole {
		return files, nil
	}
	device, err := files.Open(DeviceFile)
	if err != nil {
		return nil, err
	}
	disk, err := raw.Open(raw.Config{Device: device, Backend: "sim"})
	if err != nil {
		return nil, errors.Join(err, device.Close())
	}
	return disk, nil
}

// Files lists the files without changing the drive. Those of a file system all begin at 0.
func (d *Drive) Files() (files []raw.Entry, err error) {
	names, err := d.Medium.List()
	for _, name := range names {
		f, err := d.Medium.Open(name)
		if err != nil {
			continue // the file was removed meanwhile
		}
		defer func() { _ = f.Close() }() // nothing was written
		if d.whole {
			table, err := raw.Read(f)
			if err != nil {
				return nil, err
			}
			return table.Files, nil
		}
		files = append(files, raw.Entry{Name: name, Size: f.Size()})
	}
	return files, err
}

// ReadLog reads a log as wal.ReadPath does.
func (d *Drive) ReadLog(w wal.Wanted) ([][]byte, error) {
	files, err := d.Files()
	for _, e := range files {
		if e.Name != w.File() {
			continue
		}
		if d.whole {
			e.Name = DeviceFile
		}
		f, err := d.Medium.Open(e.Name)
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }() // nothing was written
		return w.ReadFile(section{&file{File: f, drive: d}, e.Off}, e.Size)
	}
	if err == nil || errors.Is(err, raw.ErrBlank) {
		err = fs.ErrNotExist
	}
	return nil, err
}

// section is a file from an offset on.
type section struct {
	file engine.File
	off  int64
}

func (s section) ReadAt(buf []byte, off int64) error { return s.file.ReadAt(buf, s.off+off) }

// directory is one opening of a medium, which stays open after it.
type directory struct {
	engine.Disk
	drive *Drive

	mu   sync.Mutex
	open []*file
}

func (d *directory) Create(name string, size int64) (engine.File, error) {
	return d.adopt(d.Disk.Create(name, size))
}

func (d *directory) Open(name string) (engine.File, error) { return d.adopt(d.Disk.Open(name)) }

func (d *directory) adopt(inner engine.File, err error) (engine.File, error) {
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	f := &file{File: inner, drive: d.drive}
	d.open = append(d.open, f)
	return f, nil
}

func (d *directory) Close() error {
	d.mu.Lock()
	open := d.open
	d.mu.Unlock()
	for _, f := range open {
		_ = f.Close() // the file may be closed already
	}
	return nil
}

// file is a file of a medium whose operations take time.
type file struct {
	engine.File
	drive *Drive
}

func (f *file) ReadAt(buf []byte, off int64) error {
	time.Sleep(time.Duration(f.drive.delay.Load()))
	return f.File.ReadAt(buf, off)
}

func (f *file) Submit(ops ...*engine.Op) {
	for _, op := range ops {
		if delay := time.Duration(f.drive.delay.Load()); delay > 0 {
			time.AfterFunc(delay, func() { f.File.Submit(op) })
		} else {
			f.File.Submit(op)
		}
	}
}

// Zero takes the simulated time for n bytes, but writes at most the size of a log: more would slow the test down, and
// nothing depends on it.
func (f *file) Zero(off, n int64) error {
	f.drive.zeroed.Add(n)
	time.Sleep(time.Duration(float64(n) / zeroRate * float64(time.Second)))
	if !f.drive.whole { // a new file of the medium has only zeros
		n = min(n, engine.Align)
	}
	return f.File.Zero(off, min(n, wal.MaxSize))
}
