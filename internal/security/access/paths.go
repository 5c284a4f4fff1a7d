package access

import (
	"strings"

	"github.com/varvefs/varve/inode"
)

// NoOwner is a number that no user or group has.
const NoOwner = 1<<32 - 1

// Namer finds the paths of inodes.
type Namer interface {
	// PathOf returns the absolute path of an inode's first name; "" if it has none.
	PathOf(ino inode.Ino) string
}

// Inspect checks that the caller may learn where an inode's data lies, or how much is below it: the caller could open
// it, or owns it and could change its mode. A missing inode passes, so that the request itself reports the error.
func (c *Caller) Inspect(ino inode.Ino) error {
	if a, _, ok := c.Tree.Permissions(ino); !ok || c.Owns(&a) {
		return nil
	}
	return c.Read(ino)
}

// Paths lists up to limit absolute paths of an inode that the caller could find: below the root of the mount, in a
// directory that the caller can enter and list.
func (c *Caller) Paths(names Namer, ino inode.Ino, limit int) (paths []string) {
	if a, _, _ := c.Tree.Permissions(ino); ino == c.Top() && a.Kind == inode.Dir {
		return []string{names.PathOf(ino)}
	}
	all := c.Top() == inode.Root && c.Capable(CapDACOverride) // includes paths in the trash
	c.Tree.Names(ino, func(dir inode.Ino, name string) {
		if len(paths) < limit && (all || c.Enter(dir) == nil && c.List(dir) == nil) {
			if path := names.PathOf(dir); path != "" {
				paths = append(paths, strings.TrimSuffix(path, "/")+"/"+name)
			}
		}
	})
	return paths
}

// Show turns an absolute path into the one that the caller may see: relative to Fence, and "" outside it.
func (c *Caller) Show(names Namer, path string) string {
	if c.Fence == 0 {
		return path
	}
	fence := names.PathOf(c.Fence)
	if rest, ok := strings.CutPrefix(path+"/", fence+"/"); ok && fence != "" && path != "" {
		return "/" + strings.TrimSuffix(rest, "/")
	}
	return ""
}
