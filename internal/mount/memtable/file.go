// Package memtable keeps tables of fixed-size records in a memfd, for the process that follows a killed one. Changes
// are plain stores; only growth makes system calls. The file is consistent between any two stores. FORMAT.md has its
// layout.
//
// Packages client and fuse keep their state in it. One process at a time may have a file open. Locks: Table.mu, then
// File.mu.
package memtable

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	magic     = "VARVEMT1"
	unit      = 64 << 10 // of offsets and lengths: the largest size of a page
	maxExtent = 4 << 20
)

// ErrDamaged says that a file does not have the layout that it should.
var ErrDamaged = errors.New("the state of the mount is damaged")

var errIncomplete = errors.New("the state of the mount is incomplete, since its memfd could not grow " +
	"(see ulimit -f and -v); unmount and mount again")

// Format says what a file holds. Name has up to eight bytes.
type Format struct {
	Name    string
	Version uint32
}

type header struct {
	magic, name [8]byte
	version     uint32
	incomplete  uint32
	end         uint64 // of the last extent; 0: the file is new
}

type extentHeader struct {
	table, slotSize uint32
	length          uint64
}

const extentHeaderSize = int(unsafe.Sizeof(extentHeader{}))

func headerOf(extent []byte) *extentHeader { return (*extentHeader)(unsafe.Pointer(&extent[0])) }

// File is a set of tables.
type File struct {
	file    *os.File // nil: the tables are on the heap
	head    *header
	extents [][]byte // found by Open

	mu       sync.Mutex
	mappings [][]byte
}

// NameOf returns the Format.Name of a file, or "".
func NameOf(file *os.File) string {
	var h header
	if _, err := file.ReadAt(h.bytes(), 0); err != nil || string(h.magic[:]) != magic {
		return ""
	}
	return string(bytes.TrimRight(h.name[:], "\x00"))
}

// Open maps a file, which may be empty and must stay open. With a nil file the tables are on the heap.
func Open(file *os.File, format Format) (*File, error) {
	if file == nil {
		return &File{head: new(header)}, nil
	}
	h, err := readHeader(file, format)
	if err == nil && h.end == 0 {
		h = header{magic: [8]byte([]byte(magic)), version: format.Version, end: unit}
		copy(h.name[:], format.Name)
		if err = file.Truncate(unit); err == nil {
			_, err = file.WriteAt(h.bytes(), 0)
		}
	}
	if err != nil {
		return nil, err
	}
	return load(file, h.end, unix.MAP_SHARED)
}

// Inspect is Open for a file that another process may have open, whose records may so change at any time. No change of
// this process reaches the file.
func Inspect(file *os.File, format Format) (*File, error) {
	h, err := readHeader(file, format)
	if err != nil {
		return nil, err
	}
	if h.end == 0 {
		return Open(nil, format)
	}
	f, err := load(file, h.end, unix.MAP_PRIVATE)
	if err == nil {
		f.file = nil
	}
	return f, err
}

func (h *header) bytes() []byte { return unsafe.Slice((*byte)(unsafe.Pointer(h)), unsafe.Sizeof(*h)) }

func readHeader(file *os.File, format Format) (h header, err error) {
	_, readErr := file.ReadAt(h.bytes(), 0)
	info, err := file.Stat()
	switch {
	case err != nil:
		return h, err
	case info.Size() == 0 || readErr == nil && h == header{}:
		return header{}, nil
	case readErr != nil, string(h.magic[:]) != magic, string(bytes.TrimRight(h.name[:], "\x00")) != format.Name,
		h.end == 0, h.end%unit != 0, h.end > uint64(info.Size()):
		return h, fmt.Errorf("%w: it has no header of %q", ErrDamaged, format.Name)
	case h.version != format.Version:
		return h, fmt.Errorf("the mount's state %q has format %d, and this version knows format %d; unmount and mount again",
			format.Name, h.version, format.Version)
	case h.incomplete != 0:
		return h, errIncomplete
	}
	return h, nil
}

func load(file *os.File, end uint64, sharing int) (*File, error) {
	all, err := unix.Mmap(int(file.Fd()), 0, int(end), unix.PROT_READ|unix.PROT_WRITE, sharing)
	if err != nil {
		return nil, fmt.Errorf("map the state of the mount: %w", err)
	}
	f := &File{file: file, head: (*header)(unsafe.Pointer(&all[0])), mappings: [][]byte{all}}
	for rest := all[unit:]; len(rest) > 0; {
		length := headerOf(rest).length
		if length == 0 || length%unit != 0 || length > uint64(len(rest)) {
			return nil, errors.Join(fmt.Errorf("%w: an extent of %d bytes", ErrDamaged, length), f.Close())
		}
		f.extents, rest = append(f.extents, rest[:length]), rest[length:]
	}
	return f, nil
}

// Err returns an error if the next process will refuse the file, because the file could not grow and a table has
// continued on the heap.
func (f *File) Err() error {
	if atomic.LoadUint32(&f.head.incomplete) != 0 {
		return errIncomplete
	}
	return nil
}

// Close unmaps the file. No table or record of it may be used afterwards.
func (f *File) Close() (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, m := range f.mappings {
		err = errors.Join(err, unix.Munmap(m))
	}
	f.mappings = nil
	return err
}

// grow appends an extent of free slots.
func (f *File) grow(h extentHeader) []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	if end := f.head.end; f.file != nil && f.file.Truncate(int64(end+h.length)) == nil {
		extent, err := unix.Mmap(int(f.file.Fd()), int64(end), int(h.length), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		if err == nil {
			*headerOf(extent) = h
			atomic.StoreUint64(&f.head.end, end+h.length)
			f.mappings = append(f.mappings, extent)
			return extent
		}
	}
	if f.file != nil {
		atomic.StoreUint32(&f.head.incomplete, 1)
	}
	return make([]byte, h.length)
}
