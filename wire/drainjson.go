package wire

// The questions about drains. A drain moves all copies off a disk or a chunkserver, so that it can be removed.
const (
	AskDrain     = "drain"     // DrainArgs; DrainStatus, when the changelog has the beginning or the cancellation
	AskDrains    = "drains"    // no arguments; DrainsReply
	AskDiskFiles = "diskfiles" // DiskFilesArgs; DiskFileList
)

// DrainArgs begins or cancels a drain. To begin one that is under way changes nothing.
type DrainArgs struct {
	Server string `json:"server"`         // identity or address
	Disk   string `json:"disk,omitempty"` // identity, as in DiskStatus; none: the whole chunkserver
	Cancel bool   `json:"cancel,omitempty"`
	Force  bool   `json:"force,omitempty"` // begin it though the rest has no room, or cannot meet a class
}

// The states of a drain.
const (
	DrainRunning   = "draining"  // it must not be removed yet
	DrainRemovable = "removable" // no chunk needs it
	DrainRemoved   = "removed"   // it was removable, and is gone; it can be forgotten
	DrainCancelled = "cancelled" // only in the answer to a cancellation
)

// DrainStatus is the drain of a disk or of a chunkserver.
type DrainStatus struct {
	Server string `json:"server"` // identity
	Addr   string `json:"addr"`
	Disk   string `json:"disk,omitempty"` // identity; none: the whole chunkserver
	Path   string `json:"path,omitempty"`
	State  string `json:"state"`

	By     string `json:"by,omitempty"`
	Marked bool   `json:"marked,omitempty"` // it comes from a * in the chunkserver's settings
	Since  int64  `json:"since"`
	Ended  int64  `json:"ended,omitempty"` // when it became removable
	Last   bool   `json:"last,omitempty"`  // of a disk: its chunkserver has no other that stays

	Chunks  uint64  `json:"chunks"`            // that are left
	Bytes   uint64  `json:"bytes"`             // that are left, estimated
	Total   uint64  `json:"total_bytes"`       // when it began
	Left    float64 `json:"seconds_left"`      // negative: not known
	Waits   string  `json:"waits,omitempty"`   // what else than copying it waits for
	Blocked bool    `json:"blocked,omitempty"` // that does not pass without the operator
}

// Removal says how to remove what has been drained.
func (d *DrainStatus) Removal() string {
	const how = " the chunkserver (systemctl disable --now varve-chunkd)"
	switch {
	case d.Disk == "":
		return "Stop" + how
	case d.Last:
		return "Its chunkserver has no disk that stays: when all are drained, stop" + how
	}
	return "Take it out of chunkd.dirs and reload the chunkserver (systemctl reload varve-chunkd)"
}

// DrainsReply lists all drains, by chunkserver and disk.
type DrainsReply struct {
	Drains []DrainStatus `json:"drains"`
}

// DiskFilesArgs asks for a part of the list of chunks on a disk.
type DiskFilesArgs struct {
	Server string `json:"server"`
	Disk   string `json:"disk"`
	Only   bool   `json:"only,omitempty"` // only chunks without another valid copy
	From   uint64 `json:"from,omitempty"` // the Next of the last part
}

// DiskFileList is a part of that list. It may be empty though another follows.
type DiskFileList struct {
	Chunks []DiskChunk `json:"chunks"`
	Next   uint64      `json:"next,omitempty"` // 0: that was the last part
}

// DiskChunk is a chunk that has a copy on a disk, in one file. A chunk that files share has an entry for each, one
// after the other.
type DiskChunk struct {
	ID     string   `json:"id"`
	Ino    uint64   `json:"ino"`
	Index  uint32   `json:"index"`
	Paths  []string `json:"paths"`           // the names of the file, at most 16; none: it was removed, and is open
	Others int      `json:"other_copies"`    // that are valid, on chunkservers that are connected
	Maybe  bool     `json:"maybe,omitempty"` // its chunkserver has not said on which of its disks the copy is

	// Part: it is a part of that chunk's stripe. Others is then as many copies as the rest of the stripe is worth.
	Part bool `json:"part,omitempty"`

	// More is how many further files have the chunk and are not listed: at most 5,000 are.
	More uint64 `json:"more_files,omitempty"`
}
