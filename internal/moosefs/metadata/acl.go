package metadata

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/varvefs/varve/inode"
)

// aclType is an index of node.acls: the number in the image, less one.
type aclType uint8

const (
	accessACL aclType = iota
	defaultACL
)

const (
	noPerm    = 0xffff // in place of a mask that the list lacks
	aclHeader = 12
	aclEntry  = 6
)

// acl is a list as in the image.
type acl struct {
	user, group, other, mask uint16
	users, groups            uint16
	named                    string // an ID of 32 bits and rights of 16 for each of them
}

func (a *acl) isPlain() bool { return a.mask == noPerm && a.named == "" }

func parseACL(s string) (acl, bool) {
	if len(s) < aclHeader {
		return acl{}, false
	}
	u16 := func(i int) uint16 { return uint16(s[2*i])<<8 | uint16(s[2*i+1]) }
	return acl{u16(0), u16(1), u16(2), u16(3), u16(4), u16(5), s[aclHeader:]}, true
}

func (t *Tree) setACL(n *node, which aclType, a *acl) {
	b := make([]byte, 0, 128)
	for _, v := range [...]uint16{a.user, a.group, a.other, a.mask, a.users, a.groups} {
		b = binary.BigEndian.AppendUint16(b, v)
	}
	n.acls[which] = t.texts.put(append(b, a.named...))
}

// Mode is the mode that a mount shows. With an access ACL, that has the rights, and Attr.Mode may be out of date.
func (t *Tree) Mode(ino Ino) uint16 {
	n := t.node(ino)
	a, has := parseACL(t.texts.get(n.acls[accessACL]))
	if !has {
		return n.Mode
	}
	if a.mask == noPerm {
		a.mask = a.group
	}
	return n.Mode&0o7000 | a.user&7<<6 | a.mask&7<<3 | a.other&7
}

// linux returns the value of the extended attribute.
func (a *acl) linux() string {
	list := inode.ACL{
		{Tag: inode.ACLUserObj, Perm: a.user & 7, ID: inode.ACLNoID}, {Tag: inode.ACLGroupObj, Perm: a.group & 7, ID: inode.ACLNoID},
		{Tag: inode.ACLOther, Perm: a.other & 7, ID: inode.ACLNoID},
	}
	if a.mask != noPerm {
		list = append(list, inode.ACLEntry{Tag: inode.ACLMask, Perm: a.mask & 7, ID: inode.ACLNoID})
	}
	for i, b := 0, []byte(a.named); len(b) >= aclEntry; i, b = i+1, b[aclEntry:] {
		e := inode.ACLEntry{Tag: inode.ACLUser, Perm: binary.BigEndian.Uint16(b[4:]) & 7, ID: binary.BigEndian.Uint32(b)}
		if i >= int(a.users) {
			e.Tag = inode.ACLGroup
		}
		list = append(list, e)
	}
	slices.SortStableFunc(list, func(x, y inode.ACLEntry) int { return cmp.Or(cmp.Compare(x.Tag, y.Tag), cmp.Compare(x.ID, y.ID)) })
	return string(list.Encode())
}

// Xattr is an extended attribute.
type Xattr struct{ Name, Value string }

// AppendXattrs appends the encoding of a list. Names have at most 255 bytes.
func AppendXattrs(b []byte, list []Xattr) []byte {
	for _, x := range list {
		b = binary.BigEndian.AppendUint32(append(b, byte(len(x.Name))), uint32(len(x.Value)))
		b = append(append(b, x.Name...), x.Value...)
	}
	return b
}

// ParseXattrs reads what AppendXattrs has written.
func ParseXattrs(s string) (list []Xattr) {
	for s != "" {
		name := 5 + int(s[0])
		end := name + int(binary.BigEndian.Uint32([]byte(s[1:5])))
		list, s = append(list, Xattr{s[5:name], s[name:end]}), s[end:]
	}
	return list
}

func (t *Tree) storedXattrs(n *node) []Xattr { return ParseXattrs(t.texts.get(n.xattrs)) }

func (t *Tree) storeXattrs(n *node, list []Xattr) {
	slices.SortFunc(list, func(a, b Xattr) int { return cmp.Compare(a.Name, b.Name) })
	n.xattrs = t.texts.put(AppendXattrs(nil, list))
}

// Xattrs lists the extended attributes as Linux shows them: by their names, and then the ACLs.
func (t *Tree) Xattrs(ino Ino) []Xattr {
	n := t.node(ino)
	list := t.storedXattrs(n)
	for which, stored := range n.acls {
		list = AppendACL(list, n.Kind, aclType(which) == defaultACL, t.texts.get(stored))
	}
	return list
}

// AppendACL appends a list, which is in MooseFS's form, if Linux shows it. MooseFS also stores ACLs for symbolic links,
// which no call can reach.
func AppendACL(list []Xattr, of Kind, isDefault bool, stored string) []Xattr {
	switch a, has := parseACL(stored); {
	case has && isDefault && of == Dir:
		return append(list, Xattr{inode.XattrDefault, a.linux()})
	case has && !isDefault && of != Symlink && !a.isPlain():
		return append(list, Xattr{inode.XattrAccess, a.linux()})
	}
	return list
}
