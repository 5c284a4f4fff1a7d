package wire

// What a tool may ask about removed files: through the mount on which the directory lies that it
// has open (see Tool), or the master itself. Paths are below that directory, with slashes and
// without one at either end, and as .trash shows them: of several objects that were removed
// under one name, the older ones have the time of their removal in theirs.
const (
	AskTrashList    = "trashlist"    // TrashListArgs; TrashListReply
	AskTrashRestore = "trashrestore" // TrashWorkArgs; TrashWorkReply
	AskTrashPurge   = "trashpurge"   // TrashWorkArgs; TrashWorkReply
	AskTrashFiles   = "trashfiles"   // TrashFilesArgs; TrashFilesReply

	// The same with TrashWorkArgs.Only. Earlier versions would pass over that, and take everything.
	AskTrashRestoreSome = "trashrestoresome"
	AskTrashPurgeSome   = "trashpurgesome"
)

// TrashListArgs chooses what is listed. The zero value of a field asks for everything.
type TrashListArgs struct {
	Ino    uint64     `json:"ino"`            // directory below which things were removed; a mount puts in what is open
	User   *Asker     `json:"user,omitempty"` // none: the master's operator; a mount puts in whose process asks
	Path   string     `json:"path,omitempty"` // only this and what is below it
	Name   string     `json:"name,omitempty"` // only names that match this pattern, as in path.Match
	Owner  *uint32    `json:"owner,omitempty"`
	Kind   string     `json:"kind,omitempty"`   // as in TrashEntry
	After  int64      `json:"after,omitempty"`  // removed at this time or later, nanoseconds since 1970
	Before int64      `json:"before,omitempty"` // removed before this time
	At     int64      `json:"at,omitempty"`     // only what existed at this time
	Inside bool       `json:"inside,omitempty"` // also each thing in directories that were removed as a whole
	Max    int        `json:"max,omitempty"`    // entries of the answer, at most 1000
	From   []DirPlace `json:"from,omitempty"`   // go on: the Next of the last answer to the same question
}

// TrashListReply is a part of the list. It may have no entries and a Next all the same.
type TrashListReply struct {
	Entries []TrashEntry `json:"entries"`
	Next    []DirPlace   `json:"next,omitempty"` // none: that was all
}

// TrashEntry is one removed object.
type TrashEntry struct {
	Ino     uint64 `json:"ino"`
	Path    string `json:"path"`
	Was     string `json:"was,omitempty"` // its last name where it was, if that is not the one in Path
	Kind    string `json:"kind"`          // file, directory, symlink, other
	Mode    uint32 `json:"mode"`          // 07777
	Uid     uint32 `json:"uid"`
	Gid     uint32 `json:"gid"`
	Size    uint64 `json:"size"`    // of a directory: the sizes of all files in it
	Inodes  uint64 `json:"inodes"`  // 1, and of a directory what is in it
	Removed int64  `json:"removed"` // nanoseconds since 1970
	Expires int64  `json:"expires"` // when it is given up, unless space runs out before
	Open    bool   `json:"open,omitempty"`
	Link    uint64 `json:"link,omitempty"`  // of a name of a file that had others: the number that means this name alone
	Cause   string `json:"cause,omitempty"` // removed, replaced, temporary or journal
	// Who removed it, as far as that is known.
	ByUid     *uint32 `json:"by_uid,omitempty"`
	ByPid     uint32  `json:"by_pid,omitempty"`
	ByCommand string  `json:"by_command,omitempty"`
	ByHost    string  `json:"by_host,omitempty"`
	ByMount   string  `json:"by_mount,omitempty"`
}

