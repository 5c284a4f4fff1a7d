package fsys

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"
	"syscall"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
)

// GetXattr returns the value of an extended attribute, or fails with ENODATA.
func (r *Root) GetXattr(ctx context.Context, name, attr string) (value []byte, err error) {
	err = r.on(ctx, "getxattr", name, always, getXattr(attr, &value))
	return value, err
}

// GetXattr is [Root.GetXattr] for an open file.
func (f *File) GetXattr(attr string) (value []byte, err error) {
	err = f.on("getxattr", getXattr(attr, &value))
	return value, err
}

func getXattr(attr string, into *[]byte) func(*call, *access.Inode) error {
	return func(c *call, n *access.Inode) error {
		if err := cmp.Or(checkXattr(attr), c.who.MayGetXattr(n, attr)); err != nil {
			return err
		}
		cached, err := c.client.GetXattr(c.ctx, n.Ino, attr)
		*into = bytes.Clone(cached)
		return err
	}
}

// SetXattr creates or replaces an extended attribute, such as "user.color". An access control list is the attribute
// [inode.XattrAccess] or [inode.XattrDefault], with a value from [inode.ACL.Encode].
func (r *Root) SetXattr(ctx context.Context, name, attr string, value []byte) error {
	return r.on(ctx, "setxattr", name, always, setXattr(attr, value))
}

// SetXattr is [Root.SetXattr] for an open file.
func (f *File) SetXattr(attr string, value []byte) error {
	return f.on("setxattr", setXattr(attr, value))
}

func setXattr(attr string, value []byte) func(*call, *access.Inode) error {
	return func(c *call, n *access.Inode) error {
		switch err := cmp.Or(checkXattr(attr), c.writable()); {
		case err != nil:
			return err
		case attr == inode.XattrDefault && n.Kind != inode.Dir:
			return syscall.EACCES
		case strings.HasPrefix(attr, "user.") && n.Kind != inode.Dir && n.Kind != inode.File:
			return syscall.EPERM
		}
		if err := c.who.MaySetXattr(n, attr, false); err != nil {
			return err
		}
		return c.client.SetXattr(c.ctx, n.Ino, attr, value, 0, inode.IsACL(attr) && !c.who.MayKeepSgid(n.Gid))
	}
}

// RemoveXattr removes an extended attribute.
func (r *Root) RemoveXattr(ctx context.Context, name, attr string) error {
	return r.on(ctx, "removexattr", name, always, func(c *call, n *access.Inode) error {
		err := cmp.Or(checkXattr(attr), c.writable())
		if err != nil || attr == inode.XattrDefault && n.Kind != inode.Dir {
			return err
		}
		if err := c.who.MaySetXattr(n, attr, true); err != nil {
			return err
		}
		return c.client.RemoveXattr(ctx, n.Ino, attr)
	})
}

// ListXattr returns the names of the extended attributes, sorted.
func (r *Root) ListXattr(ctx context.Context, name string) (attrs []string, err error) {
	err = r.on(ctx, "listxattr", name, always, func(c *call, n *access.Inode) error {
		list, err := c.client.ListXattr(ctx, n.Ino)
		for attr := range strings.SplitSeq(string(list), "\x00") {
			if attr != "" && c.who.SeesXattr(attr) {
				attrs = append(attrs, attr)
			}
		}
		return err
	})
	slices.Sort(attrs)
	return attrs, err
}

// checkXattr refuses a name that a mount could not read.
func checkXattr(attr string) error {
	switch space, rest, _ := strings.Cut(attr, "."); {
	case attr == "" || len(attr) > inode.NameMax:
		return syscall.ERANGE
	case space != "user" && space != "trusted" && space != "security" && !inode.IsACL(attr):
		return syscall.EOPNOTSUPP
	case rest == "" || strings.IndexByte(rest, 0) >= 0:
		return syscall.EINVAL
	}
	return nil
}
