package library

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/client/fsys"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/wire"
)

var users = []inode.Cred{{}, {Uid: 1, Gid: 1}, {Uid: 2, Gid: 2, Groups: []uint32{1}}, {Uid: 3, Gid: 2, Groups: []uint32{3}}}

// Users make the same random calls in two trees, one through fsys and one through a mount.
func TestSameAnswersAsAMount(t *testing.T) {
	process.NeedFuse(t)
	if os.Geteuid() != 0 {
		t.Skip("only root can act as several users")
	}
	cluster := rig.Start(t, rig.Options{Servers: 1})
	mount := cluster.Mount(t)
	plain, err := client.Connect(t.Context(), client.Config{Masters: cluster.Masters(), Key: cluster.Key()})
	must(t, err)
	defer plain.Close(t.Context())
	clients := []*client.Client{plain, cluster.Client(t)} // the second uses async operations
	for seed := range seeds.Of(t, 10) {
		top, ours, theirs := fsys.New(clients[seed%2], users[0]), fmt.Sprint("fsys", seed), fmt.Sprint("mount", seed)
		must(t, top.Mkdir(t.Context(), ours, 0o777), top.Mkdir(t.Context(), theirs, 0o777))
		root, err := top.OpenRoot(t.Context(), ours)
		must(t, err)
		compare(t, seed, root, startThread(t, filepath.Join(mount, theirs)))
	}
}

func compare(t *testing.T, seed uint64, root *fsys.Root, kernel thread) {
	d := dice{Rand: rand.New(rand.NewPCG(seed, 0)), ctx: t.Context(), paths: []string{"."}}
	d.protectedLinks = read(t, "/proc/sys/fs/protected_hardlinks") != "0\n"
	d.protectedSticky = read(t, "/proc/sys/fs/protected_symlinks")+read(t, "/proc/sys/fs/protected_regular") != "0\n0\n"
	if d.protectedSticky {
		t.Log("no sticky directories: this host has set fs.protected_symlinks or fs.protected_regular")
	}
	var history []string
	both := func(who inode.Cred, c call) bool {
		text, err := c.library(root.As(who))
		if errors.Is(err, fsys.ErrEscapes) {
			return false
		}
		got, want := answer(text, err), answer(kernel.as(who, c.kernel))
		if got != want {
			t.Fatalf("%s\nuser %v: %s\nfsys:  %s\nmount: %s", strings.Join(history, "\n"), who, c.text, got, want)
		}
		if err == nil && c.changes {
			history = append(history, fmt.Sprintf("user %d: %s", who.Uid, c.text))
		}
		return err == nil
	}
	for range 1000 {
		who := pick(&d, users...)
		if c := d.call(who); !both(who, c) || !c.changes {
			continue
		}
		d.paths = nil
		must(t, fs.WalkDir(root.FS(d.ctx), ".", func(path string, _ fs.DirEntry, err error) error {
			d.paths = append(d.paths, path)
			both(users[0], d.lstat(path))
			return err
		}))
	}
	if len(history) < 50 {
		t.Errorf("only %d calls have changed anything", len(history))
	}
}

func answer(text string, err error) string {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return unix.ErrnoName(errno)
	} else if err != nil {
		return err.Error()
	}
	return "ok " + text
}

// thread makes system calls without a umask, in a directory that is its root.
type thread chan func()

func startThread(t *testing.T, dir string) thread {
	th := make(thread)
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
		for do := range th {
			do()
		}
	}()
	t.Cleanup(func() { close(th) })
	must(t, th.run(func() error { return unix.Unshare(unix.CLONE_FS) }))
	home, err := os.Open("/")
	must(t, err)
	t.Cleanup(func() { // the mount must not stay busy
		must(t, th.run(func() error { return errors.Join(home.Chdir(), unix.Chroot("."), home.Close()) }))
	})
	must(t, th.run(func() error {
		unix.Umask(0)
		return errors.Join(unix.Chdir(dir), unix.Chroot("."))
	}))
	return th
}

func (th thread) run(do func() error) error {
	done := make(chan error)
	th <- func() { done <- do() }
	return <-done
}

func (th thread) as(who inode.Cred, do func() (string, error)) (text string, err error) {
	var groups []int
	for _, gid := range who.Groups {
		groups = append(groups, int(gid))
	}
	effective := func(trap uintptr, id uint32) {
		if _, _, errno := unix.RawSyscall(trap, ^uintptr(0), uintptr(id), ^uintptr(0)); errno != 0 {
			panic(errno)
		}
	}
	err = th.run(func() error {
		if err := unix.Setgroups(groups); err != nil {
			panic(err)
		}
		effective(unix.SYS_SETRESGID, who.Gid)
		effective(unix.SYS_SETRESUID, who.Uid)
		defer effective(unix.SYS_SETRESUID, 0)
		text, err = do()
		return err
	})
	return text, err
}

// A mount honours locks taken through fsys, and can restore from the trash what one RemoveAll of fsys has removed.
func TestBesideAMount(t *testing.T) {
	process.NeedFuse(t)
	cluster := rig.Start(t, rig.Options{Servers: 1, Trash: time.Hour})
	ctx, mount, root := t.Context(), cluster.Mount(t), fsys.New(cluster.Client(t), inode.Cred{})
	must(t, root.MkdirAll(ctx, "d/e", 0o755))
	for _, name := range []string{"d/e/earlier", "d/e/f", "d/e/g"} {
		must(t, root.WriteFile(ctx, name, []byte(name), 0o644))
	}
	ours, err := root.Open(ctx, "d/e/f")
	must(t, err)
	theirs, err := os.Open(mount + "/d/e/f")
	must(t, err, ours.Flock(ctx, unix.LOCK_EX))
	if err := unix.Flock(int(theirs.Fd()), unix.LOCK_SH|unix.LOCK_NB); err != unix.EWOULDBLOCK {
		t.Errorf("flock in the mount: %v", err)
	}
	must(t, ours.Close(), unix.Flock(int(theirs.Fd()), unix.LOCK_SH|unix.LOCK_NB), theirs.Close())

	must(t, root.Remove(ctx, "d/e/earlier"), root.RemoveAll(ctx, "d"))
	_, err = os.ReadDir(mount) // makes the client send its removals to the master
	must(t, err)
	for _, name := range []string{".trash", ".trash/d"} {
		_, shown := os.Stat(filepath.Join(mount, name))
		if _, err := root.Stat(ctx, name); shown != nil || !os.IsNotExist(err) {
			t.Errorf("%s: %v; in the mount: %v", name, err, shown)
		}
	}
	tool, err := admin.OpenPath(ctx, mount)
	must(t, err)
	defer tool.Close()
	must(t, tool.TrashRestore(ctx, wire.TrashWorkArgs{Paths: []string{"d"}}, func(*wire.TrashWorkReply) {}))
	if names, err := fs.Glob(root.FS(ctx), "*/*/*"); !slices.Equal(names, []string{"d/e/f", "d/e/g"}) {
		t.Errorf("restored: %q, %v", names, err)
	}
}
