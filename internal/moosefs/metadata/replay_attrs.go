package metadata

import (
	"slices"

	"github.com/varvefs/varve/inode"
)

const (
	aclModeValid = 0o10000
	xattrRemove  = 3
)

func (r *replay) attr() {
	_, n := r.inode()
	n.Mode, n.Uid, n.Gid = r.args.u16()&0o7777, r.args.u32(), r.args.u32()
	n.Atime, n.Mtime, n.Ctime, n.WinAttr = r.args.u32(), r.args.u32(), r.now, r.args.u8()
	mode := r.args.u16()
	if a, has := r.aclOf(n, accessACL); has && mode&aclModeValid != 0 {
		a.user, a.mask, a.other = mode>>6&7, mode>>3&7, mode&7
		r.setACL(n, accessACL, &a)
	}
}

func (r *replay) times() {
	_, n := r.inode()
	n.Atime, n.Mtime, n.Ctime = r.args.u32(), r.args.u32(), r.args.u32()
}

func (r *replay) access() {
	_, n := r.inode()
	n.Atime = r.now
}

func (r *replay) xattr() {
	_, n := r.inode()
	x := Xattr{string(r.args.bytes()), string(r.args.bytes())}
	list := slices.DeleteFunc(r.storedXattrs(n), func(old Xattr) bool { return old.Name == x.Name })
	if r.args.u8() != xattrRemove && r.expect(len(x.Name) <= 255) {
		list = append(list, x)
	}
	r.storeXattrs(n, list)
	n.Ctime = r.now
}

func (r *replay) acl() {
	_, n := r.inode()
	mode, changed, which := r.args.u16(), r.args.flag(), aclType(r.args.u8()-1)
	a := acl{r.args.u16(), r.args.u16(), r.args.u16(), r.args.u16(), r.args.u16(), r.args.u16(), string(r.args.bytes())}
	if !r.expect(which <= defaultACL && len(a.named) == aclEntry*(int(a.users)+int(a.groups))) {
		return
	}
	if a.isPlain() && (which == accessACL || a.user == noPerm) {
		n.acls[which] = 0
	} else {
		r.setACL(n, which, &a)
	}
	if n.Mode = mode & 0o7777; changed {
		n.Ctime = r.now
	}
}

func (r *replay) quota() {
	ino, _ := r.inode()
	var q Quota
	_, q.Flags, _ = r.args.u8(), r.args.u8(), r.args.u32()
	for i := range q.Soft {
		q.Soft[i], q.Hard[i] = r.args.u64(), r.args.u64()
	}
	if q.Grace = r.args.u32(); q.Flags == 0 {
		delete(r.Quotas, ino)
	} else {
		r.Quotas[ino] = q
	}
}

// The modes of the tools that set something of a tree.
const (
	modeSet = iota
	modeRaise
	modeLower
	modeExchange
	modeRecursive = 4
)

// walk visits an inode and, if deep, all below it, once for each name.
func (r *replay) walk(top Ino, deep bool, visit func(*node)) {
	for stack := []Ino{top}; len(stack) > 0 && !r.misfit; {
		ino := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		if visit(r.node(ino)); deep {
			for _, e := range r.edgesOf(ino) {
				stack = append(stack, e.child)
			}
		}
	}
}

func owns(uid uint32, n *node) bool { return uid == 0 || n.Uid == uid || n.Flags&inode.NoOwner != 0 }

// setTree changes what a user may change, and compares the count with the line's first result.
func (r *replay) setTree(top Ino, uid uint32, mode uint8, change func(*node) bool) {
	var changed uint32
	r.walk(top, mode&modeRecursive != 0, func(n *node) {
		if owns(uid, n) && change(n) {
			n.Ctime = r.now
			changed++
		}
	})
	r.expect(changed == r.results.u32())
}

// wanted reports whether a mode lets a value replace another one.
func wanted(mode uint8, old, value int) bool {
	switch mode &^ modeRecursive {
	case modeRaise:
		return old < value
	case modeLower:
		return old > value
	}
	return true
}

func takesSettings(n *node) bool { return n.Kind.HasClass() && n.Flags&inode.Immutable == 0 }

// setClass raises and lowers by the numbers of the classes, not by their copies.
func (r *replay) setClass() {
	top, _ := r.inode()
	uid, from, to, mode := r.args.u32(), r.args.u8(), r.args.u8(), r.args.u8()
	r.setTree(top, uid, mode, func(n *node) bool {
		if !takesSettings(n) || n.Class == to || mode&^modeRecursive == modeExchange && n.Class != from ||
			!wanted(mode, int(n.Class), int(to)) {
			return false
		}
		n.Class = to
		return true
	})
}

func (r *replay) setTrashTime() {
	top, _ := r.inode()
	uid, hours, mode := r.args.u32(), uint16(min((r.args.u64()+3599)/3600, 1<<16-1)), r.args.u8()
	r.setTree(top, uid, mode, func(n *node) bool {
		if !takesSettings(n) || n.TrashHours == hours || !wanted(mode, int(n.TrashHours), int(hours)) {
			return false
		}
		n.TrashHours = hours
		return true
	})
}

func (r *replay) setFlags() {
	top, _ := r.inode()
	uid, flags, mode := r.args.u32(), inode.Extra(r.args.u8()), r.args.u8()
	r.setTree(top, uid, mode, func(n *node) bool {
		old := n.Flags
		if old&inode.Immutable != 0 && flags&inode.NoOwner != 0 {
			return false
		}
		switch mode &^ modeRecursive {
		case modeRaise:
			n.Flags |= flags
		case modeLower:
			n.Flags &^= flags
		default:
			n.Flags = flags
		}
		if n.Kind != Dir {
			n.Flags &^= inode.NoEntryCache
		}
		return n.Flags != old
	})
}

// archive only matters for the ctime, by which MooseFS counts the age of a file from the clearing of the bit.
func (r *replay) archive() {
	top, _ := r.inode()
	if uid, set := r.args.u32(), r.args.flag(); !set {
		r.walk(top, true, func(n *node) {
			if n.Kind == File && takesSettings(n) && owns(uid, n) {
				n.Ctime = r.now
			}
		})
	}
}
