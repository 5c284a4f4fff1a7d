package client

import (
	"slices"
	"strings"

	"github.com/varvefs/varve/inode"
)

// What is kept of extended attributes for one inode.
const (
	maxXattrs     = 16
	maxXattrBytes = 4 << 10
)

// xattr returns what is known of an attribute; a nil value: it does not exist. mu is held.
func (n *node) xattr(name string) (value []byte, known bool) {
	if !n.known || !n.can(inode.R) {
		return nil, false
	}
	if !n.attr.MayHaveXattr(name) {
		return nil, true
	}
	value, known = n.xattrs[name]
	return value, known || n.listed && !n.hasXattr(name)
}

// hasXattr says whether a name is among those that are known. mu is held.
func (n *node) hasXattr(name string) bool {
	return n.attr.Flags&inode.HasXattr != 0 && slices.Contains(strings.Split(string(n.xnames), "\x00"), name)
}

// putXattr notes a value. All names must be known. mu is held.
func (n *node) putXattr(name string, value []byte) {
	if !n.hasXattr(name) {
		n.setXattrNames(append(n.xattrNames(), name))
	}
	if n.xattrs == nil {
		n.xattrs = make(map[string][]byte)
	}
	if len(n.xattrs) >= maxXattrs {
		clear(n.xattrs)
	}
	if delete(n.xattrs, name); len(value) <= maxXattrBytes {
		n.xattrs[name] = append([]byte{}, value...)
	}
}

// takeXattr notes that an attribute is no more. All names must be known. mu is held.
func (n *node) takeXattr(name string) {
	n.setXattrNames(slices.DeleteFunc(n.xattrNames(), func(s string) bool { return s == name }))
	delete(n.xattrs, name)
}

// xattrNames are the names that are known. mu is held.
func (n *node) xattrNames() []string {
	if n.attr.Flags&inode.HasXattr == 0 {
		return nil
	}
	return strings.FieldsFunc(string(n.xnames), func(r rune) bool { return r == 0 })
}

// setXattrNames notes all names, which come in the master's order. mu is held.
func (n *node) setXattrNames(names []string) {
	slices.Sort(names)
	n.xnames, n.listed = nil, true
	n.attr.Flags &^= inode.HasXattr | inode.HasACL | inode.HasCaps
	for _, name := range names {
		n.xnames = append(append(n.xnames, name...), 0)
		n.attr.Flags |= inode.XattrFlags(name)
	}
}

// lostCaps notes that the file capabilities are gone, as the flags say already. mu is held.
func (n *node) lostCaps() {
	if n.listed {
		n.takeXattr(inode.XattrCaps)
	}
	delete(n.xattrs, inode.XattrCaps)
}

// chmodACL has the access list follow the mode. mu is held.
func (n *node) chmodACL() {
	acl, _ := inode.ParseACL(n.xattrs[inode.XattrAccess])
	delete(n.xattrs, inode.XattrAccess)
	if acl != nil {
		acl.Chmod(n.attr.Mode)
		n.xattrs[inode.XattrAccess] = acl.Encode()
	}
}

// forgetXattrs forgets names and values of extended attributes. mu is held.
func (n *node) forgetXattrs() {
	n.xattrs, n.xnames, n.listed = nil, nil, false
	n.xedits++
}