// TrashWorkArgs says what to restore or to purge: by path, by inode, or all that was removed below
// the directory. The whole question must fit into ToolBuffer.
type TrashWorkArgs struct {
	Ino   uint64   `json:"ino"`            // as in TrashListArgs
	User  *Asker   `json:"user,omitempty"` // as in TrashListArgs
	Paths []string `json:"paths,omitempty"`
	Inos  []uint64 `json:"inos,omitempty"` // from anywhere in the trash of the mount
	All   bool     `json:"all,omitempty"`
	// Into restores into the directory itself instead of where things were. Then all that is
	// restored is named in Inos, since Ino says where it goes.
	Into bool `json:"into,omitempty"`
	// Only says which of the entries there are meant; nil: of each path the newest.
	Only *TrashChoice `json:"only,omitempty"`
	// Call is any number that tells this question, with its repetitions for More, from others with the same arguments.
	Call uint64 `json:"call,omitempty"`
	// Continues repeats Paused of the last answer. A master that has lost its place then refuses to begin again.
	Continues bool `json:"continues,omitempty"`
}

// TrashChoice chooses entries as the fields of TrashListArgs do.
type TrashChoice struct {
	Name   string  `json:"name,omitempty"`
	Owner  *uint32 `json:"owner,omitempty"`
	Kind   string  `json:"kind,omitempty"`
	After  int64   `json:"after,omitempty"`
	Before int64   `json:"before,omitempty"`
	At     int64   `json:"at,omitempty"`
	Every  bool    `json:"every,omitempty"` // older versions and temporary files, too
}

// TrashWorkReply says how far it is. It comes after a moment though there may be more to do: then
// More is set, and the same question is asked again without the first Done of its Paths and Inos,
// which are counted in this order.
type TrashWorkReply struct {
	Done   int         `json:"done"`
	More   bool        `json:"more,omitempty"`
	Inodes uint64      `json:"inodes"` // restored or purged since the last answer
	Bytes  uint64      `json:"bytes"`  // the sizes of their files
	Items  []TrashItem `json:"items,omitempty"`
	// Left is how many inodes stay in the trash at these paths: older versions, and what others removed.
	Left uint64 `json:"left,omitempty"`
	// Partial is how many directories came back without files that had been given up.
	Partial uint64 `json:"partial,omitempty"`
	// Paused says that the work on the next path or inode has begun: see TrashWorkArgs.Continues.
	Paused bool `json:"paused,omitempty"`
}

// TrashItem says what became of something that was restored, or why nothing could be done with it.
type TrashItem struct {
	Path  string `json:"path,omitempty"` // as in the question; one of these two
	Ino   uint64 `json:"ino,omitempty"`
	To    string `json:"to,omitempty"`    // where it is now, below the directory; it may have got another name, as in main (1).c
	Error string `json:"error,omitempty"` // text for people
	Code  uint32 `json:"code,omitempty"`  // the same for programs: a status.Code
}

// TrashFilesArgs asks for what is in the trash but directories, by number, as the mount of removed files shows it.
type TrashFilesArgs struct {
	Inos  []uint64 `json:"inos,omitempty"`  // only these
	Parts uint32   `json:"parts,omitempty"` // else only those whose number leaves Part when it is divided by this; 0: all
	Part  uint32   `json:"part,omitempty"`
	From  uint32   `json:"from,omitempty"` // go on: the Next of the last answer to the same question
}

// TrashFilesReply is a part of the list. It may have no files and a Next all the same.
type TrashFilesReply struct {
	Files []TrashFile `json:"files"`
	Next  uint32      `json:"next,omitempty"` // 0: that was all
}

// TrashFile is one of them. Times are nanoseconds since 1970.
type TrashFile struct {
	Ino    uint64 `json:"ino"`
	Home   string `json:"home"` // path from the root, without a slash before it, where it is restored to
	Dir    uint64 `json:"dir"`  // directory of the trash that has it
	Name   string `json:"name"` // there
	Mode   uint32 `json:"mode"` // 07777
	Uid    uint32 `json:"uid"`
	Gid    uint32 `json:"gid"`
	Size   uint64 `json:"size"`
	Blocks uint64 `json:"blocks"` // of 512 bytes
	Atime  int64  `json:"atime"`
	Mtime  int64  `json:"mtime"`
	Ctime  int64  `json:"ctime"`
}

// TrashStatus sums up all that is in the trash. It is among the inodes and the used space of the cluster.
type TrashStatus struct {
	Inodes uint64 `json:"inodes"`
	Bytes  uint64 `json:"bytes"` // the sizes of its files
	Real   uint64 `json:"real"`  // with all copies
}
