package scale

import (
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/hdd"
)

const (
	capacity       = 20e12 // bytes of the disk
	keptContainers = 8
)

// medium is the simulated disk's contents, which outlive a process. A write is durable as soon as it is submitted.
type medium struct {
	mu         sync.Mutex // guards the medium, its disks and their files
	blocks     *arena
	inodes     map[string]*inode
	all        []*inode // removed ones too
	used       int64
	meter      hdd.Meter
	indexBytes int64 // written to files other than containers

	containers []*inode

	// The headers and seals of a whole disk would take some 30 GB. So the containers that are made while there are more
	// than keptContainers, and fewer bytes than this are used, store nothing. Their payload reads as the zeros that it
	// is; a store that looked for anything else there would report damage.
	hollowUpTo int64
}

type inode struct {
	name   string
	size   int64
	place  hdd.File
	table  []byte // a blockRef for each block
	hollow bool   // see medium.hollowUpTo
}

func newMedium(t testing.TB) *medium {
	m := &medium{blocks: newArena(), inodes: map[string]*inode{}}
	t.Cleanup(func() {
		for _, n := range m.all {
			release(n.table)
		}
		release(m.blocks.memory)
	})
	return m
}

// usage has the medium's counters of work.
type usage struct {
	hdd.Work
	indexBytes int64
	processor  float64 // seconds of the whole process
}

func (m *medium) usage() usage {
	m.mu.Lock()
	defer m.mu.Unlock()
	var r syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &r) // it fails only for bad arguments
	return usage{m.meter.Work(), m.indexBytes, float64(r.Utime.Nano()+r.Stime.Nano()) / 1e9}
}

func (u usage) since(o usage) usage {
	return usage{u.Since(o.Work), u.indexBytes - o.indexBytes, u.processor - o.processor}
}

// disk is one process's access to the medium, with nothing in the kernel's caches.
type disk struct {
	*medium
	cached map[*inode]bool
	gone   error // if set, the error of all further operations
}

func (m *medium) attach() *disk { return &disk{medium: m, cached: map[*inode]bool{}} }

// kill is kill -9: the process changes nothing from now on.
func (d *disk) kill() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.gone = syscall.EIO
}

func (d *disk) Backend() string { return "sim" }

func (d *disk) Create(name string, size int64) (engine.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.gone != nil:
		return nil, d.gone
	case d.inodes[name] != nil:
		return nil, fmt.Errorf("create %s: %w", name, fs.ErrExist)
	case size > capacity-d.used:
		return nil, fmt.Errorf("create %s: %w", name, syscall.ENOSPC)
	}
	n := &inode{name, size, d.meter.Create(size), offHeap(int(size / blockSize * 4)), false}
	d.inodes[name], d.all, d.cached[n] = n, append(d.all, n), true
	d.used += size
	if strings.HasPrefix(name, "segments-") {
		d.containers = append(d.containers, n)
		n.hollow = len(d.containers) > keptContainers && d.used < d.hollowUpTo
	}
	return &file{disk: d, inode: n}, nil
}

func (d *disk) Open(name string) (engine.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.inodes[name]
	switch {
	case d.gone != nil:
		return nil, d.gone
	case n == nil:
		return nil, fmt.Errorf("open %s: %w", name, fs.ErrNotExist)
	case !d.cached[n]:
		d.meter.Open(n.place)
		d.cached[n] = true
	}
	return &file{disk: d, inode: n}, nil
}

func (d *disk) List() ([]string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Sorted(maps.Keys(d.inodes)), d.gone
}

func (d *disk) Remove(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.inodes[name]
	switch {
	case d.gone != nil:
		return d.gone
	case n == nil:
		return fmt.Errorf("remove %s: %w", name, fs.ErrNotExist)
	}
	d.meter.Commit()
	delete(d.inodes, name)
	d.used -= n.size
	return nil
}

func (d *disk) Space() (total, free uint64, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return capacity, uint64(capacity - d.used), d.gone
}

func (d *disk) Close() error { return nil }

type file struct {
	disk  *disk
	inode *inode
}

func (f *file) Name() string { return f.inode.name }
func (f *file) Size() int64  { return f.inode.size }
func (f *file) Close() error { return nil }

func (f *file) ReadAt(buf []byte, off int64) error {
	return f.carryOut(&engine.Op{Kind: engine.Read, Buf: buf, Off: off})
}

func (f *file) Submit(ops ...*engine.Op) {
	for _, op := range ops {
		go op.Finish(f.inode.name, f.carryOut(op))
	}
}

func (f *file) carryOut(op *engine.Op) error {
	d, n, size := f.disk, f.inode, int64(len(op.Buf))
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.gone != nil {
		return d.gone
	}
	if err := op.Check(n.size); err != nil {
		return err
	}
	refs := refsIn(n.table)[op.Off/blockSize:][:size/blockSize]
	switch op.Kind {
	case engine.Read:
		d.meter.Await(d.meter.Read(n.place, op.Off, size))
		for i, r := range refs {
			d.blocks.get(op.Buf[i*blockSize:][:blockSize], r)
		}
	case engine.Write, engine.WriteSync:
		d.meter.Write(n.place, op.Off, size)
		for i := 0; i < len(refs) && !n.hollow; i++ {
			d.replace(&refs[i], d.blocks.put(op.Buf[i*blockSize:][:blockSize]))
		}
		if !strings.HasPrefix(n.name, "segments-") {
			d.indexBytes += size
		}
	}
	if op.Kind == engine.Sync || op.Kind == engine.WriteSync {
		d.meter.Flush()
	}
	return nil
}

func (f *file) Zero(off, size int64) error {
	d := f.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.gone != nil {
		return d.gone
	}
	d.meter.Write(f.inode.place, off, size)
	refs := refsIn(f.inode.table)[off/blockSize:][:size/blockSize]
	for i := range refs {
		d.replace(&refs[i], 0)
	}
	return nil
}

func (m *medium) replace(old *blockRef, r blockRef) {
	if *old != r {
		m.blocks.drop(*old)
		*old = r
	}
}

// besideContainers returns the total size of the files that are not containers.
func (m *medium) besideContainers() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.used - int64(len(m.containers))*m.containers[0].size
}
