package library

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client/fsys"
	"github.com/varvefs/varve/inode"
)

// call is one operation in two forms: through package fsys, and as a system call on a mount.
type call struct {
	text    string
	changes bool
	library func(*fsys.Root) (string, error)
	kernel  func() (string, error)
}

func change(text string, library func(*fsys.Root) error, kernel func() error) call {
	return call{
		text, true,
		func(r *fsys.Root) (string, error) { return "", library(r) }, func() (string, error) { return "", kernel() },
	}
}

// dice generates random calls.
type dice struct {
	*rand.Rand
	ctx   context.Context
	paths []string // the paths that exist

	// Hosts differ in the sysctls fs.protected_*. Calls to which they would answer differently are avoided.
	protectedLinks, protectedSticky bool
}

func pick[T any](d *dice, among ...T) T { return among[d.IntN(len(among))] }

// path returns a random path that mostly exists.
func (d *dice) path() string {
	if d.IntN(4) > 0 {
		return pick(d, d.paths...)
	}
	return pick(d, d.paths...) + pick(d, "/", "/.", "/..", "/a", "//b/", "/../c", "/a/b")
}

func (d *dice) fresh() string { return d.path() + pick(d, "/a", "/b", "/c", "/d", "/e", "/a/", "") }

func (d *dice) perm() fs.FileMode {
	return pick(d, 0o777, 0o777, 0o755, 0o770, 0o666, fs.FileMode(d.IntN(0o1000)))
}

func (d *dice) call(who inode.Cred) call {
	return pick(d, d.names, d.names, d.names, d.attrs, d.xattrs, d.open, d.open, d.look)(who)
}

func (d *dice) names(who inode.Cred) call {
	old, name, perm := d.path(), d.fresh(), d.perm()
	switch n := d.IntN(9); {
	case n == 0:
		to := pick(d, old, "a", "b/", "../c", "..", ".", "d/e")
		return change("symlink "+to+" "+name,
			func(r *fsys.Root) error { return r.Symlink(d.ctx, to, name) }, func() error { return os.Symlink(to, name) })
	case n == 1 && (d.protectedLinks || who.Uid == 0):
		return change("link "+old+" "+name,
			func(r *fsys.Root) error { return r.Link(d.ctx, old, name) }, func() error { return os.Link(old, name) })
	case n < 5:
		to := pick(d, name, d.path())
		// Where both ENOTEMPTY and ENOTDIR apply, the error depends on the version of Linux.
		either := func(err error) error {
			if errors.Is(err, unix.ENOTEMPTY) && (strings.HasSuffix(old, "/") || strings.HasSuffix(to, "/")) {
				return unix.ENOTDIR
			}
			return err
		}
		return change("rename "+old+" "+to,
			func(r *fsys.Root) error { return either(r.Rename(d.ctx, old, to)) },
			func() error { return either(unix.Rename(old, to)) })
	case n == 5 || len(d.paths) > 20:
		return change("remove "+old,
			func(r *fsys.Root) error { return r.Remove(d.ctx, old) }, func() error { return os.Remove(old) })
	}
	return change(fmt.Sprint("mkdir ", name, " ", perm),
		func(r *fsys.Root) error { return r.Mkdir(d.ctx, name, perm) }, func() error { return os.Mkdir(name, perm) })
}

// setTimes is the upper limit of the times that calls set, in Unix seconds. Later times come from the clock, and differ
// between the two trees.
const setTimes = 1000

func (d *dice) attrs(inode.Cred) call {
	p, uid, gid := d.path(), pick(d, -1, d.IntN(4)), d.IntN(5)-1
	switch d.IntN(7) {
	case 0:
		return change(fmt.Sprint("chown ", p, " ", uid, gid),
			func(r *fsys.Root) error { return r.Chown(d.ctx, p, uid, gid) }, func() error { return os.Chown(p, uid, gid) })
	case 1:
		return change(fmt.Sprint("lchown ", p, " ", uid, gid),
			func(r *fsys.Root) error { return r.Lchown(d.ctx, p, uid, gid) }, func() error { return os.Lchown(p, uid, gid) })
	case 2:
		at := time.Unix(d.Int64N(setTimes), 0)
		return change("chtimes "+p,
			func(r *fsys.Root) error { return r.Chtimes(d.ctx, p, at, at) }, func() error { return os.Chtimes(p, at, at) })
	}
	mode := d.perm() | pick(d, 0, fs.ModeSetuid) | pick(d, 0, fs.ModeSetgid) | pick(d, 0, fs.ModeSticky)
	if d.protectedSticky {
		mode &^= fs.ModeSticky
	}
	return change(fmt.Sprint("chmod ", p, " ", mode),
		func(r *fsys.Root) error { return r.Chmod(d.ctx, p, mode) }, func() error { return os.Chmod(p, mode) })
}

func (d *dice) acl() (list inode.ACL) {
	for tag := uint16(inode.ACLUserObj); tag <= inode.ACLOther; tag <<= 1 {
		e := inode.ACLEntry{Tag: tag, Perm: pick(d, 7, uint16(d.IntN(8))), ID: inode.ACLNoID}
		if tag == inode.ACLUser || tag == inode.ACLGroup {
			e.ID = 1 + d.Uint32N(3)
		}
		list = append(list, e)
	}
	return list
}

