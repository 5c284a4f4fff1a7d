package posix_test

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client/fsys"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

// snapCase is a directory with the file sub/deep/file, on two mounts. The second honours suid and devices.
type snapCase struct {
	pair
	c    *rig.Cluster
	name string
}

func TestSnapDir(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1, Trash: time.Hour})
	a, b := c.Mount(t), c.MountWith(t, rig.MountOptions{Options: "suid,dev,strictatime"}).Dir
	for _, test := range []struct {
		name string
		run  func(snapCase, *testing.T)
	}{
		{"Name", snapCase.comesAndGoes}, {"ReadOnly", snapCase.readOnly}, {"Numbers", snapCase.numbers},
		{"TwoWays", snapCase.twoWays}, {"Rights", snapCase.rights}, {"Privileges", snapCase.privileges},
		{"Removal", snapCase.removal}, {"Handles", snapCase.handles}, {"Root", snapCase.root}, {"Library", snapCase.library},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := snapCase{pair{filepath.Join(a, test.name), filepath.Join(b, test.name)}, c, test.name}
			must(t, os.MkdirAll(s.a+"/sub/deep", 0o755))
			write(t, s.a+"/sub/deep/file", "old")
			test.run(s, t)
		})
	}
}

// takeSnap takes a snapshot of dir, and keeps no descriptor of dir open. It returns a function that removes the
// snapshot.
func takeSnap(t *testing.T, dir, name string) (remove func()) {
	t.Helper()
	at := target(t, dir)
	defer at.Close()
	snap, err := at.CreateSnap(t.Context(), name)
	must(t, err)
	return func() { must(t, target(t, dir).RemoveSnaps(t.Context(), snap.ID)) }
}

func wantErrno(t *testing.T, what string, err error, errno unix.Errno) {
	t.Helper()
	if !errors.Is(err, errno) {
		t.Errorf("%s: got %v, want %v", what, err, errno)
	}
}

func (s snapCase) comesAndGoes(t *testing.T) {
	everywhere := func(path string, should bool) {
		t.Helper()
		exists(t, s.a+path, should)
		exists(t, s.b+path, should)
	}
	must(t, os.MkdirAll(s.a+"/sub/real/.snapshot/mine", 0o755))
	wantNames(t, s.b+"/sub/deep", "file")
	everywhere("/sub/deep/.snapshot", false)
	first := takeSnap(t, s.a+"/sub", "1")
	everywhere("/sub/deep/.snapshot/1/file", true)
	everywhere("/sub/deep/.snapshot/2", false)
	everywhere("/sub/.snapshot/1/deep/.snapshot", false)
	everywhere("/.snapshot", false)
	wantNames(t, s.b+"/sub/deep", "file")
	wantNames(t, s.b+"/sub/deep/.snapshot", "1")
	second := takeSnap(t, s.a+"/sub", "2")
	wantNames(t, s.b+"/sub/deep/.snapshot", "1", "2")
	everywhere("/sub/deep/.snapshot/2", true)

	wantNames(t, s.b+"/sub/real/.snapshot", "mine")
	must(t, os.RemoveAll(s.a+"/sub/real/.snapshot"))
	everywhere("/sub/real/.snapshot/1/.snapshot/mine", true)
	must(t, os.Rename(s.a+"/sub/real", s.a+"/out"))
	everywhere("/out/.snapshot", false)
	must(t, os.MkdirAll(s.a+"/sub/new/async", 0o755))
	wantNames(t, s.a+"/sub/new/async/.snapshot")

	first()
	everywhere("/sub/deep/.snapshot/1/file", false)
	second()
	everywhere("/sub/deep/.snapshot", false)
	must(t, os.Mkdir(s.b+"/sub/deep/.snapshot", 0o755))
}

