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

// ssdMount is the SSD of one chunkserver: a FUSE mount of a directory, whose reads, writes and syncs can fail or hang.
type ssdMount struct {
	fuse.RawFileSystem
	dir, backing string

	failing atomic.Bool
	hanging sync.RWMutex // held for writing while it hangs
}

func mountSSD(dir, backing string) (*ssdMount, error) {
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.MkdirAll(backing, 0o700)); err != nil {
		return nil, err
	}
	root, err := fs.NewLoopbackRoot(backing)
	if err != nil {
		return nil, err
	}
	o := &fs.Options{MountOptions: fuse.MountOptions{
		Name: "torment-ssd", DirectMount: true, MaxWrite: 1 << 20, DisableXAttrs: true, DisableSplice: true,
		DisabledCapabilities: fuse.CAP_PASSTHROUGH,
	}}
	m := &ssdMount{RawFileSystem: fs.NewNodeFS(root, o), dir: dir, backing: backing}
	server, err := fuse.NewServer(m, dir, &o.MountOptions)
	if err != nil {
		return nil, err
	}
	go server.Serve()
	return m, server.WaitMount()
}

func (m *ssdMount) unmount() error { return unix.Unmount(m.dir, unix.MNT_FORCE|unix.MNT_DETACH) }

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

// works waits while the SSD hangs, and reports whether it does not fail.
func (m *ssdMount) works() bool {
	m.hanging.RLock()
	defer m.hanging.RUnlock()
	return !m.failing.Load()
}

// uncached are flags that the backing files do without: no power fails here, and the server's buffers are not aligned.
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
