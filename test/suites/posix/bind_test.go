package posix_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

// askMount sends a tool's request to the mount from the calling thread, which may have another user, root or mount
// namespace.
func askMount(f *os.File, q wire.Tool, args, answer any) (err error) {
	if q.Args, err = json.Marshal(args); err != nil {
		return err
	}
	frame := wire.AppendFrame(make([]byte, 0, wire.ToolBuffer), wire.Header{Kind: q.Kind(), ID: 1}, &q, 0)[:wire.ToolBuffer]
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), wire.ToolIoctl, uintptr(unsafe.Pointer(&frame[0]))); errno != 0 {
		return errno
	}
	r, err := wire.DecodeToolReply(frame, 1)
	if err != nil {
		return err
	}
	return json.Unmarshal(r.Piece, answer)
}

// confinement is a directory to bind-mount as for a container, with existing and removed files inside and outside of
// it.
type confinement struct {
	top, dir string
	inos     map[string]uint64
}

func newConfinement(t *testing.T, mnt, name string) *confinement {
	c := &confinement{top: filepath.Join(mnt, name), inos: map[string]uint64{}}
	c.dir = filepath.Join(c.top, "a b\\040\n\xff - c")
	for _, dir := range []string{c.top, c.dir, c.dir + "/sub", c.dir + "/moved"} {
		must(t, os.Mkdir(dir, 0o777))
		must(t, os.Chmod(dir, 0o777))
	}
	for _, path := range []string{c.top + "/out", c.top + "/gone-out", c.dir + "/in", c.dir + "/gone-in", c.dir + "/moved/gone-moved"} {
		write(t, path, "text")
		var st unix.Stat_t
		must(t, unix.Stat(path, &st))
		c.inos[filepath.Base(path)] = st.Ino
	}
	must(t, os.Link(c.dir+"/in", c.top+"/link"))
	must(t, errors.Join(os.Remove(c.top+"/gone-out"), os.Remove(c.dir+"/gone-in"), os.Remove(c.dir+"/moved/gone-moved")))
	must(t, os.Rename(c.dir+"/moved", c.top+"/moved"))
	return c
}

// check makes the tools' requests through root, where the calling thread sees c.dir, and checks that none reaches
// outside. known says whether the mount can determine the root of that bind mount.
func (c *confinement) check(root string, known bool) error {
	dir, err := os.Open(root)
	if err != nil {
		return err
	}
	defer dir.Close()
	var wrong []error
	expect := func(what string, ok bool, got ...any) {
		if !ok {
			wrong = append(wrong, fmt.Errorf("%s: %+v", what, got))
		}
	}
	var paths wire.PathsReply
	err = askMount(dir, wire.Tool{What: wire.AskPaths}, wire.PathsArgs{Ino: c.inos["out"]}, &paths)
	expect("paths of a file outside", err != nil, paths)
	err = askMount(dir, wire.Tool{What: wire.AskPaths}, wire.PathsArgs{Ino: c.inos["in"]}, &paths)
	expect("paths of a file inside", known && slices.Equal(paths.Paths, []string{"in"}) || !known && err != nil, paths, err)
	err = askMount(dir, wire.Tool{What: wire.AskReachable, Name: "..", Ino: inode.Root}, nil, &wire.TicketReply{})
	expect("the parent as a source", err != nil)
	err = askMount(dir, wire.Tool{What: wire.AskCopyTree}, wire.CopyArgs{Name: "copy", Source: c.inos["out"]}, &wire.CopyReply{})
	expect("a number as a source", err != nil)

	var list wire.TrashListReply
	err = askMount(dir, wire.Tool{What: wire.AskTrashList}, wire.TrashListArgs{}, &list)
	expect("the trash", len(list.Entries) == 1 && list.Entries[0].Path == "gone-in", list, err)
	list = wire.TrashListReply{}
	err = askMount(dir, wire.Tool{What: wire.AskTrashList}, wire.TrashListArgs{Path: "moved/gone-moved"}, &list)
	expect("the trash of a directory that was moved out", err != nil, list)
	outside := []uint64{c.inos["gone-out"], c.inos["gone-moved"]}
	for _, q := range []struct {
		what string
		into bool
	}{{wire.AskTrashRestore, true}, {wire.AskTrashRestore, false}, {wire.AskTrashPurge, false}} {
		var r wire.TrashWorkReply
		err = askMount(dir, wire.Tool{What: q.what}, wire.TrashWorkArgs{Inos: outside, Into: q.into, User: &wire.Asker{Root: 1}}, &r)
		expect(q.what+" outside", err == nil && r.Inodes == 0, r, err)
	}
	var r wire.TrashWorkReply
	err = askMount(dir, wire.Tool{What: wire.AskTrashRestore}, wire.TrashWorkArgs{Inos: []uint64{c.inos["gone-in"]}}, &r)
	expect("restore inside", r.Inodes == 1, r, err)
	return errors.Join(wrong...)
}

