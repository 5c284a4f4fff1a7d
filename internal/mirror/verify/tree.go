package verify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// listPage is how many names of a directory are in memory.
const listPage = 128

// entry is a path that both sites have.
type entry struct {
	path  string
	attrs pair[inode.Attr]
}

func (c *comparison) inode(e *entry) error {
	a, b := &e.attrs[source], &e.attrs[target]
	if !same(c, e, "kind", "%v", a.Kind, b.Kind) {
		return nil
	}
	if a.Kind != inode.Dir && max(a.Nlink, b.Nlink) > 1 {
		again, odd, err := c.links.meet(pair[uint32]{uint32(a.Ino), uint32(b.Ino)})
		if err != nil || again {
			return err
		}
		if odd != "" {
			c.differs(e.path, "has a hard link only at the "+odd)
		}
	}
	c.count(1, 0)
	c.attributes(e)
	if err := c.xattrs(e); err != nil {
		return err
	}
	switch a.Kind {
	case inode.Dir:
		return c.directory(e)
	case inode.Symlink:
		return c.symlink(e)
	case inode.File:
		if same(c, e, "size", "%d", a.Size, b.Size) {
			return c.file(e)
		}
	}
	return nil
}

// same reports a difference unless two values are equal.
func same[T comparable](c *comparison, e *entry, what, verb string, a, b T) bool {
	if a != b {
		c.differs(e.path, fmt.Sprintf("%s is "+verb+" at the source, "+verb+" at the target", what, a, b))
	}
	return a == b
}

type instant int64

func (t instant) String() string { return time.Unix(0, int64(t)).UTC().Format(time.RFC3339Nano) }

func (c *comparison) attributes(e *entry) {
	a, b := &e.attrs[source], &e.attrs[target]
	same(c, e, "mode", "%04o", a.Mode, b.Mode)
	same(c, e, "owner", "%d", a.Uid, b.Uid)
	same(c, e, "group", "%d", a.Gid, b.Gid)
	same(c, e, "device", "%#x", a.Rdev, b.Rdev)
	same(c, e, "the set of flags", "[%v]", a.Extra, b.Extra)
	same(c, e, "mtime", "%v", instant(a.Mtime), instant(b.Mtime))
	same(c, e, "ctime", "%v", instant(a.Ctime), instant(b.Ctime))
	same(c, e, "btime", "%v", instant(a.Btime), instant(b.Btime))
}

func (c *comparison) symlink(e *entry) error {
	texts, err := both(c, func(ctx context.Context, site int) ([]byte, error) {
		return c.sites[site].Client.Readlink(ctx, e.attrs[site].Ino)
	})
	if err == nil {
		same(c, e, "symbolic link", "%q", string(texts[source]), string(texts[target]))
	}
	return err
}

// xattrs compares the extended attributes, and with them the ACLs.
func (c *comparison) xattrs(e *entry) error {
	if (e.attrs[source].Flags|e.attrs[target].Flags)&inode.HasXattr == 0 {
		return nil
	}
	names, err := both(c, func(ctx context.Context, site int) ([]string, error) {
		list, err := c.sites[site].Client.ListXattr(ctx, e.attrs[site].Ino)
		return slices.Sorted(strings.FieldsFuncSeq(string(list), func(r rune) bool { return r == 0 })), err
	})
	if err != nil {
		return err
	}
	for site := range names {
		for _, name := range names[site] {
			if _, common := slices.BinarySearch(names[1-site], name); !common {
				c.differs(e.path, fmt.Sprintf("has the extended attribute %q only at the %s", name, siteNames[site]))
			} else if site == source {
				c.start(e.path, func() error { return c.xattr(e, name) })
			}
		}
	}
	return nil
}

func (c *comparison) xattr(e *entry, name string) error {
	values, err := both(c, func(ctx context.Context, site int) ([]byte, error) {
		return c.sites[site].Client.GetXattr(ctx, e.attrs[site].Ino, name)
	})
	if err == nil && !bytes.Equal(values[source], values[target]) {
		c.differs(e.path, fmt.Sprintf("the extended attribute %q differs", name))
	}
	return err
}

// directory looks the names of the source up at the target, which is near. It does the reverse only if that has more.
func (c *comparison) directory(e *entry) error {
	var unmatched, pending atomic.Int64
	err := c.list(e, target, func(client.DirEntry) { unmatched.Add(1) }) // then most lookups are cached
	if err != nil {
		return err
	}
	done := func() {
		if pending.Add(-1) == 0 && unmatched.Load() != 0 {
			c.start(e.path, func() error { return c.surplus(e) })
		}
	}
	pending.Add(1)
	err = c.list(e, source, func(d client.DirEntry) {
		pending.Add(1)
		child := path.Join(e.path, d.Name)
		c.start(child, func() error {
			other, err := c.lookup(e, target, d.Name)
			if err != nil {
				return err
			}
			defer done()
			if other == nil {
				return nil
			}
			unmatched.Add(-1)
			return c.inode(&entry{child, pair[inode.Attr]{d.Node.Attr, *other}})
		})
	})
	if err == nil {
		done()
	}
	return err
}

// surplus reports the names that only the target has.
func (c *comparison) surplus(e *entry) error {
	return c.list(e, target, func(d client.DirEntry) {
		c.start(e.path, func() error {
			_, err := c.lookup(e, source, d.Name)
			return err
		})
	})
}

// lookup finds a name that the other site has, or reports its absence and returns nil.
func (c *comparison) lookup(dir *entry, site int, name string) (*inode.Attr, error) {
	n, err := at(c, site, func(ctx context.Context, site int) (client.Node, error) {
		return c.sites[site].Client.Lookup(ctx, dir.attrs[site].Ino, name)
	})
	switch {
	case errors.Is(err, status.NotFound):
		c.differs(path.Join(dir.path, name), "exists only at the "+siteNames[1-site])
		return nil, nil
	case err != nil:
		return nil, err
	}
	return &n.Attr, nil
}

func (c *comparison) list(e *entry, site int, each func(client.DirEntry)) error {
	dir, err := at(c, site, func(ctx context.Context, site int) (*client.Dir, error) {
		return c.sites[site].Client.OpenDir(ctx, e.attrs[site].Ino)
	})
	if err != nil {
		return err
	}
	defer dir.Close()
	for cookie := uint64(0); c.ctx.Err() == nil; {
		page, err := at(c, site, func(ctx context.Context, _ int) (page []client.DirEntry, err error) {
			err = dir.Read(ctx, cookie, func(d client.DirEntry) bool {
				if len(page) == listPage {
					return false
				}
				page = append(page, d)
				return true
			})
			return page, err
		})
		for _, d := range page {
			each(d)
			cookie = d.Cookie
		}
		if err != nil || len(page) < listPage {
			return err
		}
	}
	return c.ctx.Err()
}
