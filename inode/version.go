package inode

// Version identifies the contents of one inode: the bytes of a file, the names and cookies of a directory, or the target
// of a symbolic link. Versions have no order, and only those that one process has received can be compared. The zero
// Version says nothing.
type Version uint64

// Matches reports whether what was cached at one version is valid at the other.
func (v Version) Matches(other Version) bool { return v != 0 && v == other }
