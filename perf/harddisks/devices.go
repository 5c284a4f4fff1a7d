package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/internal/chunkd/hdd"
	"github.com/varvefs/varve/perf/internal/systems"
)

// devices are block devices with an empty XFS each and the timing of hard disks. Once they are made, neither their
// images nor the mount of FUSE have a name, and the loop devices detach themselves: a killed process leaves none.
type devices struct {
	images []*image
	loops  []*loop
	server *fuse.Server
}

// makeDevices works in dir. The caller closes the result, even after an error.
func makeDevices(ctx context.Context, dir string, n int, size int64, slow float64) (*devices, error) {
	d := &devices{}
	for range n {
		fd, err := makeImage(ctx, filepath.Join(dir, "image"), size)
		if err != nil {
			return d, err
		}
		d.images = append(d.images, &image{fd: fd, size: size, drive: newTimedDrive(slow)})
	}
	at := filepath.Join(dir, "images")
	if err := os.Mkdir(at, 0o700); err != nil {
		return d, err
	}
	var err error
	root, forever := &fs.Inode{}, 24*time.Hour
	d.server, err = fs.Mount(at, root, &fs.Options{
		AttrTimeout: &forever,
		MountOptions: fuse.MountOptions{Name: "harddisks", DirectMountStrict: true, MaxWrite: 1 << 20, MaxBackground: 4096,
			DisableXAttrs: true, DisableSplice: true, ExtraCapabilities: fuse.CAP_ASYNC_DIO},
		OnAdd: func(ctx context.Context) {
			for i, file := range d.images {
				root.AddChild(strconv.Itoa(i), root.NewPersistentInode(ctx, file, fs.StableAttr{}), false)
			}
		},
	})
	if err != nil {
		return d, fmt.Errorf("mount FUSE, which needs /dev/fuse (modprobe fuse): %w", err)
	}
	err = closeAllOnExec()
	for i := 0; i < n && err == nil; i++ {
		var l *loop
		if l, err = attachLoop(filepath.Join(at, strconv.Itoa(i))); err == nil {
			d.loops = append(d.loops, l)
			err = errors.Join(l.set("rotational", "1"), l.set("max_sectors_kb", "1024"))
		}
	}
	return d, errors.Join(err, unix.Unmount(at, unix.MNT_DETACH))
}

// closeAllOnExec keeps child processes from inheriting the descriptor of /dev/fuse, which go-fuse leaves to them. If
// this process is killed, the kernel must abort the connection: else the children wait for the disks for ever.
func closeAllOnExec() error {
	open, err := os.ReadDir("/proc/self/fd")
	for _, entry := range open {
		if fd, err := strconv.Atoi(entry.Name()); err == nil && fd > 2 {
			unix.CloseOnExec(fd)
		}
	}
	return err
}

// makeImage returns the descriptor of a sparse file without a name that holds an empty XFS.
func makeImage(ctx context.Context, path string, size int64) (int, error) {
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return -1, fmt.Errorf("create %s: %w", path, err)
	}
	if err = os.Truncate(path, size); err == nil {
		_, err = systems.Output(exec.CommandContext(ctx, "mkfs.xfs", "-q", "-l", "size=64m", path))
	}
	if err = errors.Join(err, os.Remove(path)); err != nil {
		return -1, errors.Join(err, unix.Close(fd))
	}
	return fd, nil
}

func (d *devices) paths() (paths []string) {
	for _, l := range d.loops {
		paths = append(paths, "/dev/"+l.name)
	}
	return paths
}

func (d *devices) work() (each []hdd.Work) {
	for _, i := range d.images {
		each = append(each, i.drive.work())
	}
	return each
}

// stopDelaying makes the disks quick, for unmounting.
func (d *devices) stopDelaying() {
	for _, i := range d.images {
		i.drive.stopDelaying()
	}
}

// close waits until the kernel has released the devices.
func (d *devices) close() (err error) {
	d.stopDelaying()
	for _, l := range d.loops {
		err = errors.Join(err, l.close())
	}
	if d.server != nil {
		released := make(chan struct{})
		go func() { d.server.Wait(); close(released) }()
		select {
		case <-released:
		case <-time.After(time.Minute):
			return errors.Join(err, fmt.Errorf("one of %v is still in use; it detaches itself when its last user ends", d.paths()))
		}
	}
	for _, i := range d.images {
		err = errors.Join(err, unix.Close(i.fd))
	}
	return err
}

// loop is an attached loop device.
type loop struct {
	name   string
	fd     int
	before map[string][]byte // settings of its queue, which outlive the attachment
}

// attachLoop puts a free loop device with direct I/O in front of a file. It opens files without package os, whose
// poller would ask this process's own FUSE server and could deadlock.
func attachLoop(path string) (*loop, error) {
	control, err := unix.Open("/dev/loop-control", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/loop-control (modprobe loop): %w", err)
	}
	defer unix.Close(control)
	file, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	defer unix.Close(file)
	config := unix.LoopConfig{Fd: uint32(file), Size: 512, Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR | unix.LO_FLAGS_DIRECT_IO}}
	for tries := 0; ; tries++ {
		n, err := unix.IoctlRetInt(control, unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, fmt.Errorf("find a free loop device: %w", err)
		}
		l := &loop{name: "loop" + strconv.Itoa(n), before: map[string][]byte{}}
		if l.fd, err = unix.Open("/dev/"+l.name, unix.O_RDWR|unix.O_CLOEXEC, 0); err != nil {
			return nil, fmt.Errorf("open /dev/%s: %w", l.name, err)
		}
		if err = unix.IoctlLoopConfigure(l.fd, &config); err == nil {
			return l, nil
		}
		taken := errors.Is(err, unix.EBUSY) && tries < 100 // by another process, meanwhile
		if err = errors.Join(err, unix.Close(l.fd)); !taken {
			return nil, fmt.Errorf("attach /dev/%s, which needs Linux 5.8: %w", l.name, err)
		}
	}
}

func (l *loop) setting(name string) string { return filepath.Join("/sys/block", l.name, "queue", name) }

func (l *loop) set(name, value string) error {
	old, err := os.ReadFile(l.setting(name))
	if err != nil {
		return err
	}
	l.before[name] = old
	return os.WriteFile(l.setting(name), []byte(value), 0)
}

func (l *loop) close() (err error) {
	for name, value := range l.before {
		err = errors.Join(err, os.WriteFile(l.setting(name), value, 0))
	}
	return errors.Join(err, unix.Close(l.fd))
}
