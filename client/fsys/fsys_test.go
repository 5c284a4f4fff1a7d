package fsys_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/client/fsys"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

// The examples need a cluster, so testExamples runs them in a process of their own.
func TestMain(m *testing.M) {
	if err := flag.Set("test.skip", "^Example"); err != nil {
		panic(err)
	}
	rig.Main(m)
}

var ann, bob = inode.Cred{Uid: 1000, Gid: 1000}, inode.Cred{Uid: 1001, Gid: 1001}

// site is a directory that everybody may write to, as the superuser sees it through two clients.
type site struct {
	cluster     *rig.Cluster
	name        string
	root, other *fsys.Root
}

func TestRoot(t *testing.T) {
	cluster := rig.Start(t, rig.Options{Servers: 1})
	top := fsys.New(cluster.Client(t), inode.Cred{})
	plain := fsys.New(connect(t, client.Config{Masters: cluster.Masters(), Key: cluster.Key()}), inode.Cred{})
	for _, c := range []struct {
		name string
		test func(*testing.T, site)
	}{
		{"examples", testExamples}, {"fs", testFS}, {"confined", testConfined}, {"trees", testTrees},
		{"file", testFile}, {"replace", testReplace}, {"races", testRaces}, {"locks", testLocks},
		{"credential", testCredential}, {"outage", testOutage},
	} {
		t.Run(c.name, func(t *testing.T) {
			must(t, top.Mkdir(t.Context(), c.name, 0o777))
			root, err := top.OpenRoot(t.Context(), c.name)
			must(t, err)
			other, err := plain.OpenRoot(t.Context(), c.name)
			must(t, err)
			c.test(t, site{cluster, c.name, root, other})
		})
	}
}

func connect(t *testing.T, cfg client.Config) *client.Client {
	t.Helper()
	c, err := client.Connect(t.Context(), cfg)
	must(t, err)
	t.Cleanup(func() { _ = c.Close(context.Background()) })
	return c
}

