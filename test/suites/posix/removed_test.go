package posix_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
)

// TestCallsMeetRemovals: a call on a path gets the old inode or the new one, whichever mount replaces the name at that
// moment.
func TestCallsMeetRemovals(t *testing.T) {
	for _, trash := range []time.Duration{time.Hour, 0} {
		t.Run(fmt.Sprint("Trash", trash), func(t *testing.T) {
			c := rig.Start(t, rig.Options{Servers: 1, Trash: trash})
			a, b := c.Mount(t), c.Mount(t)
			for name, p := range map[string]pair{"one": {a, a}, "two": {a, b}} {
				p.a, p.b = p.at(name)
				must(t, os.Mkdir(p.a, 0o777))
				must(t, os.Chmod(p.a, 0o777))
				finishes(t, func() {
					testReplacedFile(t, p)
					testReplacedLink(t, p)
					testRemovedLockFile(t, p)
				})
			}
		})
	}
}

// whileReplaced repeats each call on b's path, while two programs replace the name on a by what create has made.
func whileReplaced(t *testing.T, a, b string, create func(path string) error, calls map[string]func(string) error) {
	const replacements = 30
	must(t, create(a))
	var replacers, callers sync.WaitGroup
	var over atomic.Bool
	for what, call := range calls {
		callers.Go(func() {
			for !over.Load() {
				if err := call(b); err != nil {
					t.Errorf("%s of %s: %v", what, b, err)
					return
				}
				time.Sleep(time.Millisecond)
			}
		})
	}
	for i := range 2 {
		replacers.Go(func() {
			for range replacements {
				next := fmt.Sprint(a, i)
				if err := errors.Join(create(next), unix.Rename(next, a)); err != nil {
					t.Errorf("%s cannot be replaced: %v", a, err)
				}
			}
		})
	}
	replacers.Wait()
	over.Store(true)
	callers.Wait()
}

func openAnd(path string, flags int, use func(*os.File) error) error {
	f, err := os.OpenFile(path, flags, 0o660)
	if err != nil {
		return err
	}
	return errors.Join(use(f), f.Close())
}

// testReplacedFile makes few kinds of calls at a time: one that has the file open keeps it for the others.
func testReplacedFile(t *testing.T, p pair) {
	type calls = map[string]func(string) error
	create := func(path string) error { return unix.Mknod(path, unix.S_IFREG|0o644, 0) }
	for i, some := range []calls{{
		"utime":    func(path string) error { return unix.Utimes(path, nil) },
		"chmod":    func(path string) error { return unix.Chmod(path, 0o664) },
		"chown":    func(path string) error { return unix.Chown(path, 1, 1) },
		"truncate": func(path string) error { return unix.Truncate(path, 1) },
		"setxattr": func(path string) error { return unix.Setxattr(path, "user.a", nil, 0) },
		"stat":     func(path string) error { return unix.Stat(path, new(unix.Stat_t)) },
	}, {
		"open and fchmod": func(path string) error {
			return openAnd(path, os.O_RDONLY, func(f *os.File) error { return f.Chmod(0o664) })
		},
		"open with O_TRUNC": func(path string) error {
			return openAnd(path, os.O_WRONLY|os.O_TRUNC, func(f *os.File) error { return f.Truncate(1) })
		},
		"link": func(path string) error {
			if err := unix.Link(path, path+".link"); err != nil && !errors.Is(err, unix.ENOENT) { // as on ext4
				return err
			}
			return os.RemoveAll(path + ".link")
		},
	}} {
		a, b := p.at(fmt.Sprint("file", i, "-"))
		whileReplaced(t, a, b, create, some)
	}
}

func testReplacedLink(t *testing.T, p pair) {
	a, b := p.at("link")
	whileReplaced(t, a, b, func(path string) error { return os.Symlink("target", path) }, map[string]func(string) error{
		"readlink": func(path string) error { _, err := os.Readlink(path); return err },
		"lchown":   func(path string) error { return unix.Lchown(path, 1, 1) },
	})
}

// testRemovedLockFile: the users of a group share a file that each of them creates and removes.
func testRemovedLockFile(t *testing.T, p pair) {
	const group = 2000
	defer unix.Umask(unix.Umask(0))
	var all sync.WaitGroup
	for i, dir := range []string{p.a, p.b, p.a, p.b} {
		path := filepath.Join(dir, "lock")
		all.Go(func() {
			err := as(1000+i, group, func() (err error) {
				for n := 0; n < 30 && err == nil; n++ {
					err = openAnd(path, os.O_WRONLY|os.O_CREATE, func(f *os.File) error { return f.Truncate(1) })
					_ = unix.Unlink(path) // another user may have been first
				}
				return err
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
}