func (s snapCase) readOnly(t *testing.T) {
	must(t, unix.Setxattr(s.a+"/sub/deep/file", "user.x", []byte("x"), 0))
	must(t, os.Symlink("file", s.a+"/sub/deep/link"))
	was := describe(t, s.a+"/sub", true)
	takeSnap(t, s.a, "s")
	write(t, s.a+"/sub/deep/file", "newer")
	dir, living := s.b+"/.snapshot/s/sub/deep", s.b+"/sub/deep/file"
	file := dir + "/file"
	opens := func(path string, flags int) error { _, err := unix.Open(path, flags, 0o644); return err }
	before := stat(t, file)
	for what, err := range map[string]error{
		"write": opens(file, unix.O_WRONLY), "O_TRUNC": opens(file, unix.O_TRUNC), "truncate": os.Truncate(file, 0),
		"create": opens(dir+"/x", unix.O_CREAT),
		"mkdir":  os.Mkdir(dir+"/x", 0o755), "symlink": os.Symlink("x", dir+"/x"), "unlink": unix.Unlink(file),
		"chmod": os.Chmod(dir, 0), "chown": os.Chown(file, 1, 1), "utimes": unix.Utimes(file, nil),
		"setxattr": unix.Setxattr(file, "user.y", nil, 0), "removexattr": unix.Removexattr(file, "user.x"),
		"link out": os.Link(file, s.b+"/x"), "link in": os.Link(living, dir+"/x"),
		"move out": os.Rename(file, s.b+"/x"), "move in": os.Rename(living, dir+"/x"),
		"chattr": unix.IoctlSetPointerInt(int(open(t, file, os.O_RDONLY).Fd()), unix.FS_IOC_SETFLAGS, 0x10),

		"mkdir in .snapshot": os.Mkdir(s.b+"/.snapshot/x", 0o755), "rmdir in .snapshot": unix.Rmdir(s.b + "/.snapshot/s"),
		"rmdir .snapshot": unix.Rmdir(s.b + "/.snapshot"), "chmod .snapshot": os.Chmod(s.b+"/.snapshot", 0),
		"move .snapshot": unix.Rename(s.b+"/.snapshot", s.b+"/x"), "hide it": unix.Rename(s.b+"/sub", s.b+"/.snapshot"),
	} {
		wantErrno(t, what, err, unix.EROFS)
	}
	if kernel(t).tmpfile {
		wantErrno(t, "O_TMPFILE", opens(dir, unix.O_TMPFILE|unix.O_RDWR), unix.EROFS)
	}
	same(t, "afterwards", describe(t, s.b+"/.snapshot/s/sub", true), was)
	want(t, "attributes after reading", stat(t, file), before)
	must(t, flock(open(t, file, os.O_RDONLY), unix.LOCK_EX|unix.LOCK_NB))
	must(t, flock(open(t, living, os.O_RDONLY), unix.LOCK_EX|unix.LOCK_NB))
	must(t, errors.Join(open(t, file, os.O_RDONLY).Sync(), unix.Statfs(dir, new(unix.Statfs_t))))
}

func (s snapCase) numbers(t *testing.T) {
	write(t, s.a+"/f", "1")
	must(t, os.Link(s.a+"/f", s.a+"/sub/g"))
	remove := takeSnap(t, s.a, "1")
	number := stat(t, s.a+"/.snapshot/1/f").Ino
	wantText(t, s.b+"/f", "1")
	takeSnap(t, s.a, "2")
	write(t, s.a+"/f", "2")
	takeSnap(t, s.a, "3")
	remove()
	for path, equal := range map[string]bool{
		"/f": false, "/.snapshot/2/f": true, "/sub/.snapshot/2/g": true, "/.snapshot/3/f": false,
	} {
		want(t, path+" has the same number", stat(t, s.b+path).Ino == number, equal)
	}
}

func pathOfOpen(t *testing.T, f *os.File) string {
	t.Helper()
	path, err := os.Readlink("/proc/self/fd/" + strconv.Itoa(int(f.Fd())))
	must(t, err)
	return path
}

var waysToDeep = []string{"/.snapshot/s/sub/deep", "/sub/.snapshot/s/deep", "/sub/deep/.snapshot/s"}

