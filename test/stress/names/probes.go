package names

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/stress/calls"
)

// file is the observable state of a file.
type file struct {
	data                       string
	executable, dated, labeled bool // whether chmod, utimes and setxattr have changed the file
}

func (f *file) put(data string) { f.data, f.dated = data, false }

const (
	oldData, newData = "old", "the new"
	label            = "user.names"
	longAgo          = 1e9 // the mtime that the probe "utimes" sets, in Unix seconds
)

// model has the files expected at the tested path and at the name with the suffix side; nil means none.
type model struct {
	at, side *file
	orphan   bool // the directory of the path does not exist
}

// paths are the tested path and the name with the suffix side, on one mount.
type paths struct{ at, side string }

// needs says whether a call requires its path to exist.
type needs int

const (
	existing needs = iota // the call fails with ENOENT if there is no file
	either                // the call creates a file if there is none
	absent                // the call fails with EEXIST if there is a file
)

// probe is a system call by path that is made after a name has changed, to check which file it reaches.
type probe struct {
	name  string
	needs needs
	// do makes the call, and compares what the call returns about the file with want.
	do func(p paths, want *file) error
	// effect applies a successful call to the model. It is nil for a call that works on a read-only mount.
	effect func(m *model)
}

var probes = []probe{
	{"open", existing, reads(unix.O_RDONLY), nil},
	{"open O_PATH", existing, openPath, nil},
	{"stat", existing, stats(unix.Stat), nil},
	{"lstat", existing, stats(unix.Lstat), nil},
	{"access", existing, func(p paths, _ *file) error { return unix.Access(p.at, unix.R_OK) }, nil},
	{"getdents", existing, listed, nil},

	{"open O_RDWR", existing, reads(unix.O_RDWR), func(*model) {}},
	{"open O_CREAT", either, reads(unix.O_RDWR | unix.O_CREAT), func(*model) {}},
	{"open O_CREAT,O_APPEND", either, writes(unix.O_CREAT | unix.O_APPEND), func(m *model) { m.at.put(m.at.data + "+") }},
	{"open O_APPEND", existing, writes(unix.O_APPEND), func(m *model) { m.at.put(m.at.data + "+") }},
	{"open O_CREAT,O_TRUNC", either, writes(unix.O_CREAT | unix.O_TRUNC), func(m *model) { m.at.put("+") }},
	{"open O_CREAT,O_EXCL", absent, writes(unix.O_CREAT | unix.O_EXCL), func(m *model) { m.at.put("+") }},
	{"mknod", absent, func(p paths, _ *file) error { return unix.Mknod(p.at, unix.S_IFREG|0o644, 0) }, func(*model) {}},
	{"chmod", existing, func(p paths, _ *file) error { return unix.Chmod(p.at, 0o755) }, func(m *model) { m.at.executable = true }},
	{"truncate", existing, func(p paths, f *file) error { return unix.Truncate(p.at, int64(len(f.data)+1)) },
		func(m *model) { m.at.put(m.at.data + "\x00") }},
	{"utimes", existing, func(p paths, _ *file) error { return os.Chtimes(p.at, time.Time{}, time.Unix(longAgo, 0)) },
		func(m *model) { m.at.dated = true }},
	{"setxattr", existing, func(p paths, _ *file) error { return unix.Setxattr(p.at, label, []byte{1}, 0) },
		func(m *model) { m.at.labeled = true }},
	{"link", existing, linkAside, func(m *model) { m.side = m.at }},
	{"unlink", existing, func(p paths, _ *file) error { return unix.Unlink(p.at) }, func(m *model) { m.at = nil }},
	{"rename", existing, func(p paths, _ *file) error { return unix.Rename(p.at, p.side) }, func(m *model) {
		if m.at != m.side { // a rename between two links to one file does nothing
			m.at, m.side = nil, m.at
		}
	}},
}

// follow applies the call p to the model, and returns the error that the real call must give, or nil.
func (m *model) follow(p *probe) error {
	switch {
	case m.orphan, m.at == nil && p.needs == existing:
		return unix.ENOENT
	case m.at != nil && p.needs == absent:
		return unix.EEXIST
	case m.at == nil:
		m.at = new(file)
	}
	if p.effect != nil {
		p.effect(m)
	}
	return nil
}

func opened(path string, flags int, use func(fd int) error) error {
	fd, err := calls.Open(path, flags)
	if err != nil {
		return err
	}
	return errors.Join(use(fd), unix.Close(fd))
}

func readAll(fd int) (string, error) {
	b := make([]byte, 100)
	n, err := unix.Read(fd, b)
	return string(b[:max(n, 0)]), err
}

func reads(flags int) func(paths, *file) error {
	return func(p paths, want *file) error {
		return opened(p.at, flags, func(fd int) error {
			got, err := readAll(fd)
			if err == nil && got != want.data {
				err = fmt.Errorf("it reads %q instead of %q", got, want.data)
			}
			return err
		})
	}
}

func writes(flags int) func(paths, *file) error {
	return func(p paths, _ *file) error {
		return opened(p.at, unix.O_WRONLY|flags, func(fd int) error {
			_, err := unix.Write(fd, []byte("+"))
			return err
		})
	}
}

func stats(stat func(string, *unix.Stat_t) error) func(paths, *file) error {
	return func(p paths, want *file) error {
		var st unix.Stat_t
		err := stat(p.at, &st)
		if err == nil && (st.Size != int64(len(want.data)) || st.Mode&unix.S_IXUSR != 0 != want.executable) {
			err = fmt.Errorf("it finds %d bytes and the mode %o instead of %v", st.Size, st.Mode&0o777, want)
		}
		return err
	}
}

var openPath = stats(func(path string, st *unix.Stat_t) error {
	return opened(path, unix.O_PATH, func(fd int) error { return unix.Fstat(fd, st) })
})

func listed(p paths, _ *file) error {
	entries, err := os.ReadDir(filepath.Dir(p.at))
	if err == nil && !slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == filepath.Base(p.at) }) {
		err = unix.ENOENT
	}
	return err
}

// linkAside hard-links the file to p.side, replacing any file of that name.
func linkAside(p paths, _ *file) error {
	if err := unix.Link(p.at, p.side+spare); err != nil {
		return err
	}
	// The rename leaves its source in place if both names link to the same file.
	return cmp.Or(renameOver(p.side), os.RemoveAll(p.side+spare))
}

// look returns the observable state of the file at path, or nil if there is none.
func look(path string) (*file, error) {
	f := new(file)
	err := opened(path, unix.O_RDONLY, func(fd int) (err error) {
		var st unix.Stat_t
		f.data, err = readAll(fd)
		err = errors.Join(err, unix.Fstat(fd, &st))
		f.executable, f.dated = st.Mode&unix.S_IXUSR != 0, st.Mtim.Sec == longAgo
		if _, missing := unix.Fgetxattr(fd, label, nil); missing != unix.ENODATA {
			f.labeled, err = true, errors.Join(err, missing)
		}
		return err
	})
	if err == unix.ENOENT {
		return nil, nil
	}
	return f, err
}

func (f *file) String() string {
	if f == nil {
		return "no file"
	}
	return fmt.Sprintf("%q (chmod %v, utimes %v, setxattr %v)", f.data, f.executable, f.dated, f.labeled)
}
