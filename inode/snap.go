package inode

// SnapDirName is the directory that has the snapshots of the one that it is in. No listing has it.
const SnapDirName = ".snapshot"

// SnapID numbers the snapshots of a cluster in the order in which they were taken, from 1.
type SnapID uint32

// The number of an inode in a snapshot has the bits 63 and 62, the SnapID, and the low half of the living inode's
// number. That of a SnapDirName has bit 61, too, and the rest of its directory's number.
const (
	snapBits    Ino = 0b110 << 61
	snapDirBits Ino = 0b111 << 61

	// MaxSnapID is the highest SnapID.
	MaxSnapID SnapID = 1<<29 - 1
)

// In returns the number that a living inode, or one of any snapshot, has in a snapshot.
func (i Ino) In(id SnapID) Ino { return snapBits | Ino(id)<<32 | Ino(uint32(i)) }

// Snap returns the snapshot that an inode is in, or 0.
func (i Ino) Snap() SnapID {
	if i&snapDirBits != snapBits {
		return 0
	}
	return SnapID(i>>32) & MaxSnapID
}

// SnapDir returns the number of the SnapDirName of a living directory.
func (i Ino) SnapDir() Ino { return i | snapDirBits }

// IsSnapDir reports whether an inode is a SnapDirName.
func (i Ino) IsSnapDir() bool { return i&snapDirBits == snapDirBits }

// ReadOnly reports whether an inode is a SnapDirName, or below one.
func (i Ino) ReadOnly() bool { return i&snapBits == snapBits }

// SnapRoot is the flag of a directory that has snapshots or a schedule, and cannot be removed. In a snapshot it marks
// the directory that this was taken of.
const SnapRoot uint8 = 1 << 5

// MirrorRoot is the flag of the directory that shows a mirror. Masters of 0.6.0 and earlier do not set it.
const MirrorRoot uint8 = 1 << 4