func (s snapCase) twoWays(t *testing.T) {
	takeSnap(t, s.a, "s")
	var walkers sync.WaitGroup
	dirs := map[string]*os.File{}
	for _, way := range waysToDeep {
		dirs[s.b+way] = open(t, s.b+way, os.O_RDONLY)
		walkers.Go(func() {
			for range 10 {
				want(t, way, filepath.Walk(filepath.Dir(s.b+way), func(_ string, _ fs.FileInfo, err error) error { return err }), nil)
			}
		})
	}
	walkers.Wait()
	for path, dir := range dirs {
		var up unix.Stat_t
		must(t, unix.Fstatat(int(dir.Fd()), "..", &up, 0))
		want(t, "path", pathOfOpen(t, dir), path)
		want(t, path+"/..", up.Ino, stat(t, filepath.Dir(path)).Ino)
	}
}

func (s snapCase) rights(t *testing.T) {
	file := s.c.AddCredential(t, wire.CredentialArgs{Name: "c", Path: new("/" + s.name + "/sub"), Mapping: mappingOf(wire.MapAll)})
	mapped := s.c.MountWith(t, rig.MountOptions{Credential: file}).Dir
	check := func(path string, allowed bool) {
		t.Helper()
		for _, err := range []error{as(77, 77, func() error { return readable(s.b + "/sub" + path) }), readable(mapped + path)} {
			if allowed {
				want(t, path, err, nil)
			} else {
				wantErrno(t, path, err, unix.EACCES)
			}
		}
	}
	takeSnap(t, s.a, "open")
	must(t, os.Chmod(s.a+"/sub", 0o700))
	takeSnap(t, s.a, "closed")
	check("/.snapshot/open/deep/file", false)
	must(t, os.Chmod(s.a+"/sub", 0o755))
	check("/deep/.snapshot/closed/file", true)
	check("/.snapshot/closed/deep/file", false)
	check("/deep/.snapshot/closed/../../../.snapshot/open/deep/file", true)
	must(t, os.Chmod(s.a+"/sub/deep", 0o700))
	check("/.snapshot/open/deep/file", true)
	check("/deep/.snapshot/open/file", false)
}

func (s snapCase) privileges(t *testing.T) {
	for name, mode := range map[string]uint32{"/plain": 0o755, "/suid": 0o4755, "/sgid": 0o2755} {
		write(t, s.a+name, "#!/bin/sh\n")
		must(t, unix.Chmod(s.a+name, mode))
	}
	must(t, unix.Mknod(s.a+"/null", unix.S_IFCHR|0o644, int(unix.Mkdev(1, 3))))
	takeSnap(t, s.a, "s")
	a, b := s.at(".snapshot/s")
	must(t, errors.Join(exec.Command(b+"/plain").Run(), exec.Command(s.b+"/suid").Run()))
	wantErrno(t, "suid", exec.Command(b+"/suid").Run(), unix.EACCES)
	wantErrno(t, "sgid", exec.Command(b+"/sgid").Run(), unix.EACCES)
	want(t, "mode of the program", stat(t, b+"/suid").Mode, unix.S_IFREG|0o4755)
	want(t, "mode of the device under nodev", stat(t, a+"/null").Mode, unix.S_IFCHR|0o644)
	wantErrno(t, "device", as(77, 77, func() error { return readable(b + "/null") }), unix.EACCES)
}

func (s snapCase) removal(t *testing.T) {
	old := noise(1, 1<<20)
	var readers []*os.File
	write(t, s.a+"/cut", string(old))
	write(t, s.a+"/later", string(old))
	writer := open(t, s.a+"/written", os.O_RDWR|os.O_CREATE)
	_, err := writer.Write(old)
	must(t, err)
	remove := takeSnap(t, s.a, "s")
	for _, name := range []string{"cut", "later", "written"} {
		a, b := s.at(".snapshot/s/" + name)
		readers = append(readers, open(t, a, os.O_RDONLY), open(t, b, os.O_RDONLY|unix.O_DIRECT))
	}
	stale := func(off int64) (n int) {
		for _, f := range readers {
			got := aligned(4096)
			if _, err := f.ReadAt(got, off); errors.Is(err, unix.ESTALE) || errors.Is(err, unix.EIO) {
				n++
			} else if err != nil || string(got) != string(old[off:][:len(got)]) {
				t.Fatalf("%s has other bytes at %d: %v", f.Name(), off, err)
			}
		}
		return n
	}
	want(t, "stale at first", stale(4096), 0)
	newer := noise(2, len(old))
	_, err = writer.WriteAt(newer, 0)
	must(t, errors.Join(err, writer.Sync(), os.Truncate(s.a+"/cut", 1)))
	want(t, "stale after changes", stale(512<<10), 0)
	wantText(t, s.b+"/written", string(newer))
	inside := open(t, s.b+"/sub/deep/.snapshot/s", os.O_RDONLY)
	wantText(t, inside.Name()+"/file", "old")

	remove()
	must(t, appendText(s.a+"/later", string(newer), os.O_SYNC))
	rig.Eventually(t, "open files are stale", func() bool { return stale(900<<10)+stale(4096) == 2*len(readers) })
	rig.Eventually(t, "nothing opens in an open directory", func() bool {
		return readable("/proc/self/fd/"+strconv.Itoa(int(inside.Fd()))+"/file") != nil
	})
}

