package wire

// What an operator asks to see beyond Status. A master that does not lead passes these questions on
// to the leader. Each has an address on the web page's port: GET /api/NAME, with the arguments as in
// /api/locks?from=1000. Lists come in parts: more come when it is asked for those from Next on,
// unless that is 0.
const (
	AskMissing    = "missing"    // PartArgs; MissingList
	AskOpenFiles  = "openfiles"  // OpenFilesArgs; OpenFileList
	AskLocks      = "locks"      // PartArgs; LockList
	AskOperations = "operations" // no arguments; OperationList
	AskTop        = "top"        // no arguments; Top. Mounts tell the details while somebody asks
	AskHistory    = "history"    // HistoryArgs; History
)

// AskPast is what masters ask each other, to have all that AskHistory tells.
const AskPast = "past"

// Orders beside them.
const (
	AskMaintain   = "maintain"   // MaintainArgs; ForgetReply with the chunkserver
	AskEndSession = "endsession" // SessionArgs; the same, when the session has ended
)

// Problem is one of Status.Problems, with what an operator needs to get rid of it.
type Problem struct {
	Kind    string `json:"kind"`              // a word for scripts, as in "disk-failed"
	Level   string `json:"level"`             // one of the levels below
	Text    string `json:"text"`              // as in Status.Problems
	Remedy  string `json:"remedy,omitempty"`  // what to do, in a sentence or two; none: wait
	Command string `json:"command,omitempty"` // for a shell on a host of the cluster, ready to be run
	Server  string `json:"server,omitempty"`  // identity of the chunkserver that it is about
	Disk    string `json:"disk,omitempty"`    // path of its disk
}

// Levels of problems, and of Status.Safe, from bad to good.
const (
	LevelLost    = "lost"    // some data has no copy that can be read
	LevelRisk    = "risk"    // the loss of one more disk, server or host may lose data, or data cannot be written
	LevelWarning = "warning" // nothing is in danger, yet something wants attention
	LevelNote    = "note"    // nothing is to be done now; its remedy says whether it passes by itself
	LevelGood    = "good"    // of Status.Safe: every chunk has all its copies
	LevelUnknown = "unknown" // of Status.Safe: nobody can tell; no master leads, or it still counts
)

// RepairStatus is how far the cluster is with bringing all chunks to their copies. Without anything to do there is none.
type RepairStatus struct {
	Chunks uint64  `json:"chunks"`          // that are still to be copied
	Bytes  uint64  `json:"bytes"`           // about so many
	Rate   uint64  `json:"bytes_rate"`      // copied in a second, lately
	Left   float64 `json:"seconds_left"`    // at that rate; below 0: nobody can tell
	Waits  string  `json:"waits,omitempty"` // why nothing is copied, if that is so

	ChunkRate float64 `json:"chunks_rate,omitempty"` // copies made in a second, lately
}

// ClassStatus is a storage class: 1 to 9 are that many copies anywhere.
type ClassStatus struct {
	Name   string `json:"name"`
	Goal   uint8  `json:"goal"`
	Files  uint64 `json:"files"`
	Dirs   uint64 `json:"dirs"`
	Chunks uint64 `json:"chunks"`
	Under  uint64 `json:"under_goal"`
	Gone   uint64 `json:"missing"`
	Can    bool   `json:"can_be_met"` // there are chunkservers enough

	Code  string `json:"code,omitempty"`  // of the state keep, as in "ec(4,2)"
	Coded uint64 `json:"coded,omitempty"` // of Chunks: erasure-coded

	Survives *Survives `json:"survives,omitempty"` // nil: it has no chunks, or they are still being counted
}

// Survives is what may be lost beyond what is away already, by where the chunks of a class are now.
type Survives struct {
	Hosts int  `json:"hosts"` // any so many
	Rack  bool `json:"rack"`  // or any one rack
}

// LoadStatus is what a disk did lately.
type LoadStatus struct {
	Minute DiskWork `json:"minute"`
	Hour   DiskWork `json:"hour"`
	Day    DiskWork `json:"day"`
}

// DiskWork sums up a time: the last minute, hour or day, or as much of it as was seen.
type DiskWork struct {
	Seconds      float64 `json:"seconds"` // that were seen
	Reads        uint64  `json:"reads"`
	Writes       uint64  `json:"writes"`
	Syncs        uint64  `json:"syncs"`
	ReadBytes    uint64  `json:"read_bytes"`
	WriteBytes   uint64  `json:"write_bytes"`
	ReadSeconds  float64 `json:"read_seconds"` // that all of them took together
	WriteSeconds float64 `json:"write_seconds"`
	SyncSeconds  float64 `json:"sync_seconds"`
	ReadLongest  float64 `json:"read_longest_seconds"`
	WriteLongest float64 `json:"write_longest_seconds"`
	SyncLongest  float64 `json:"sync_longest_seconds"`
}

// PartArgs says where a list goes on.
type PartArgs struct {
	From uint64 `json:"from,omitempty"`
}

// MissingList names chunks that have no usable copy, and the files that they are part of.
type MissingList struct {
	Chunks []MissingChunk `json:"chunks"`
	Next   uint64         `json:"next,omitempty"`
}

