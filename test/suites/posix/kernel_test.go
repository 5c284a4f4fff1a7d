package posix_test

import (
	"context"
	"errors"
	"os"
	"sync"
	"syscall"
	"testing"

	"github.com/hanwen/go-fuse/v2/fs"
	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// kernelFeatures says which calls the kernel passes on to a FUSE file system.
type kernelFeatures struct{ tmpfile, btime, zeroRange bool }

// kernel probes the kernel's FUSE features with a small file system of its own, so that a fault of Varve cannot make a
// test skip.
func kernel(t *testing.T) kernelFeatures {
	t.Helper()
	has, err := probeKernel()
	must(t, err)
	return has
}

var probeKernel = sync.OnceValues(func() (has kernelFeatures, err error) {
	dir, err := os.MkdirTemp("", "varve-probe")
	if err != nil {
		return has, err
	}
	defer os.Remove(dir)
	root := &fs.Inode{}
	server, err := fs.Mount(dir, root, &fs.Options{
		MountOptions: gofuse.MountOptions{DirectMount: true},
		OnAdd: func(ctx context.Context) {
			root.AddChild("file", root.NewPersistentInode(ctx, &probeFile{}, fs.StableAttr{}), false)
		},
	})
	if err != nil {
		return has, err
	}
	protocol := server.KernelSettings().Minor
	has.tmpfile, has.btime = protocol >= 37, protocol >= 39 // FUSE_TMPFILE, FUSE_STATX

	syscall.ForkLock.RLock() // a child would keep the mount busy
	fd, err := unix.Open(dir+"/file", unix.O_WRONLY, 0)
	if err == nil {
		has.zeroRange = !errors.Is(unix.Fallocate(fd, unix.FALLOC_FL_ZERO_RANGE, 0, 1), unix.EOPNOTSUPP)
		err = unix.Close(fd)
	}
	syscall.ForkLock.RUnlock()
	return has, errors.Join(err, server.Unmount())
})

// probeFile accepts each mode of fallocate.
type probeFile struct{ fs.MemRegularFile }

func (*probeFile) Allocate(context.Context, fs.FileHandle, uint64, uint64, uint32) syscall.Errno {
	return 0
}
