package state

import "github.com/varvefs/varve/inode"

// acl reads an access control list of an inode, nil: there is none.
func (s *State) acl(slot uint32, name string) inode.ACL {
	value, _ := s.xattr(slot, name)
	a, err := inode.ParseACL(value)
	if err != nil {
		panic("BUG: an access control list that cannot be read was stored")
	}
	return a
}

// chmodACL makes an inode's access list follow its mode.
func (s *State) chmodACL(slot uint32) {
	if a := s.acl(slot, inode.XattrAccess); a != nil {
		a.Chmod(s.inodes.at(slot).perm())
		s.setXattr(slot, inode.XattrAccess, a.Encode())
	}
}

// Permissions gives what decides on access to an inode: its attributes, but for those that take time to find (blocks,
// the flags HasQuota and Trashed), and its access list.
func (s *State) Permissions(ino inode.Ino) (inode.Attr, inode.ACL, bool) {
	if ino.IsSnapDir() {
		a, ok := s.Attr(ino)
		return a, nil, ok
	}
	slot := s.readable(ino)
	if slot == 0 {
		return inode.Attr{}, nil, false
	}
	a := s.common(slot)
	if a.Flags&inode.HasACL == 0 {
		return a, nil, true
	}
	return a, s.acl(slot, inode.XattrAccess), true
}