// MissingChunk is one of them, in one file. A chunk that files share has an entry for each, one after the other.
type MissingChunk struct {
	ID     string   `json:"id"`
	Ino    uint64   `json:"ino"`
	Index  uint32   `json:"index"`            // in the file
	Paths  []string `json:"paths"`            // the names of the file, at most 16; none: it was removed
	Why    string   `json:"why"`              // no-copy; wrong-version: there are only old copies; damaged: parts can be read; WhyFewParts; WhyNewer
	Server string   `json:"server,omitempty"` // identity of a chunkserver that is away or still reporting and may have it, or that of Disk
	Disk   string   `json:"disk,omitempty"`   // path of a disk that is away and may have it

	// More is how many further files have the chunk and are not listed: at most 5,000 are.
	More uint64 `json:"more_files,omitempty"`
}

// OpenFilesArgs asks for the files that one mount has open, or all.
type OpenFilesArgs struct {
	Session string `json:"session,omitempty"`
	From    uint64 `json:"from,omitempty"`
}

// OpenFileList has what the master knows of open files: a file that one mount alone uses may be missing.
type OpenFileList struct {
	Files []OpenFile `json:"files"`
	Next  uint64     `json:"next,omitempty"`
}

// OpenFile is one file in one mount.
type OpenFile struct {
	Session string   `json:"session"`
	Ino     uint64   `json:"ino"`
	Paths   []string `json:"paths"`             // at most 16; none: it was removed
	Removed bool     `json:"removed,omitempty"` // and stays until it is closed
	Writes  bool     `json:"writes,omitempty"`  // chunks of it are open for writing
}

// LockList has the advisory locks that are held, and those that are waited for.
type LockList struct {
	Locks   []LockInfo `json:"locks"`
	Next    uint64     `json:"next,omitempty"`
	LeftOut uint64     `json:"left_out,omitempty"` // locks of files that have more than a thousand
}

// LockInfo is one lock.
type LockInfo struct {
	Session string `json:"session"`
	Ino     uint64 `json:"ino"`
	Path    string `json:"path"`
	Kind    string `json:"kind"` // flock, posix
	Type    string `json:"type"` // shared, exclusive
	Owner   uint64 `json:"owner"`
	Pid     uint32 `json:"pid"`
	Start   uint64 `json:"start"`
	End     uint64 `json:"end"` // the last byte
	Waits   bool   `json:"waits,omitempty"`
}

// OperationList says how often programs called what, by mount. Mounts count them.
type OperationList struct {
	Names  []string          `json:"names"` // of the columns of This and Last
	Mounts []MountOperations `json:"mounts"`
}

// MountOperations are those of one mount, in the hour by the clock that has begun, and in the one before it.
type MountOperations struct {
	Session string   `json:"session"`
	This    []uint64 `json:"this_hour"`
	Last    []uint64 `json:"last_hour"`
}

// Top is who uses the cluster right now. All lists have the busiest first, and at most 50 entries.
type Top struct {
	Seconds float64    `json:"seconds"` // over which the rates were taken; 0: the mounts have not told yet, ask again
	Mounts  []TopEntry `json:"mounts"`
	Users   []TopEntry `json:"users"`
	Servers []TopEntry `json:"servers"`
	Files   []TopEntry `json:"files"`
	Limited []Limited  `json:"limited,omitempty"` // all credentials with limits, by name
}

// TopEntry has rates of one second.
type TopEntry struct {
	Name    string `json:"name"`              // of a mount HOST:MOUNTPOINT, of a user the number, of a chunkserver the address, of a file the path
	User    string `json:"user,omitempty"`    // the name of a user, if the leader's host knows it
	Session string `json:"session,omitempty"` // of a mount, or the one through which a file is used
	Ino     uint64 `json:"ino,omitempty"`
	Ops     uint64 `json:"ops_rate"`
	Read    uint64 `json:"read_bytes_rate"`
	Written uint64 `json:"write_bytes_rate"`
}

// HistoryArgs asks for figures of the past.
type HistoryArgs struct {
	Of   string `json:"of,omitempty"`   // "" or "cluster"; the identity of a chunkserver; that, "/" and the path of one of its disks
	Span string `json:"span,omitempty"` // hour (the default: a value for each second), day (minute), month (30 minutes), years (day)
}

// History has one value of each series for each step, the oldest first, up to End.
type History struct {
	Of     string   `json:"of"`
	Step   float64  `json:"step_seconds"`
	End    int64    `json:"end"` // nanoseconds since 1970
	Series []Series `json:"series"`
}

// Series is one figure over time.
type Series struct {
	Name   string     `json:"name"`   // as in "read_bytes_rate"
	Unit   string     `json:"unit"`   // bytes, bytes/s, 1/s, seconds, share (0 to 1), or "" for a number of things
	Values []*float64 `json:"values"` // null: not known
}

// MaintainArgs says whether a chunkserver (its identity or address) is in maintenance: while it is away nobody
// copies what it has, as long as other copies are left.
type MaintainArgs struct {
	Server  string  `json:"server"`
	On      bool    `json:"on"`
	Seconds float64 `json:"seconds,omitempty"` // after which it ends by itself; 0: it does not
}

// SessionArgs names a mount's session.
type SessionArgs struct {
	Session string `json:"session"`
	Force   bool   `json:"force,omitempty"` // even if its mount is connected
}
