package wire

// Questions about what each file and directory of a tree has. The answer to one with Part comes after
// a moment, with what was done or counted since the last one; its Rest is the From of the next.
const (
	AskSet   = "set"   // TreeArgs; GoalReply
	AskCount = "count" // TreeArgs; GoalReply
	AskPaths = "paths" // PathsArgs; PathsReply

	AskRepair    = "repairfile"  // RepairArgs; RepairReply
	AskSustained = "removedopen" // SustainedArgs; SustainedReply
)

// What AskCount counts, by TreeArgs.Of.
const (
	CountGoals  = "goal"      // how many files and directories have which goal
	CountTrash  = "trashtime" // the same, with seconds
	CountInfo   = "info"      // the sums of what they have: GoalReply.Info
	CountUnique = "unique"    // the same of each inode once, and Real from the copies that exist. It comes in one part
)

// TreeArgs sets or counts something of an inode or of a whole tree. A file is met once for each of its names. A change
// may leave out some by what they have.
type TreeArgs struct {
	GoalArgs
	Of    string  `json:"of,omitempty"`    // what is counted
	Trash *uint32 `json:"trash,omitempty"` // seconds that a removed file is kept; none: the goal is set
	Least *uint32 `json:"least,omitempty"` // change only what has at least this
	Most  *uint32 `json:"most,omitempty"`  // change only what has at most this

	Flags *FlagChange `json:"flags,omitempty"` // of AskSetFlags
}

// PathsArgs asks where an inode is.
type PathsArgs struct {
	Ino   uint64 `json:"ino"`
	Below uint64 `json:"below,omitempty"` // directory from which the paths begin, 0: the root. A mount puts in its own
	User  *Asker `json:"user,omitempty"`  // who asks; a mount puts it in

	// A mount sets these for a number that a user has typed: it may be an st_ino, and one under the option inode32.
	Typed   bool `json:"typed,omitempty"`
	Inode32 bool `json:"inode32,omitempty"`
}

// PathsReply has all paths of an inode, without a slash at either end: of the directory itself the path is empty.
type PathsReply struct {
	Ino   uint64   `json:"ino"`
	Paths []string `json:"paths"`
	// Checked tells a mount that the master has left out what PathsArgs.User could not find. Tools do not see it.
	Checked bool `json:"checked,omitempty"`
}

// RepairArgs asks to make a file readable that has lost chunks. It fails, and changes nothing, while a
// chunkserver or a disk that may have them is away.
type RepairArgs struct {
	Ino   uint64  `json:"ino"`
	Owner *uint32 `json:"owner,omitempty"` // only if it is this user's; a mount puts in who asks
	User  *Asker  `json:"user,omitempty"`  // who asks; a mount puts it in

	// Scrub asks only to read a chunk that has one copy, the first from the index From on, to find its bad blocks. Masters
	// and mounts before 0.5.0 repair the file instead.
	Scrub   bool   `json:"scrub,omitempty"`
	From    uint32 `json:"from,omitempty"`
	Partial bool   `json:"partial,omitempty"` // the tool knows RepairReply.Waits
}

// RepairReply counts chunks, and holes before the last of them.
type RepairReply struct {
	Unchanged uint64 `json:"unchanged"` // there is a copy, or there never was one
	Erased    uint64 `json:"erased"`    // no chunkserver had any, or some of a stripe: that reads as zeros
	Repaired  uint64 `json:"repaired"`  // an older copy counts, or all of a stripe could be computed
	// ZeroedBytes is how much reads as zeros now of the erased chunks that could be read in part. Their rest is kept.
	ZeroedBytes uint64 `json:"zeroed_bytes,omitempty"`
	// Waits stands for status.Again after some chunks were changed: it says why the tool has to ask again for the rest.
	Waits string `json:"waits,omitempty"`

	Scrubbed bool   `json:"scrubbed,omitempty"` // this answers RepairArgs.Scrub
	Next     uint32 `json:"next,omitempty"`     // then the next From; 0: no such chunk was left
}

// SustainedArgs asks for files without a name that mounts have open still.
type SustainedArgs struct {
	Owner *uint32 `json:"owner,omitempty"` // only of this user; a mount puts in who asks, unless it is root
	Root  uint64  `json:"root,omitempty"`  // as in Asker; a mount puts it in
}

// SustainedReply lists at most 10000 of them.
type SustainedReply struct {
	Files []SustainedFile `json:"files"`
}

// SustainedFile takes space until it is closed everywhere.
type SustainedFile struct {
	Ino    uint64   `json:"ino"`
	Uid    uint32   `json:"uid"`
	Size   uint64   `json:"size"`
	Mounts []string `json:"mounts"` // HOST:DIRECTORY
}