func bind(t *testing.T, path string) string {
	t.Helper()
	point := filepath.Join(t.TempDir(), "bound here")
	must(t, errors.Join(os.Chmod(filepath.Dir(filepath.Dir(point)), 0o755), os.Chmod(filepath.Dir(point), 0o755)))
	if st, err := os.Stat(path); err == nil && st.IsDir() {
		must(t, os.Mkdir(point, 0o755))
	} else {
		write(t, point, "")
	}
	must(t, unix.Mount(path, point, "", unix.MS_BIND, ""))
	t.Cleanup(func() { _ = unix.Unmount(point, unix.MNT_DETACH) })
	return point
}

// unshared runs do on a thread of its own, which does not share what flags name.
func unshared(flags int, do func() error) error {
	result := make(chan error, 1)
	go func() {
		runtime.LockOSThread()            // never unlocked: the thread ends with the goroutine
		if unix.Gettid() == os.Getpid() { // not on the main thread: /proc/self shows its state, and it never ends
			defer runtime.UnlockOSThread()
			result <- unshared(flags, do)
			return
		}
		err := unix.Unshare(flags)
		if err == nil {
			err = do()
		}
		result <- err
	}()
	return <-result
}

// TestBindMountConfinesTools: through a bind mount of a subdirectory the tools reach what is below that, and no more.
func TestBindMountConfinesTools(t *testing.T) {
	cluster := rig.Start(t, rig.Options{Servers: 1, Trash: time.Hour})
	mnt, other := cluster.Mount(t), cluster.Mount(t)
	run := func(name string, test func(t *testing.T, c *confinement) error) {
		t.Run(name, func(t *testing.T) { must(t, test(t, newConfinement(t, mnt, name))) })
	}
	run("Root", func(t *testing.T, c *confinement) error { return c.check(bind(t, c.dir), true) })
	run("User", func(t *testing.T, c *confinement) error {
		point := bind(t, c.dir)
		must(t, os.Chmod(c.top, 0o700)) // a closed parent must not affect the bind mount
		return as(1000, 1000, func() error { return c.check(point, true) })
	})
	run("Renamed", func(t *testing.T, c *confinement) error {
		point := bind(t, c.dir)
		must(t, os.Rename(c.dir, c.top+"/new"))
		return c.check(point, true)
	})
	run("RenamedByAnotherMount", func(t *testing.T, c *confinement) error {
		point := bind(t, c.dir)
		// After these renames, the path that this kernel has cached for the bind mount leads to its former parent.
		must(t, os.Rename(filepath.Join(other, "RenamedByAnotherMount"), other+"/aside"))
		must(t, os.Rename(filepath.Join(other, "aside", filepath.Base(c.dir)), other+"/inner"))
		must(t, os.Mkdir(filepath.Join(other, "RenamedByAnotherMount"), 0o777))
		must(t, os.Rename(other+"/aside", filepath.Join(other, "RenamedByAnotherMount", filepath.Base(c.dir))))
		return c.check(point, false)
	})
	run("OfSubdirectoryMount", func(t *testing.T, c *confinement) error {
		must(t, open(t, c.top, os.O_RDONLY).Sync())
		sub := cluster.MountWith(t, rig.MountOptions{Path: "/OfSubdirectoryMount"})
		return c.check(bind(t, filepath.Join(sub.Dir, filepath.Base(c.dir))), true)
	})
	run("Namespace", func(t *testing.T, c *confinement) error {
		point := t.TempDir()
		return unshared(unix.CLONE_NEWNS, func() error {
			err := errors.Join(unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""), unix.Mount(c.dir, point, "", unix.MS_BIND, ""))
			if err == nil {
				err = c.check(point, true)
			}
			return errors.Join(err, unix.Unmount(point, unix.MNT_DETACH))
		})
	})
	run("Chroot", func(t *testing.T, c *confinement) error {
		return unshared(unix.CLONE_FS, func() error {
			if err := unix.Chroot(c.dir); err != nil {
				return err
			}
			return c.check("/", true)
		})
	})
	run("Detached", func(t *testing.T, c *confinement) error {
		point := bind(t, c.dir)
		dir := open(t, point, os.O_RDONLY)
		must(t, unix.Unmount(point, unix.MNT_DETACH))
		return as(1000, 1000, func() error {
			if askMount(dir, wire.Tool{What: wire.AskPaths}, wire.PathsArgs{Ino: c.inos["out"]}, &wire.PathsReply{}) == nil {
				return errors.New("found a file outside")
			}
			if askMount(dir, wire.Tool{What: wire.AskTrashPurge}, wire.TrashWorkArgs{All: true}, &wire.TrashWorkReply{}) == nil {
				return errors.New("purged through a mount that may be read-only")
			}
			return nil
		})
	})
	run("Removed", func(t *testing.T, c *confinement) error {
		dir := open(t, bind(t, c.dir+"/sub"), os.O_RDONLY)
		must(t, os.Remove(c.dir+"/sub"))
		var r wire.TrashWorkReply
		_ = askMount(dir, wire.Tool{What: wire.AskTrashPurge}, wire.TrashWorkArgs{Inos: []uint64{c.inos["gone-in"]}}, &r)
		want(t, "purged", r.Inodes, 0)
		return nil
	})
	run("File", func(t *testing.T, c *confinement) error {
		file := open(t, bind(t, c.dir+"/in"), os.O_RDONLY)
		var r wire.PathsReply
		err := askMount(file, wire.Tool{What: wire.AskPaths}, wire.PathsArgs{Ino: c.inos["out"]}, &r)
		want(t, "paths of another file", status.CodeOf(err), status.NotFound)
		must(t, askMount(file, wire.Tool{What: wire.AskPaths}, wire.PathsArgs{}, &r))
		want(t, "its own", fmt.Sprintf("%q", r.Paths), `[""]`)
		return askMount(file, wire.Tool{What: wire.AskFileInfo}, wire.InoArgs{}, &wire.FileInfo{})
	})
	run("Lists", checkConfinedLists)
}

