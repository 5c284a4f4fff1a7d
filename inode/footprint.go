package inode

// Footprint is what makes an inode take more of a master's memory than others do.
type Footprint struct {
	Links      int // of anything but a directory
	Xattrs     int // extended attributes, with access lists
	XattrBytes int // the sum of their XattrSize
}

// What counts in quotas as one more inode.
const (
	LinksPerInode      = 64
	XattrBytesPerInode = 8 << 10
)

// XattrSize is what an extended attribute counts, given the lengths of its name and its value.
func XattrSize(name, value int) int {
	const record = 32
	return record + name + value
}

// ExtraInodes is how many inodes quotas count beside the inode itself.
func (f Footprint) ExtraInodes() uint64 {
	return uint64(f.Links/LinksPerInode + f.XattrBytes/XattrBytesPerInode)
}
