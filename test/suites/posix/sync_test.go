package posix_test

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
)

// An option such as fsync_on_close, or an fsync of the mount's root, makes files durable. Each mount is killed as soon
// as its call has returned, long before write-back would commit anything.
func TestSyncWithoutFsyncOfTheFile(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	names := []string{"fsync_on_close", "mfsfsyncbeforeclose", "mfsfsyncmintime=0.000001", "closed", "open", "mapped"}
	var mounts []*rig.Mount
	for _, option := range append(names[:3:3], "") {
		mounts = append(mounts, c.MountWith(t, rig.MountOptions{Options: option}))
	}
	for i, name := range names { // a file each, so that no mount waits for a dead one
		write(t, mounts[min(i, 3)].Dir+"/"+name, "")
	}
	openRaw := func(m *rig.Mount, name string, flags int) int {
		fd, err := unix.Open(m.Dir+"/"+name, flags|unix.O_CLOEXEC, 0)
		must(t, err)
		t.Cleanup(func() { _ = unix.Close(fd) }) // fails, since the mount is gone
		return fd
	}
	m := mounts[3]
	write(t, m.Dir+"/mapped", "....")
	page, err := unix.Mmap(openRaw(m, "mapped", unix.O_RDWR), 0, 4, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	defer func() { must(t, unix.Munmap(page)) }()
	for i, option := range names[:3] {
		_, err := os.Stat(mounts[i].Dir + "/" + option)
		must(t, err)
	}
	copy(page, "text")
	must(t, unix.Mprotect(page, unix.PROT_READ))
	_, err = unix.Write(openRaw(m, "open", unix.O_WRONLY), []byte("text"))
	must(t, err)
	write(t, m.Dir+"/closed", "text")
	must(t, unix.Fsync(openRaw(m, ".", unix.O_RDONLY)))
	m.Kill()
	for i, option := range names[:3] {
		write(t, mounts[i].Dir+"/"+option, "text")
		mounts[i].Kill()
	}
	other := c.Mount(t)
	for _, name := range names {
		wantText(t, other+"/"+name, "text")
	}
}

// A rename or link does not take effect before the program's earlier stores into a mapping of the file.
func TestNameFollowsMappedStores(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	m := c.MountWith(t, rig.MountOptions{Options: "dirsync"})
	ways := map[string]func(from, to string) error{
		"renamed": os.Rename,
		"linked":  os.Link,
		"exchanged": func(from, to string) error {
			write(t, to, "old")
			return unix.Renameat2(unix.AT_FDCWD, to, unix.AT_FDCWD, from, unix.RENAME_EXCHANGE)
		},
	}
	for name, publish := range ways {
		path := m.Dir + "/" + name
		f := open(t, path+".tmp", os.O_CREATE|os.O_RDWR)
		must(t, f.Truncate(4))
		page, err := unix.Mmap(int(f.Fd()), 0, 4, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		must(t, err)
		t.Cleanup(func() { must(t, unix.Munmap(page)) })
		must(t, f.Close())
		copy(page, "text")
		must(t, unix.Mprotect(page, unix.PROT_READ))
		must(t, publish(path+".tmp", path))
	}
	m.Kill()
	other := c.Mount(t)
	for name := range ways {
		wantText(t, other+"/"+name, "text")
	}
}
