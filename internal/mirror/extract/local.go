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
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/data/delta/zip"
)

// local is an inode that is being extracted.
type local struct {
	id       delta.ID // in the last delta that has changed it
	kind     inode.Kind
	paths    []string // it has only the first one until it is finished
	at, last int      // the delta that has changed it last so far, and the last one that will
	waits    bool     // to be finished at the end of the chain

	exists    bool // as a regular file
	file      *os.File
	size      uint64 // of the bytes of earlier deltas
	set       delta.Record
	xattrs    []delta.Record
	cutXattrs bool // by a gap

	doubt  error
	places int // that it has had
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
		l.exists = l.err == nil
	case r.Kind == inode.Symlink:
		l.err = root.Symlink(r.Value, p)
	default:
		l.err = inParent(root, p, func(dir int, name string) error { return unix.Mknodat(dir, name, r.Kind.ModeType(), int(r.Rdev)) })
	}
}

// open prepares a file for the changes of another delta.
func (l *local) open(root *os.Root, flags int) {
	if l.exists {
		l.file, l.err = root.OpenFile(l.paths[0], os.O_WRONLY|flags, 0)
	} else {
		l.create(root, &delta.Record{Kind: inode.File})
	}
}

func (l *local) truncate(size uint64) {
	if l.file != nil && l.err == nil {
		l.size, l.err = size, l.file.Truncate(int64(size))
	}
}

func (l *local) write(x *delta.Extent, buf []byte) {
	var plain []byte
	switch {
	case l.file == nil || l.err != nil:
		return
	case x.Encoding != delta.Hole:
		plain, l.err = zip.Unpack(x, buf)
	case x.Off >= l.size:
	case unix.Fallocate(int(l.file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(x.Off), int64(x.Len)) != nil:
		plain = make([]byte, x.Len)
	}
	if l.err == nil {
		_, l.err = l.file.WriteAt(plain, int64(x.Off))
	}
}

// close ends the records of one delta.
func (l *local) close() {
	if l.set.Op == 0 {
		l.err = cmp.Or(l.err, errUnread)
	}
	if l.truncate(l.set.Size); l.file != nil {
		l.file, l.err = nil, cmp.Or(l.err, l.file.Close())
	}
}

// finish leaves no file with wrong bytes.
func (l *local) finish(root *os.Root) error {
	switch {
	case l.err != nil && l.exists:
		return errors.Join(l.err, root.Remove(l.paths[0]))
	case l.err != nil:
		return l.err
	case l.cutXattrs: // without its ACL, the mode may allow more
		l.set.Attr.Mode &^= 0o077
		l.err = errors.New("it was written, but may lack extended attributes or its ACL, so only its owner has access")
	}
	for _, p := range l.paths[1:] {
		l.err = cmp.Or(l.err, root.MkdirAll(path.Dir(p), 0o700), root.Link(l.paths[0], p))
	}
	return cmp.Or(l.err, inParent(root, l.paths[0], l.setAttrs), l.doubt)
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
