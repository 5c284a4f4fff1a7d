package extract

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/delta"
)

// local is an inode that is being extracted.
type local struct {
	id     delta.ID
	kind   inode.Kind // 0: it is passed over
	paths  []string
	file   *os.File
	set    delta.Record
	xattrs []delta.Record
	memory int
	err    error
}

// inParent calls fn with the directory of a path, and the name in it.
func inParent(root *os.Root, p string, fn func(dir int, name string) error) error {
	dir, err := root.OpenFile(path.Dir(p), os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer dir.Close()
	return fn(int(dir.Fd()), path.Base(p))
}

func (l *local) create(root *os.Root, r *delta.Record) {
	p := l.paths[0]
	switch l.kind, l.err = r.Kind, root.MkdirAll(path.Dir(p), 0o700); {
	case l.err != nil:
	case r.Kind == inode.Dir:
		l.err = root.MkdirAll(p, 0o700) // a hard link into it may have come before
	case r.Kind == inode.File:
		l.file, l.err = root.OpenFile(p, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	case r.Kind == inode.Symlink:
		l.err = root.Symlink(r.Value, p)
	default:
		l.err = inParent(root, p, func(dir int, name string) error { return unix.Mknodat(dir, name, r.Kind.ModeType(), int(r.Rdev)) })
	}
}

// finish leaves no file with wrong bytes.
func (l *local) finish(root *os.Root) error {
	if l.set.Op == 0 {
		l.err = cmp.Or(l.err, errors.New("it was not read to its end"))
	}
	if l.file != nil {
		if err := cmp.Or(l.err, l.file.Truncate(int64(l.set.Size)), l.file.Close()); err != nil {
			return errors.Join(err, root.Remove(l.paths[0]))
		}
	}
	if l.err != nil {
		return l.err
	}
	for _, p := range l.paths[1:] {
		l.err = cmp.Or(l.err, root.MkdirAll(path.Dir(p), 0o700), root.Link(l.paths[0], p))
	}
	return cmp.Or(l.err, inParent(root, l.paths[0], l.setAttrs))
}

// setAttrs gives files away only as root, like tar. It follows no symbolic link.
func (l *local) setAttrs(dir int, name string) error {
	a := l.set.Attr
	var st unix.Stat_t
	if err := unix.Fstatat(dir, name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil || inode.KindOf(st.Mode) != l.kind {
		return cmp.Or(err, os.ErrExist)
	}
	var first error
	check := func(what string, err error) {
		if err != nil && first == nil {
			first = fmt.Errorf("it was written, but %s could not be set: %w", what, err)
		}
	}
	if err := unix.Fchownat(dir, name, int(a.Uid), int(a.Gid), unix.AT_SYMLINK_NOFOLLOW); err != nil {
		if a.Mode &^= unix.S_ISUID | unix.S_ISGID; os.Geteuid() == 0 {
			check("its owner", err)
		}
	}
	for _, x := range slices.Backward(l.xattrs) { // user.* before an ACL that may forbid it
		check(fmt.Sprintf("%q", x.Name), unix.Lsetxattr(fmt.Sprintf("/proc/self/fd/%d/%s", dir, name), x.Name, []byte(x.Value), 0))
	}
	times := []unix.Timespec{unix.NsecToTimespec(a.Atime), unix.NsecToTimespec(a.Mtime)}
	if check("its times", unix.UtimesNanoAt(dir, name, times, unix.AT_SYMLINK_NOFOLLOW)); l.kind != inode.Symlink {
		check("its mode", unix.Fchmodat(dir, name, a.Mode, 0))
	}
	return first
}