// checkConfinedLists: quotas and removed open files outside of a bind mount are not listed.
func checkConfinedLists(t *testing.T, c *confinement) error {
	limit := uint64(100)
	for _, dir := range []string{c.dir + "/sub", c.top + "/moved"} {
		args := wire.QuotaArgs{Of: wire.QuotaOfDir, Hard: map[string]*uint64{"inodes": &limit}}
		must(t, askMount(open(t, dir, os.O_RDONLY), wire.Tool{What: wire.AskSetQuota}, args, &wire.QuotaInfo{}))
	}
	out, none := open(t, c.top+"/out", os.O_RDONLY), uint32(0)
	must(t, askMount(out, wire.Tool{What: wire.AskSet}, wire.TreeArgs{Trash: &none}, &wire.GoalReply{}))
	must(t, os.Remove(c.top+"/out"))
	must(t, open(t, c.top, os.O_RDONLY).Sync())
	for path, outside := range map[string]int{c.dir: 1, bind(t, c.dir): 0} {
		var quotas wire.QuotaList
		must(t, askMount(open(t, path, os.O_RDONLY), wire.Tool{What: wire.AskListQuotas}, wire.QuotaListArgs{}, &quotas))
		want(t, "quotas through "+path, len(quotas.Quotas), 1+outside)
		var sustained wire.SustainedReply
		must(t, askMount(open(t, path, os.O_RDONLY), wire.Tool{What: wire.AskSustained}, wire.SustainedArgs{}, &sustained))
		found := slices.ContainsFunc(sustained.Files, func(f wire.SustainedFile) bool { return f.Ino == c.inos["out"] })
		want(t, "the removed open file through "+path, found, outside == 1)
	}
	return nil
}

// TestBindMountOfUnseenCallers: a read-only bind mount refuses changes, and a writable one allows them, also if the
// mount cannot see the caller in /proc.
func TestBindMountOfUnseenCallers(t *testing.T) {
	mnt := rig.Start(t, rig.Options{Servers: 1}).MountWith(t, rig.MountOptions{OwnPIDs: true}).Dir
	write(t, mnt+"/file", "text")
	must(t, os.Chown(mnt+"/file", 1000, 1000))
	writable, readOnly := bind(t, mnt)+"/file", bind(t, mnt)
	must(t, unix.Mount("", readOnly, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, ""))
	file, seconds := open(t, readOnly+"/file", os.O_RDONLY), uint32(77)
	for _, uid := range []int{0, 1000} {
		err := as(uid, uid, func() error {
			_ = unix.Fsetxattr(int(file.Fd()), wire.ToolRouteXattr, []byte{1, 0, 0, 0, 0, 0, 0, 0}, 0)
			return askMount(file, wire.Tool{What: wire.AskSet}, wire.TreeArgs{Trash: &seconds}, &wire.GoalReply{})
		})
		want(t, "a change through the read-only mount", status.CodeOf(err), status.ReadOnly)
	}
	r, err := target(t, writable).Set(t.Context(), wire.TreeArgs{Trash: &seconds}, nil)
	must(t, err)
	want(t, "changed through the writable mount", r.Changed, 1)

	c := newConfinement(t, mnt, "top")
	if err := askMount(open(t, bind(t, c.dir), os.O_RDONLY), wire.Tool{What: wire.AskPaths},
		wire.PathsArgs{Ino: c.inos["out"]}, &wire.PathsReply{}); err == nil {
		t.Error("root, whose capabilities the mount cannot see, reaches a file outside of its bind mount")
	}
}
