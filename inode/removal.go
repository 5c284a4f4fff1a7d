package inode

// Cause says why a name was removed. It decides whether the name comes back when its directory is restored.
type Cause uint8

// The causes. The numbers are on the wire and on disk: append only.
const (
	Unlinked  Cause = iota // by unlink(2) or rmdir(2)
	Replaced               // by a rename or a snapshot that took the name
	Temporary              // by the thread that had just created the file exclusively, such as a lock file
	Journal                // by the thread that had just created the file, or by SQLite, under a write lock on another one
)

func (c Cause) String() string {
	switch c {
	case Replaced:
		return "replaced"
	case Temporary:
		return "temporary"
	case Journal:
		return "journal"
	}
	return "removed"
}
