package restore

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/wire"
)

// tree is an open directory. All that is below it is reached a name at a time, through no symbolic link and no mount:
// other users may be changing the tree that root restores.
type tree struct{ fd int }

var errMounted = errors.New("something is mounted there; unmount it")

const dirFlags = unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC

func openTree(dir string) (*tree, error) {
	fd, err := unix.Open(dir, dirFlags, 0)
	return &tree{fd}, err
}

func (t *tree) close() { _ = unix.Close(t.fd) }

// path leads to the open directory, whatever its name is by now.
func (t *tree) path() string { return fmt.Sprintf("/proc/self/fd/%d", t.fd) }

// mount identifies the mount. Before Linux 5.8 it tells only file systems apart.
func (t *tree) mount() [2]uint64 {
	var st unix.Statx_t
	_ = unix.Statx(t.fd, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_MNT_ID, &st)
	return [2]uint64{unix.Mkdev(st.Dev_major, st.Dev_minor), st.Mnt_id}
}

// open opens a directory below.
func (t *tree) open(dir string) (*tree, error) {
	at := t
	for name := range strings.SplitSeq(dir, "/") {
		fd, err := unix.Openat(at.fd, name, dirFlags|unix.O_NOFOLLOW, 0)
		if at != t {
			at.close()
		}
		if err != nil {
			return nil, err
		}
		at = &tree{fd}
	}
	if at.mount() != t.mount() {
		at.close()
		return nil, errMounted
	}
	return at, nil
}

// in calls do with a directory below.
func (t *tree) in(dir string, do func(*tree) error) error {
	at, err := t.open(dir)
	if err != nil {
		return err
	}
	defer at.close()
	return do(at)
}

func (t *tree) readable(dir string) bool {
	return t.in(dir, func(at *tree) error { return unix.Access(at.path(), unix.R_OK) }) == nil
}

// between calls do with the directories of a step's two paths.
func (t *tree) between(s Step, do func(from, to int) error) error {
	return t.in(path.Dir(s.From), func(from *tree) error {
		return t.in(path.Dir(s.Path), func(to *tree) error { return do(from.fd, to.fd) })
	})
}

// list returns the names in a directory below.
func (t *tree) list(dir string) (names []string, err error) {
	err = t.in(dir, func(at *tree) error {
		f, err := os.Open(at.path())
		if err == nil {
			defer f.Close()
			names, err = f.Readdirnames(0)
		}
		return cause(err)
	})
	return names, err
}

// ask calls do with a directory below, as the target of questions.
func (t *tree) ask(ctx context.Context, dir string, do func(*admin.Target) error) error {
	return t.in(dir, func(at *tree) error {
		target, err := admin.OpenPath(ctx, at.path())
		if err != nil {
			return cause(err)
		}
		defer target.Close()
		return do(target)
	})
}

// cause leaves the path in /proc out of an error.
func cause(err error) error {
	if at := (*os.PathError)(nil); errors.As(err, &at) {
		return at.Err
	}
	return err
}

// upFrom yields a path and the directories above it, "." last.
func upFrom(at string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for yield(at) && at != "." {
			at = path.Dir(at)
		}
	}
}

// batches divides names among questions.
func batches(names []string) iter.Seq[[]string] {
	const room, perByte = wire.ToolBuffer - 1000, len(`\u0000`)
	return func(yield func([]string) bool) {
		for len(names) > 0 {
			n := 0
			for size := 0; n < min(len(names), wire.MaxCompared); n++ {
				if size += perByte * (len(names[n]) + 1); size > room && n > 0 {
					break
				}
			}
			if !yield(names[:n]) {
				return
			}
			names = names[n:]
		}
	}
}
