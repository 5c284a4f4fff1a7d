// Package blobs keeps the parts of a store's index that are not resident: the extent maps of chunks, and the lists
// of the chunks that segments have entries of. It appends them to the files maps-1, maps-2, ... of a disk and reads
// them by their [Place]. It knows nothing of what is in them; segment/FORMAT.md has the format.
//
// Package segment calls it. One goroutine at a time uses the [Writer]; any may call the methods of [Files].
// Files.mu guards the table of files and the cached windows. It is never held for I/O, and is taken last of all locks.
package blobs

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/ssdcache"
)

// Place says where a blob lies. The zero Place is that of none.
type Place struct {
	File uint32 // from 1
	Off  uint32 // bytes
	Size uint32 // bytes, with the checksum
}

// Compare orders places as they lie.
func (p Place) Compare(o Place) int {
	return cmp.Or(cmp.Compare(p.File, o.File), cmp.Compare(p.Off, o.Off))
}

const (
	sumSize    = 4
	largeBlob  = 16 << 10 // bytes from which a blob begins at a block and is read by itself
	windowSize = 64 << 10 // bytes that are read together with a small blob
	windows    = 8        // that are cached
)

// Files is the set of a disk's files of blobs.
type Files struct {
	disk engine.Disk
	id   uint64 // of the disk

	mu      sync.Mutex
	table   map[uint32]*usage
	last    uint32 // the highest number of a file so far
	open    uint32 // the file that the Writer appends to, 0: none
	written uint32 // bytes of it that are on the disk
	windows [windows]window
	next    int // the window that is replaced next
}

// usage is what is known of one file, in bytes.
type usage struct {
	size, live int64
	missing    bool
}

// window is a part of a file that was read. Small blobs that were written together are mostly read together.
type window struct {
	file, off uint32
	bytes     []byte // never changed
}

// Name is that of the file with a number.
func Name(file uint32) string { return fmt.Sprintf("maps-%d", file) }

// Number is the number of a file of blobs, if name is that of one.
func Number(name string) (uint32, bool) {
	n, err := strconv.ParseUint(strings.TrimPrefix(name, "maps-"), 10, 32)
	return uint32(n), err == nil && n > 0 && Name(uint32(n)) == name
}

// Open finds the files of a disk among names. None of their blobs is live until Keep says so.
func Open(disk engine.Disk, id uint64, names []string) *Files {
	f := &Files{disk: disk, id: id, table: make(map[uint32]*usage)}
	for _, name := range names {
		if n, ok := Number(name); ok {
			f.table[n], f.last = new(usage), max(f.last, n)
		}
	}
	return f
}

// sum is the checksum of a blob. It covers where the blob belongs and whose it is, so that a write that was lost or
// went to another place is noticed.
func (f *Files) sum(p Place, key uint64, b []byte) uint32 {
	at := binary.LittleEndian.AppendUint64(make([]byte, 0, 24), f.id)
	at = binary.LittleEndian.AppendUint64(at, key)
	at = binary.LittleEndian.AppendUint32(at, p.File)
	at = binary.LittleEndian.AppendUint32(at, p.Off)
	return chunk.SumUpdate(chunk.Sum(at), b)
}

// Keep counts a blob as live.
func (f *Files) Keep(p Place) { f.count(p, int64(p.Size)) }

// Release takes Keep back.
func (f *Files) Release(p Place) { f.count(p, -int64(p.Size)) }

func (f *Files) count(p Place, n int64) {
	if n == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	u := f.table[p.File]
	if u == nil { // the file is missing; its number must not be used again
		u = &usage{missing: true}
		f.table[p.File], f.last = u, max(f.last, p.File)
	}
	u.live += n
	u.size = max(u.size, int64(p.Off)+int64(p.Size)) // Open does not look at the files
}

// Missing lists the files that have live blobs and were not among the names.
func (f *Files) Missing() []uint32 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.table)), func(n uint32) bool { return !f.table[n].missing })
}

// Unused lists the files that have no live blob and get no more.
func (f *Files) Unused() []uint32 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.table)), func(n uint32) bool { return f.table[n].live != 0 || n == f.open })
}

// Sparse lists the files whose live blobs are worth moving: none until a third of all bytes is dead, then the
// files that are at most half alive, the oldest first, up to about most live bytes.
func (f *Files) Sparse(most int64) (list []uint32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var size, live int64
	for n, u := range f.table {
		if n != f.open && u.live > 0 {
			size, live = size+u.size, live+u.live
		}
	}
	if 2*size < 3*live {
		return nil
	}
	for _, n := range slices.Sorted(maps.Keys(f.table)) {
		if u := f.table[n]; n != f.open && u.live > 0 && 2*u.live <= u.size && most > 0 {
			list, most = append(list, n), most-u.live
		}
	}
	return list
}

// Size is the bytes of all files, as far as they are known to be used.
func (f *Files) Size() (size int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, u := range f.table {
		size += u.size
	}
	return size
}

