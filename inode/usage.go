package inode

// What quotas count. The numbers are on disk and on the wire.
const (
	UsedInodes = iota // inodes, each once
	UsedLength        // sizes of files, bytes
	UsedSize          // bytes that are stored, without holes: what du(1) counts
	UsedReal          // the same times the number of copies
	UsageKinds        // how many there are
)

// UsageNames are what people call them.
var UsageNames = [UsageKinds]string{"inodes", "length", "size", "realsize"}

// Usage is what one inode or many together use; UsedInodes ... are its indexes.
type Usage [UsageKinds]uint64

// Add adds o.
func (u *Usage) Add(o *Usage) {
	for i := range u {
		u[i] += o[i]
	}
}

// Sub takes o away; less than nothing is nothing.
func (u *Usage) Sub(o *Usage) {
	for i := range u {
		u[i] -= min(u[i], o[i])
	}
}
