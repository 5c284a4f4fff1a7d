package wire

// AskCompare is the question with CompareArgs and CompareReply. It needs ReadOnlySnapshots.
const AskCompare = "compare"

// MaxCompared is how many names a CompareArgs or a CopyArgs may have.
const MaxCompared = 256

// CompareArgs asks for names in a directory and, if one is given, for the same names in a directory of a snapshot.
type CompareArgs struct {
	Asker
	Dir    uint64   `json:"dir,omitempty"`
	Ticket uint64   `json:"ticket,omitempty"` // of the directory in the snapshot
	Old    uint64   `json:"old,omitempty"`    // instead
	Names  []string `json:"names"`            // "." is the directory itself
}

// CompareReply has an entry for each name, in their order.
type CompareReply struct {
	Entries []Compared `json:"entries"`
}

// Compared is what a name leads to on both sides.
type Compared struct {
	Is  ComparedInode `json:"is"`
	Was ComparedInode `json:"was"`
	// Alike: kind, mode, owners, mtime and extended attributes are equal, and the contents of all but directories.
	Alike bool `json:"alike,omitempty"`
}

// ComparedInode is zero where there is no such name.
type ComparedInode struct {
	Ino   uint64 `json:"ino,omitempty"`
	Kind  uint8  `json:"kind,omitempty"` // an inode.Kind
	Links uint32 `json:"links,omitempty"`
	Trash uint32 `json:"trash,omitempty"` // seconds
}