// Remove removes files that Unused has listed.
func (f *Files) Remove(list []uint32) error {
	for _, n := range list {
		if err := f.disk.Remove(Name(n)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		f.mu.Lock()
		delete(f.table, n)
		f.mu.Unlock()
	}
	return nil
}

// Read returns the blob that was appended with key, checked. The bytes must not be changed. What is wrong at first is
// read once more, by itself: a block that cannot be read must not cost its neighbours.
func (f *Files) Read(p Place, key uint64) ([]byte, error) { return f.ReadThrough(nil, p, key) }

// ReadThrough is Read with a cache on an SSD, which may be nil.
func (f *Files) ReadThrough(ssd *ssdcache.View, p Place, key uint64) ([]byte, error) {
	if p.Size < sumSize {
		return nil, fmt.Errorf("%s: blob of %d bytes", Name(p.File), p.Size)
	}
	first := f.read
	if p.Size < largeBlob || ssd != nil {
		first = func(p Place) ([]byte, error) { return f.readWindow(ssd, p) }
	}
	var err error
	for _, read := range []func(Place) ([]byte, error){first, f.read} {
		var b []byte
		if b, err = read(p); err != nil {
			continue
		}
		if binary.LittleEndian.Uint32(b) == f.sum(p, key, b[sumSize:]) {
			return b[sumSize:], nil
		}
		ssd.Drop(ssdcache.Object{Number: p.File}, p.Off, p.Off+p.Size)
		err = fmt.Errorf("%s: the %d bytes at %d fail their checksum", Name(p.File), p.Size, p.Off)
	}
	return nil, err
}

// ReadMany returns blobs, given with their keys, with one read for each file. It leaves out those that Read may fail on.
func (f *Files) ReadMany(keys map[Place]uint64) map[Place][]byte {
	found := make(map[Place][]byte, len(keys))
	for rest := slices.SortedFunc(maps.Keys(keys), Place.Compare); len(rest) > 0; {
		all, n := rest[0], 0
		for ; n < len(rest) && rest[n].File == all.File; n++ {
			all.Size = max(all.Size, rest[n].Off+rest[n].Size-all.Off)
		}
		bytes, err := f.read(all)
		for _, p := range rest[:n] {
			if err != nil || p.Size < sumSize || uint64(p.Off-all.Off)+uint64(p.Size) > uint64(len(bytes)) {
				continue
			}
			if b := bytes[p.Off-all.Off:][:p.Size]; binary.LittleEndian.Uint32(b) == f.sum(p, keys[p], b[sumSize:]) {
				found[p] = slices.Clone(b[sumSize:])
			}
		}
		rest = rest[n:]
	}
	return found
}

// read reads the blocks of a blob. The file is open for that time only: a disk of 20 TB has hundreds.
func (f *Files) read(p Place) ([]byte, error) {
	file, err := f.disk.Open(Name(p.File))
	if err != nil {
		return nil, err
	}
	b, err := readRange(file, int64(p.Off), int64(p.Size))
	return b, errors.Join(err, file.Close())
}

// readRange returns n bytes of a file from off on.
func readRange(file engine.File, off, n int64) ([]byte, error) {
	if n <= 0 || off+n > file.Size() {
		return nil, fmt.Errorf("%s: %d bytes at %d: %w", file.Name(), n, off, engine.ErrRange)
	}
	first := off &^ (engine.Align - 1)
	buf := engine.Alloc(int(roundUp(off+n) - first))
	defer engine.Free(buf)
	if err := file.ReadAt(buf, first); err != nil {
		return nil, err
	}
	return slices.Clone(buf[off-first:][:n]), nil
}

func roundUp(n int64) int64 { return (n + engine.Align - 1) &^ (engine.Align - 1) }

// readWindow returns a blob out of its window, which it reads if neither the memory nor the SSD has the blob. That of a
// large blob is the blocks of the SSD that it lies in, and does not stay in memory.
func (f *Files) readWindow(ssd *ssdcache.View, p Place) ([]byte, error) {
	unit := uint32(windowSize)
	if p.Size >= largeBlob {
		unit = ssdcache.BlockSize
	}
	off, object := p.Off-p.Off%unit, ssdcache.Object{Number: p.File}
	from, to := p.Off-off, p.Off-off+p.Size
	size := max(int64(unit), int64(to)+int64(-to%ssdcache.BlockSize))
	f.mu.Lock()
	for _, w := range f.windows {
		if w.file == p.File && w.off == off && int(to) <= len(w.bytes) {
			f.mu.Unlock()
			return w.bytes[from:to], nil
		}
	}
	if p.File == f.open {
		size = min(size, int64(f.written)-int64(off))
	}
	f.mu.Unlock()
	if ssd.Has(object, p.Off, p.Off+p.Size) {
		if b := make([]byte, p.Size); ssd.Read(object, p.Off, b, true) {
			return b, nil
		}
	}
	file, err := f.disk.Open(Name(p.File))
	if err != nil {
		return nil, err
	}
	b, err := readRange(file, int64(off), max(int64(to), min(size, file.Size()-int64(off))))
	if err = errors.Join(err, file.Close()); err != nil {
		return nil, err
	}
	if ssd.Offer(object, off, b); p.Size < largeBlob {
		f.mu.Lock()
		f.windows[f.next], f.next = window{p.File, off, b}, (f.next+1)%windows
		f.mu.Unlock()
	}
	return b[from:to], nil
}