func (s snapCase) handles(t *testing.T) {
	remove := takeSnap(t, s.a, "s")
	fresh := s.c.Mount(t)
	reopens := func(h unix.FileHandle, mnt, path string) {
		t.Helper()
		dir, err := byHandle(t, mnt, h, unix.O_RDONLY|unix.O_DIRECTORY)
		must(t, err)
		want(t, "path", pathOfOpen(t, dir), mnt+path)
	}
	file := handleOf(t, s.a+waysToDeep[2]+"/file")
	_, err := byHandle(t, fresh, file, unix.O_RDONLY)
	must(t, err)
	outer, inner := handleOf(t, s.a+waysToDeep[0]), handleOf(t, s.a+waysToDeep[1])
	reopens(outer, fresh, "/"+s.name+waysToDeep[0])
	wantNames(t, fresh+"/"+s.name, "sub")
	reopens(outer, s.c.MountWith(t, rig.MountOptions{Path: "/" + s.name + "/sub"}).Dir, "/.snapshot/s/deep")

	_, err = byHandle(t, fresh, inner, unix.O_RDONLY)
	wantErrno(t, "a way that this mount has not seen", err, unix.ESTALE)
	stat(t, fresh+"/"+s.name+"/sub/.snapshot/s")
	must(t, unix.Mount("", fresh, "", unix.MS_REMOUNT, "")) // the kernel drops its dentries
	reopens(inner, fresh, "/"+s.name+waysToDeep[1])
	remove()
	_, err = byHandle(t, s.b, file, unix.O_RDONLY)
	wantErrno(t, "removed", err, unix.ESTALE)
}

func (s snapCase) root(t *testing.T) {
	root := s.a + "/sub/deep"
	remove := takeSnap(t, root, "s")
	must(t, errors.Join(os.Remove(root+"/file"), os.Mkdir(s.a+"/sub/other", 0o755)))
	for range 10 { // with the capability W on both directories
		must(t, errors.Join(os.Mkdir(root+"/x", 0o755), unix.Rmdir(root+"/x")))
		wantErrno(t, "rmdir", unix.Rmdir(root), unix.ENOTEMPTY)
		wantErrno(t, "rename", unix.Rename(s.a+"/sub/other", root), unix.ENOTEMPTY)
	}
	remove()
	must(t, unix.Rmdir(root))
}

func (s snapCase) library(t *testing.T) {
	takeSnap(t, s.a, "s")
	must(t, os.Remove(s.a+"/sub/deep/file"))
	root, ctx, dir := fsys.New(s.c.Client(t), inode.Cred{}), t.Context(), s.name+waysToDeep[1]
	text, err := root.ReadFile(ctx, dir+"/../deep/file")
	must(t, err)
	want(t, "text", string(text), "old")
	wantErrno(t, "write", root.WriteFile(ctx, dir+"/file", nil, 0o644), unix.EROFS)
	wantErrno(t, "replace", root.ReplaceFile(ctx, dir+"/file", 0o644, func(*fsys.File) error { return nil }), unix.EROFS)
	wantErrno(t, "remove", root.RemoveAll(ctx, s.name+"/.snapshot"), unix.EROFS)
}
