package main

import (
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// ssdMount is the SSD of one chunkserver: a FUSE mount of a directory, whose reads, writes and syncs can fail, hang or
// be slow.
type ssdMount struct {
	fuse.RawFileSystem
	dir, backing string
	served       sync.WaitGroup

	failing atomic.Bool
	hanging sync.RWMutex // held for writing while the SSD hangs
	delay   atomic.Int64 // of each operation, in nanoseconds
	size    atomic.Int64 // reported size of the file system in bytes; 0: that of the backing one
}

// mount mounts the backing directory on m.dir. It can be called again after unmount.
func (m *ssdMount) mount() error {
	if err := errors.Join(os.MkdirAll(m.dir, 0o700), os.MkdirAll(m.backing, 0o700)); err != nil {
		return err
	}
	root, err := fs.NewLoopbackRoot(m.backing)
	if err != nil {
		return err
	}
	o := &fs.Options{MountOptions: fuse.MountOptions{
		Name: "torment-ssd", DirectMount: true, MaxWrite: 1 << 20, DisableXAttrs: true, DisableSplice: true,
		DisabledCapabilities: fuse.CAP_PASSTHROUGH,
	}}
	m.RawFileSystem = fs.NewNodeFS(root, o)
	server, err := fuse.NewServer(m, m.dir, &o.MountOptions)
	if err != nil {
		return err
	}
	m.served.Go(server.Serve)
	return server.WaitMount()
}

func (m *ssdMount) unmount() error {
	err := unix.Unmount(m.dir, unix.MNT_FORCE|unix.MNT_DETACH)
	if err == nil {
		m.served.Wait()
	}
	return err
}

func (m *ssdMount) fail(length time.Duration) {
	m.failing.Store(true)
	defer m.failing.Store(false)
	time.Sleep(length)
}

func (m *ssdMount) hang(length time.Duration) {
	m.hanging.Lock()
	defer m.hanging.Unlock()
	time.Sleep(length)
}

// works waits while the SSD hangs or is slow, and then reports whether the operation should succeed.
func (m *ssdMount) works() bool {
	time.Sleep(time.Duration(m.delay.Load()))
	m.hanging.RLock()
	defer m.hanging.RUnlock()
	return !m.failing.Load()
}

// uncached are the open flags that are not passed on to the backing files: no real power fails here, and the FUSE
// server's buffers are not aligned.
const uncached = syscall.O_DIRECT | syscall.O_SYNC

func (m *ssdMount) Open(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	in.Flags &^= uncached
	return m.RawFileSystem.Open(cancel, in, out)
}

func (m *ssdMount) Create(cancel <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	in.Flags &^= uncached
	return m.RawFileSystem.Create(cancel, in, name, out)
}

func (m *ssdMount) Read(cancel <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	if !m.works() {
		return nil, fuse.EIO
	}
	return m.RawFileSystem.Read(cancel, in, buf)
}

func (m *ssdMount) Write(cancel <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	if !m.works() {
		return 0, fuse.EIO
	}
	return m.RawFileSystem.Write(cancel, in, data)
}

func (m *ssdMount) Fsync(<-chan struct{}, *fuse.FsyncIn) fuse.Status {
	if !m.works() {
		return fuse.EIO
	}
	return fuse.OK
}

func (m *ssdMount) Fallocate(cancel <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	if !m.works() {
		return fuse.EIO
	}
	return m.RawFileSystem.Fallocate(cancel, in)
}

func (m *ssdMount) StatFs(cancel <-chan struct{}, in *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	status, size := m.RawFileSystem.StatFs(cancel, in, out), m.size.Load()
	if !status.Ok() || size == 0 {
		return status
	}
	free := size
	files, _ := os.ReadDir(m.backing) // after an error all space counts as free
	for _, f := range files {
		if info, err := f.Info(); err == nil {
			free -= min(info.Size(), free)
		}
	}
	out.Blocks, out.Bfree = uint64(size)/uint64(out.Frsize), uint64(free)/uint64(out.Frsize)
	out.Bavail = out.Bfree
	return fuse.OK
}
