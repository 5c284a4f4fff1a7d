package client

import (
	"bytes"
	"slices"
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Limits of the xattrCache of one inode.
const (
	maxXattrs     = 16
	maxXattrBytes = 4 << 10
)

// xattrCache holds extended attributes of one inode under capability R, guarded by node.mu. The flags of the inode
// summarize them, so some methods take its attributes.
type xattrCache struct {
	values  map[string][]byte // nil value: absent
	names   []byte            // each ended by a zero byte, in the master's order
	listed  bool              // names is valid
	partial bool              // the last list has not brought all values, so it is not worth another request
	// written sums up inode.XattrSize of the local changes since the inode had no attributes; 0: there may be others.
	written int32
	edits   uint64 // counts local changes: a reply to a request from before one is out of date
}

// asyncXattrBytes bounds xattrCache.written. The master compares an async operation with a state that may still have
// the attributes from before a removal, and refuses none while both are below inode.XattrBytesPerInode together.
const asyncXattrBytes = inode.XattrBytesPerInode/2 - 1

// fits reports whether all names are known, and no limit or quota can refuse so many bytes more.
func (x *xattrCache) fits(a *inode.Attr, more int) bool {
	if a.Flags&inode.HasXattr == 0 {
		return more <= asyncXattrBytes
	}
	return x.written > 0 && int(x.written)+more <= asyncXattrBytes
}

// xattr returns what is known of an attribute; a nil value: it does not exist. mu is held.
func (n *node) xattr(name string) (value []byte, known bool) {
	if !n.known || !n.can(inode.R) && !n.can(inode.S) { // the kernel asks for capabilities before a write
		return nil, false
	}
	return n.xattrs.get(&n.attr, name)
}

func (x *xattrCache) get(a *inode.Attr, name string) (value []byte, known bool) {
	if !a.MayHaveXattr(name) {
		return nil, true
	}
	value, known = x.values[name]
	return value, known || x.listed && !x.has(a, name)
}

// complete reports whether all names are known.
func (x *xattrCache) complete(a *inode.Attr) bool { return x.listed || a.Flags&inode.HasXattr == 0 }

// has reports whether a name is among the known ones.
func (x *xattrCache) has(a *inode.Attr, name string) bool {
	return a.Flags&inode.HasXattr != 0 && slices.Contains(strings.Split(string(x.names), "\x00"), name)
}

// store caches a value, or that the attribute does not exist.
func (x *xattrCache) store(name string, value []byte, exists bool) {
	if x.values == nil {
		x.values = make(map[string][]byte)
	}
	if len(x.values) >= maxXattrs {
		clear(x.values)
	}
	switch {
	case !exists:
		x.values[name] = nil
	case len(value) <= maxXattrBytes:
		x.values[name] = append([]byte{}, value...)
	default:
		delete(x.values, name)
	}
}

// storeList caches the master's list of names, and the values that have come with it.
func (x *xattrCache) storeList(names []byte, values []wire.ListedXattr) {
	if len(names) <= maxXattrBytes {
		x.names, x.listed = names, true
	}
	x.partial = len(values) < bytes.Count(names, []byte{0})
	if len(x.values)+len(values) > maxXattrs {
		clear(x.values) // else store would drop some of the new ones
	}
	for _, v := range values {
		x.store(v.Name, v.Value, true)
	}
}

// set applies a local setxattr. The cache must be complete.
func (x *xattrCache) set(a *inode.Attr, name string, value []byte) {
	if a.Flags&inode.HasXattr == 0 {
		x.written = 0
	}
	x.written += int32(inode.XattrSize(len(name), len(value)))
	if !x.has(a, name) {
		x.setNames(a, append(x.list(a), name))
	}
	x.store(name, value, true)
}

// remove applies a local removexattr. The cache must be complete.
func (x *xattrCache) remove(a *inode.Attr, name string) {
	x.setNames(a, slices.DeleteFunc(x.list(a), func(s string) bool { return s == name }))
	delete(x.values, name)
}

func (x *xattrCache) list(a *inode.Attr) []string {
	if a.Flags&inode.HasXattr == 0 {
		return nil
	}
	return strings.FieldsFunc(string(x.names), func(r rune) bool { return r == 0 })
}

// setNames replaces all names, and the flags that follow from them.
func (x *xattrCache) setNames(a *inode.Attr, names []string) {
	slices.Sort(names)
	x.names, x.listed = nil, true
	a.Flags &^= inode.HasXattr | inode.HasACL | inode.HasCaps
	for _, name := range names {
		x.names = append(append(x.names, name...), 0)
		a.Flags |= inode.XattrFlags(name)
	}
}

// dropCaps removes the file capabilities, whose flag is cleared already.
func (x *xattrCache) dropCaps(a *inode.Attr) {
	if x.listed {
		x.remove(a, inode.XattrCaps)
	}
	delete(x.values, inode.XattrCaps)
}

// chmod adapts the access ACL to a new mode.
func (x *xattrCache) chmod(mode uint32) {
	acl, _ := inode.ParseACL(x.values[inode.XattrAccess])
	delete(x.values, inode.XattrAccess)
	if acl != nil {
		acl.Chmod(mode)
		x.values[inode.XattrAccess] = acl.Encode()
	}
}

// invalidate drops one value, and the list of names.
func (x *xattrCache) invalidate(name string) {
	delete(x.values, name)
	x.names, x.listed, x.written = nil, false, 0
}

// clear drops everything.
func (x *xattrCache) clear() { *x = xattrCache{edits: x.edits + 1} }