func (d *dice) xattrs(inode.Cred) call {
	p, list, buf := d.path(), d.acl(), make([]byte, 1024)
	attr := pick(d, inode.XattrAccess, inode.XattrAccess, inode.XattrDefault, "user.a", "trusted.a", "security.a")
	switch d.IntN(6) {
	case 0:
		return change("removexattr "+p+" "+attr,
			func(r *fsys.Root) error { return r.RemoveXattr(d.ctx, p, attr) },
			func() error { return unix.Removexattr(p, attr) })
	case 1:
		return call{"getxattr " + p + " " + attr, false,
			func(r *fsys.Root) (string, error) { return show(r.GetXattr(d.ctx, p, attr)) },
			func() (string, error) {
				n, err := unix.Getxattr(p, attr, buf)
				return show(buf[:max(n, 0)], err)
			}}
	case 2:
		return call{"listxattr " + p, false,
			func(r *fsys.Root) (string, error) { return show(r.ListXattr(d.ctx, p)) },
			func() (string, error) {
				_, err := unix.Listxattr(p, buf)
				return show(slices.Sorted(strings.FieldsFuncSeq(string(buf), func(r rune) bool { return r == 0 })), err)
			}}
	}
	return change(fmt.Sprint("setxattr ", p, " ", attr, list),
		func(r *fsys.Root) error { return r.SetXattr(d.ctx, p, attr, list.Encode()) },
		func() error { return unix.Setxattr(p, attr, list.Encode(), 0) })
}

// file has the methods that os.File and fsys.File share.
type file interface {
	io.ReadWriteCloser
	Truncate(size int64) error
}

func (d *dice) open(inode.Cred) call {
	p, perm, action, size := d.path(), d.perm(), d.IntN(3), d.Int64N(9)
	flag := pick(d, os.O_RDONLY, os.O_WRONLY, os.O_RDWR) | pick(d, 0, 0, os.O_APPEND, os.O_TRUNC, unix.O_NOFOLLOW)
	if d.IntN(3) == 0 {
		p, flag = d.fresh(), flag|os.O_CREATE|pick(d, 0, 0, os.O_EXCL)
	}
	use := func(f file, err error) (text string, _ error) {
		switch {
		case errors.Is(err, unix.ELOOP) && flag&os.O_CREATE != 0 && flag&unix.O_NOFOLLOW != 0:
			return "", unix.EACCES // as Linux calls it for another user's link in a sticky directory
		case err != nil:
			return "", err
		case action == 0:
			text = answer(show(io.ReadAll(f)))
		case action == 1:
			text = answer(show(fmt.Fprint(f, size)))
		default:
			text = answer("", f.Truncate(size))
		}
		return text, f.Close()
	}
	return call{fmt.Sprintf("open %s %#o %v, action %d", p, flag, perm, action), flag != os.O_RDONLY,
		func(r *fsys.Root) (string, error) { return use(r.OpenFile(d.ctx, p, flag, perm)) },
		func() (string, error) { return use(os.OpenFile(p, flag, perm)) }}
}

func (d *dice) look(inode.Cred) call {
	p := d.path()
	return pick(d, d.lstat(p),
		call{"stat " + p, false,
			func(r *fsys.Root) (string, error) { return showInfo(r.Stat(d.ctx, p)) },
			func() (string, error) { return showInfo(os.Stat(p)) }},
		call{"readlink " + p, false,
			func(r *fsys.Root) (string, error) { return r.Readlink(d.ctx, p) },
			func() (string, error) { return os.Readlink(p) }},
		call{"readdir " + p, false,
			func(r *fsys.Root) (string, error) { return showEntries(r.ReadDir(d.ctx, p)) },
			func() (string, error) { return showEntries(os.ReadDir(p)) }})
}

func (d *dice) lstat(p string) call {
	return call{"lstat " + p, false,
		func(r *fsys.Root) (string, error) { return showInfo(r.Lstat(d.ctx, p)) },
		func() (string, error) { return showInfo(os.Lstat(p)) }}
}

func show[T any](value T, err error) (string, error) { return fmt.Sprint(value), err }

func showInfo(info fs.FileInfo, err error) (string, error) {
	if err != nil {
		return "", err
	}
	a, _ := info.Sys().(*inode.Attr)
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		a = &inode.Attr{Uid: st.Uid, Gid: st.Gid, Nlink: uint32(st.Nlink)}
	}
	return fmt.Sprintf("%s %v %d:%d, size %d, %d links, time %d",
		info.Name(), info.Mode(), a.Uid, a.Gid, info.Size(), a.Nlink, min(info.ModTime().Unix(), setTimes)), nil
}

func showEntries(entries []fs.DirEntry, err error) (text string, _ error) {
	for _, e := range entries {
		text += fmt.Sprintln(e, answer(showInfo(e.Info())))
	}
	return text, err
}