func (s site) credential(t *testing.T, mapping *wire.Mapping) string {
	return s.cluster.AddCredential(t, wire.CredentialArgs{Name: s.name, Path: new("/" + s.name), Mapping: mapping})
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func errOf[T any](_ T, err error) error { return err }

func fails(t *testing.T, want error, errs ...error) {
	t.Helper()
	for i, err := range errs {
		if !errors.Is(err, want) || !errors.As(err, new(*fs.PathError)) && !errors.As(err, new(*os.LinkError)) {
			t.Errorf("call %d: %v, want %v", i, err, want)
		}
	}
}

func holds(t *testing.T, r *fsys.Root, name, want string) {
	t.Helper()
	if got, err := r.ReadFile(t.Context(), name); err != nil || string(got) != want {
		t.Errorf("%s: %.40q, %v; want %.40q", name, got, err, want)
	}
}

func lists(t *testing.T, r *fsys.Root, pattern, want string) {
	t.Helper()
	if got, err := fs.Glob(r.FS(t.Context()), pattern); err != nil || strings.Join(got, " ") != want {
		t.Errorf("%s: %q, %v; want %s", pattern, got, err, want)
	}
}

func writing(text string) func(*fsys.File) error {
	return func(f *fsys.File) error { return errOf(io.WriteString(f, text)) }
}

func testExamples(t *testing.T, s site) {
	cmd := exec.Command(os.Args[0], "-test.run=^Example", "-test.skip=", "-test.v")
	cmd.Env = append(os.Environ(), "CREDENTIAL="+s.credential(t, nil))
	if out, err := cmd.CombinedOutput(); err != nil || !bytes.Contains(out, []byte("PASS: Example")) {
		t.Errorf("%v\n%s", err, out)
	}
}

func testFS(t *testing.T, s site) {
	ctx, r := t.Context(), s.root.As(ann)
	must(t, r.MkdirAll(ctx, "a/b/empty", 0o755), r.Symlink(ctx, "b/z", "a/link"))
	names := []string{"a/b/z", "a/b/y", "a/ä ö", "top"}
	for i, name := range names {
		must(t, r.WriteFile(ctx, name, bytes.Repeat([]byte(name), 20*i), 0o644))
	}
	must(t, fstest.TestFS(r.FS(ctx), names...), fstest.TestFS(s.other.As(bob).FS(ctx), names...))

	const many = 1100 // more than the master sends at once
	for i := range many {
		must(t, r.Symlink(ctx, "x", fmt.Sprint("a/b/empty/", i)))
	}
	dir, err := s.other.Open(ctx, "a/b/empty")
	must(t, err)
	defer dir.Close()
	for range 2 {
		seen := map[string]bool{}
		for range many / 100 {
			entries, err := dir.ReadDir(100)
			must(t, err)
			for _, e := range entries {
				seen[e.Name()] = true
			}
		}
		if _, err := dir.ReadDir(1); len(seen) != many || err != io.EOF {
			t.Errorf("%d names, then %v", len(seen), err)
		}
		must(t, errOf(dir.Seek(0, io.SeekStart)))
	}
}

func testConfined(t *testing.T, s site) {
	ctx := t.Context()
	must(t, s.root.MkdirAll(ctx, "in/d", 0o755), s.root.WriteFile(ctx, "out", []byte("out"), 0o644))
	r, err := s.root.OpenRoot(ctx, "in")
	must(t, err)
	must(t, r.Symlink(ctx, "../..", "d/up"), r.Symlink(ctx, "/", "abs"), r.WriteFile(ctx, "0", []byte("in"), 0o644))
	for _, name := range []string{"..", "../out", "/out", "d/../../out", "d/up/out", "abs/out", "../in/0"} {
		fails(t, fsys.ErrEscapes, errOf(r.Stat(ctx, name)), errOf(r.Create(ctx, name)), errOf(r.OpenRoot(ctx, name)),
			r.RemoveAll(ctx, name), r.MkdirAll(ctx, name, 0o755), r.Rename(ctx, "0", name), r.Link(ctx, name, "new"),
			r.ReplaceFile(ctx, name, 0o644, writing("")))
	}
	holds(t, s.root, "in/d/up/out", "out")
	for i := range 41 {
		must(t, r.Symlink(ctx, fmt.Sprint(i), fmt.Sprint(i+1)))
	}
	holds(t, r, "40", "in")
	strict := r.NoSymlinks()
	fails(t, syscall.ELOOP, errOf(r.Open(ctx, "41")), errOf(strict.Open(ctx, "1")), errOf(strict.Lstat(ctx, "d/up/out")))
	must(t, errOf(strict.Lstat(ctx, "1")), s.other.Rename(ctx, "in", "moved"))
	holds(t, r, "d/../0", "in")
	fails(t, syscall.EINVAL, r.Mkdir(ctx, "a\x00", 0o755), r.Mkdir(ctx, "a", 0o4755), r.Chown(ctx, "0", -2, 0))
	fails(t, syscall.ENAMETOOLONG, r.Mkdir(ctx, strings.Repeat("a", 256), 0o755))
	must(t, s.other.RemoveAll(ctx, "moved"))
	fails(t, fs.ErrNotExist, errOf(r.Create(ctx, "new")), errOf(s.root.Stat(ctx, "")))
	lists(t, s.root, "*", "out")
}

func testTrees(t *testing.T, s site) {
	ctx, r := t.Context(), s.root.As(ann)
	must(t, r.MkdirAll(ctx, "a//b/../c/", 0o777), r.MkdirAll(ctx, "a/c", 0o777), r.MkdirAll(ctx, "kept/d", 0o777),
		r.Symlink(ctx, "../kept", "a/link"), r.MkdirAll(ctx, "a/link", 0o777), r.WriteFile(ctx, "a/c/f", nil, 0o644),
		r.As(bob).MkdirAll(ctx, "a/b/his/own", 0o755))
	fails(t, syscall.ENOTDIR, r.MkdirAll(ctx, "a/c/f", 0o777), r.MkdirAll(ctx, "a/c/f/g", 0o777))
	fails(t, syscall.EINVAL, r.RemoveAll(ctx, "."), r.RemoveAll(ctx, "a/.."))
	if err := r.RemoveAll(ctx, "a"); !os.IsPermission(err) {
		t.Error(err)
	}
	lists(t, r, "*/*", "a/b kept/d")
	must(t, s.root.RemoveAll(ctx, "a/"), r.RemoveAll(ctx, "a"), r.RemoveAll(ctx, "a/b"))
	lists(t, r, "*", "kept")
}

func testFile(t *testing.T, s site) {
	ctx, data := t.Context(), make([]byte, 3<<20+5)
	must(t, errOf(rand.NewChaCha8([32]byte{}).Read(data)))
	w, err := s.root.As(ann).OpenFile(ctx, "f", os.O_WRONLY|os.O_CREATE|os.O_SYNC, 0o444)
	must(t, err)
	must(t, errOf(w.Write(data)))
	r, err := s.other.Open(ctx, "f")
	must(t, err)
	got := make([]byte, 4<<20)
	if n, err := r.ReadAt(got, 1); err != io.EOF || !bytes.Equal(got[:n], data[1:]) {
		t.Errorf("%d bytes, %v", n, err)
	}
	ranges := []fsys.Range{{Off: 3 << 20, Buf: got[:9]}, {Off: 7, Buf: got[9:20]}}
	if err := r.ReadRanges(ranges); err != io.EOF || ranges[0].N != 5 || !bytes.Equal(ranges[1].Buf, data[7:18]) {
		t.Errorf("%v, %v", ranges, err)
	}
	must(t, r.ReadRanges(nil), r.ReadRanges(ranges[1:]))
	fails(t, syscall.EBADF, w.ReadRanges(ranges))
	fails(t, syscall.EINVAL, r.ReadRanges([]fsys.Range{{Off: -1, Buf: got}}))
	must(t, w.Truncate(2), errOf(w.WriteAt([]byte("ab"), 0)), errOf(w.Seek(-1, io.SeekEnd)), writing("cd")(w))
	holds(t, s.other, "f", "acd")
	fails(t, syscall.ENOTDIR, errOf(s.root.OpenFile(ctx, "f", syscall.O_DIRECTORY|syscall.O_CLOEXEC, 0)))
	fails(t, syscall.EBADF, errOf(w.Read(got)), errOf(r.Write(got)))
	fails(t, syscall.EINVAL, r.Truncate(0), errOf(r.ReadAt(got, -1)), errOf(r.Seek(-1, io.SeekStart)))
	fails(t, syscall.EPERM, w.Chown(0, 0))
	must(t, w.Chmod(0o644), w.SetXattr("user.a", []byte("a")))
	for range 2 { // the caller owns what it gets
		value, err := r.GetXattr("user.a")
		if string(value) != "a" {
			t.Errorf("%q, %v", value, err)
		}
		clear(value)
	}
	must(t, w.Close(), s.root.Remove(ctx, "f"), errOf(r.Read(got)), errOf(r.Stat()), r.Close())
	fails(t, fs.ErrClosed, w.Close(), w.Sync(), errOf(r.Read(got)), errOf(r.Stat()), r.ReadRanges(ranges))
}

func testReplace(t *testing.T, s site) {
	ctx, r := t.Context(), s.root.As(ann)
	must(t, s.root.Chmod(ctx, ".", fs.ModeSticky|0o777), r.ReplaceFile(ctx, "f", 0o666, writing("old")))
	err := r.ReplaceFile(ctx, "f", 0o644, func(f *fsys.File) error {
		must(t, writing("half")(f))
		lists(t, s.other, "*", "f")
		return io.ErrUnexpectedEOF
	})
	if err != io.ErrUnexpectedEOF {
		t.Error(err)
	}
	fails(t, syscall.EPERM, r.As(bob).ReplaceFile(ctx, "f", 0o644, nil),
		r.ReplaceFile(ctx, "his", 0o644, func(*fsys.File) error { return r.As(bob).WriteFile(ctx, "his", nil, 0o666) }))
	must(t, r.Symlink(ctx, "f", "link"), r.ReplaceFile(ctx, "link", 0o644, writing("new")), r.Mkdir(ctx, "d", 0o755))
	fails(t, syscall.EISDIR, r.ReplaceFile(ctx, "d", 0o644, nil), r.ReplaceFile(ctx, "e/", 0o644, nil))
	then := time.Unix(7, 0)
	must(t, r.ReplaceFile(ctx, "f", 0o644, func(f *fsys.File) error {
		return errors.Join(writing("old")(f), f.Chtimes(then, then))
	}))
	info, err := s.other.Stat(ctx, "f")
	if err != nil || !info.ModTime().Equal(then) {
		t.Fatal(info, err)
	}
	must(t, s.cluster.Client(t).SetExtra(ctx, info.Sys().(*inode.Attr).Ino, inode.Immutable, 0))
	fails(t, syscall.EPERM, r.ReplaceFile(ctx, "f", 0o644, writing("new")), r.WriteFile(ctx, "f", nil, 0))
	holds(t, s.other, "f", "old")
	holds(t, s.other, "link", "new")
	lists(t, s.other, "*", "d f his link")
}

// A file that is being replaced is always there and whole, and several may create the same names at once.
func testRaces(t *testing.T, s site) {
	const rounds, size = 10, 5000
	var all sync.WaitGroup
	for i, r := range []*fsys.Root{s.root, s.root, s.other, s.other} {
		all.Go(func() {
			for round := range rounds {
				ctx, dir := t.Context(), fmt.Sprintf("d/%d/e", round)
				err := errors.Join(r.MkdirAll(ctx, dir, 0o755), r.WriteFile(ctx, dir+"/f", nil, 0o644),
					r.ReplaceFile(ctx, "f", 0o644, writing(strings.Repeat(fmt.Sprint(i), size))))
				for n := 0; n < 20 && err == nil; n++ {
					var got []byte
					if got, err = r.ReadFile(ctx, "f"); err == nil && (len(got) != size || bytes.Count(got, got[:1]) != size) {
						err = fmt.Errorf("read %d bytes: %.20q", len(got), got)
					}
				}
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
	lists(t, s.root, "*", "d f")
}

func testLocks(t *testing.T, s site) {
	ctx := t.Context()
	request, end := context.WithCancel(ctx)
	defer end()
	first, err1 := s.root.Create(request, "f")
	second, err2 := s.root.Open(ctx, "f")
	third, err3 := s.other.Open(ctx, "f")
	must(t, err1, err2, err3)
	must(t, first.Flock(ctx, syscall.LOCK_SH), third.Flock(ctx, syscall.LOCK_SH), third.Flock(ctx, syscall.LOCK_UN))
	fails(t, syscall.EWOULDBLOCK, second.Flock(ctx, syscall.LOCK_EX|syscall.LOCK_NB))
	waited := make(chan error)
	go func() { waited <- second.Flock(ctx, syscall.LOCK_EX) }()
	for _, patience := range []time.Duration{0, time.Microsecond, 20 * time.Microsecond, 20 * time.Millisecond} {
		short, stop := context.WithTimeout(ctx, patience)
		fails(t, context.DeadlineExceeded, third.Flock(short, syscall.LOCK_EX))
		stop()
	}
	must(t, second.Close())
	fails(t, fs.ErrClosed, <-waited)
	end()
	fails(t, context.Canceled, writing("late")(first))
	fails(t, context.Canceled, first.Close()) // and frees the lock
	must(t, third.Flock(ctx, syscall.LOCK_EX), third.Close())
}

func testCredential(t *testing.T, s site) {
	ctx, file := t.Context(), s.credential(t, &wire.Mapping{Who: wire.MapRoot, Uid: bob.Uid, Gid: bob.Gid})
	c := connect(t, client.Config{Credential: file})
	r := fsys.New(c, inode.Cred{Groups: []uint32{ann.Gid}})
	must(t, r.As(ann).WriteFile(ctx, "hers", nil, 0o660), r.ReplaceFile(ctx, "his", 0o600, writing("1")),
		r.ReplaceFile(ctx, "his", 0o600, writing("2")))
	fails(t, fs.ErrPermission, errOf(r.Open(ctx, "hers")), r.Chmod(ctx, "hers", 0o666))
	holds(t, s.root.As(bob), "his", "2")

	reader := fsys.New(connect(t, client.Config{Credential: file, ReadOnly: true}), ann)
	fails(t, syscall.EROFS, errOf(reader.Create(ctx, "his")), reader.Mkdir(ctx, "d", 0o755), reader.RemoveAll(ctx, "his"))

	operator, err := s.cluster.Admin()
	must(t, err)
	defer operator.Close()
	must(t, errOf(operator.RevokeCredential(ctx, s.name)))
	rig.Eventually(t, "the client is locked out", func() bool { return c.LockedOut() != nil })
	fails(t, status.LockedOut, errOf(r.Open(ctx, "his")))
	fails(t, fs.ErrPermission, errOf(r.Open(ctx, "his")))
}

// Sync and Close end with their context, and what ReplaceFile has written survives the death of all servers.
func testOutage(t *testing.T, s site) {
	ctx, end := context.WithCancel(t.Context())
	defer end()
	f, err := s.other.Create(ctx, "unsent")
	must(t, err)
	must(t, writing("a")(f), f.Sync(), s.root.Mkdir(ctx, "d", 0o755),
		s.root.WriteFile(ctx, "d/f", nil, 0o644), s.root.ReplaceFile(ctx, "d/f", 0o644, writing("new")))
	remote := connect(t, client.Config{Masters: s.cluster.Masters(), Key: s.cluster.Key(), NoShort: true})
	waiting, err1 := fsys.New(remote, ann).Open(ctx, s.name+"/d/f")
	idle, err2 := s.other.Open(ctx, "d/f")
	must(t, err1, err2)
	s.cluster.KillServer(0)
	time.AfterFunc(20*time.Millisecond, func() { _ = waiting.Close() })
	fails(t, fs.ErrClosed, errOf(io.ReadAll(waiting)))
	must(t, errOf(f.WriteAt([]byte("b"), 0)))
	time.AfterFunc(20*time.Millisecond, end) // mostly while Sync waits
	fails(t, context.Canceled, f.Sync(), f.Close())
	must(t, idle.Close())
	s.cluster.KillMaster()
	s.cluster.StartMaster()
	s.cluster.StartServer(0)
	holds(t, s.other, "d/f", "new")
}
