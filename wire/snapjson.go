package wire

import "github.com/varvefs/varve/inode"

// Questions about copies that share chunks. They are about one of the inodes; the mount through which a tool asks
// fills in who asks.
const (
	AskCopyTree  = "copytree"  // CopyArgs; CopyReply
	AskShare     = "share"     // ShareArgs; ShareReply
	AskDropCopy  = "dropcopy"  // DropArgs; DropReply
	AskReachable = "reachable" // of a mount alone: TicketReply, by which CopyArgs and ShareArgs name the inode
)

// Asker is who asks through a mount. Nobody: root, with the cluster key.
type Asker struct {
	Uid    uint32   `json:"uid,omitempty"`
	Gid    uint32   `json:"gid,omitempty"`
	Groups []uint32 `json:"groups,omitempty"`
	// Dropped are the capabilities that a process of user 0 lacks, as bits by the numbers of capabilities(7).
	Dropped uint64 `json:"dropped,omitempty"`
	// Root confines the process below an inode of its mount: it asks through a bind mount, or in a chroot. Needs BindRoots.
	Root uint64 `json:"root,omitempty"`
}

// Cred is the asker as the rules of permissions know him.
func (a *Asker) Cred() *inode.Cred { return &inode.Cred{Uid: a.Uid, Gid: a.Gid, Groups: a.Groups} }

// CopyArgs has a file, or a directory with all below it, copied into the directory that the question is about.
type CopyArgs struct {
	Asker
	Parent  uint64 `json:"parent,omitempty"`
	Name    string `json:"name"`             // ".": the source is merged with the directory itself
	Ticket  uint64 `json:"ticket,omitempty"` // of the source
	Source  uint64 `json:"source,omitempty"` // instead
	Plain   bool   `json:"plain,omitempty"`  // owner, mode and times are as of a new file
	Links   bool   `json:"links,omitempty"`  // keep hard links
	Replace bool   `json:"replace,omitempty"`
	Umask   uint32 `json:"umask,omitempty"`
	Time    int64  `json:"time"` // ns since 1970, when it was asked for: asked for again it is the same

	// Some: of a directory in a read-only snapshot only Names are copied. One that it is merged with gets its attributes
	// only if there are none.
	Some  bool     `json:"some,omitempty"`
	Names []string `json:"names,omitempty"`
}

// CopyReply has the inode of the copy.
type CopyReply struct {
	Ino uint64 `json:"inode"`
	// LeftOut counts the files and devices that the user may not read or make, and the directories that stayed empty.
	LeftOut uint64 `json:"left_out,omitempty"`
}

// ShareArgs gives the file that the question is about chunks of another one.
type ShareArgs struct {
	Asker
	To     uint64 `json:"to,omitempty"`
	Ticket uint64 `json:"ticket,omitempty"` // of the other one
	From   uint64 `json:"from,omitempty"`   // instead
	First  int64  `json:"first,omitempty"`  // of its chunks; below 0: from the end
	End    *int64 `json:"end,omitempty"`    // behind the last one, below 0: from the end; none: all
	At     *int64 `json:"at,omitempty"`     // chunk where they go; none: behind all that is there
	// Bytes, unless 0, is how many the chunks must have; else the request is refused. With the feature Release6.
	Bytes uint64 `json:"bytes,omitempty"`
}

// ShareReply has the new size of the file.
type ShareReply struct {
	Size uint64 `json:"size"`
}

// TicketReply stands for the inode that a tool has shown to a mount that it can reach.
type TicketReply struct {
	Ticket uint64 `json:"ticket"`
}

// DropArgs has an entry of the directory that the question is about removed, with all below it, if nobody has changed any of
// it since a snapshot made it.
type DropArgs struct {
	Asker
	Parent uint64 `json:"parent,omitempty"`
	Name   string `json:"name"`
	Part   bool   `json:"part,omitempty"` // leave what was changed, and remove the rest
}

// DropReply has what was removed.
type DropReply struct {
	Removed uint64 `json:"removed"`
	Left    uint64 `json:"left"`
}
