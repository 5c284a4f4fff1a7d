package fsys

import (
	"errors"
	"slices"
	"strings"
	"syscall"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/status"
)

// maxSymlinks is how many symbolic links one path may lead through, as in Linux.
const maxSymlinks = 40

// following says when a symbolic link at the end of a path is followed.
type following uint8

const (
	withSlash    following = 1 << iota // if the path ends with a slash, as by lstat(2)
	withoutSlash                       // if it does not, as by creat(2)

	never  following = 0
	always           = withSlash | withoutSlash
)

// place is where a path leads.
type place struct {
	dirs  []*access.Inode // from the root down to the directory that has the name
	name  string
	node  *access.Inode // nil: the name is free
	slash bool          // the path ends with one, and so asks for a directory
}

func (p *place) dir() *access.Inode { return p.dirs[len(p.dirs)-1] }

// dots says whether the path ends with a name that cannot be made, moved or removed.
func (p *place) dots() bool { return p.name == "." || p.name == ".." }

// below says whether the place lies somewhere in n, which may be nil.
func (p *place) below(n *access.Inode) bool {
	return n != nil && slices.ContainsFunc(p.dirs, func(dir *access.Inode) bool { return dir.Ino == n.Ino })
}

func (p *place) follows(last following) bool {
	return p.slash && last&withSlash != 0 || !p.slash && last&withoutSlash != 0
}

// exists checks that the place has what its path asks for.
func (p *place) exists() error {
	switch {
	case p.node == nil:
		return syscall.ENOENT
	case p.slash && p.node.Kind != inode.Dir:
		return syscall.ENOTDIR
	}
	return nil
}

// free checks that an inode of this kind can take the place.
func (p *place) free(kind inode.Kind) error {
	switch {
	case p.node != nil:
		return syscall.EEXIST
	case p.slash && kind != inode.Dir:
		return syscall.ENOENT
	}
	return nil
}

// checkPath refuses what no system call takes for a path.
func checkPath(path string) error {
	switch {
	case path == "":
		return syscall.ENOENT
	case strings.IndexByte(path, 0) >= 0:
		return syscall.EINVAL
	case len(path) > inode.TargetMax:
		return syscall.ENAMETOOLONG
	}
	return nil
}

// walk follows a path as path_resolution(7) has it. Only its last name may be missing.
func (c *call) walk(path string, last following) (*place, error) {
	if err := checkPath(path); err != nil {
		return nil, err
	}
	top, err := c.inode(c.dir)
	if gone(err) || err == nil && top.Flags&inode.Trashed != 0 {
		return nil, syscall.ENOENT
	} else if err != nil {
		return nil, err
	}
	p := &place{dirs: []*access.Inode{top}}
	for links := 0; ; {
		var rest string
		if p.name, rest, p.slash = strings.Cut(path, "/"); p.name == "" {
			return nil, ErrEscapes
		}
		rest = strings.TrimLeft(rest, "/")
		if err := c.step(p); err != nil {
			return nil, err
		}
		switch {
		case p.node != nil && p.node.Kind == inode.Symlink && (rest != "" || p.follows(last)):
			if links++; links > maxSymlinks || c.noSymlinks {
				return nil, syscall.ELOOP
			}
			target, err := c.client.Readlink(c.ctx, p.node.Ino)
			if err != nil {
				return nil, err
			}
			rest = string(target) + path[len(p.name):]
		case rest == "":
			return p, nil
		case p.exists() != nil:
			return nil, p.exists()
		case !p.dots():
			p.dirs = append(p.dirs, p.node)
		}
		path = rest
	}
}

// step finds the inode of a place. ".." goes back the way that the walk came, so no rename can lead it out of the root.
func (c *call) step(p *place) (err error) {
	if err := c.who.May(p.dir(), inode.MayExec); err != nil {
		return err
	}
	if p.name == ".." {
		if p.dirs = p.dirs[:len(p.dirs)-1]; len(p.dirs) == 0 {
			return ErrEscapes
		}
	}
	if p.dots() {
		p.node = p.dir()
		return nil
	}
	n, err := c.client.Lookup(c.ctx, p.dir().Ino, p.name)
	if err == nil && p.name == inode.TrashName && n.Attr.Flags&inode.Trashed != 0 {
		return syscall.ENOENT // a server would hand out removed files
	}
	if err == nil {
		p.node, err = c.withACL(&n.Attr)
	} else if gone(err) {
		p.node, err = nil, nil
	}
	return err
}

// in returns the call for the tree below a directory.
func (c *call) in(dir inode.Ino) *call {
	below := *c.Root
	below.dir = dir
	return &call{Root: &below, ctx: c.ctx, who: c.who}
}

func (c *call) inode(ino inode.Ino) (*access.Inode, error) {
	n, err := c.client.GetAttr(c.ctx, ino)
	if err != nil {
		return nil, err
	}
	return c.withACL(&n.Attr)
}

// withACL adds the access list, where it has a say for the user.
func (c *call) withACL(a *inode.Attr) (*access.Inode, error) {
	n := &access.Inode{Attr: *a}
	if !access.ListCounts(a) || c.who.Owns(a) {
		return n, nil
	}
	list, err := c.client.GetXattr(c.ctx, a.Ino, inode.XattrAccess)
	if err == nil || errors.Is(err, status.NoAttr) { // it may have a default list only
		n.ACL, err = inode.ParseACL(list)
	}
	return n, err
}
