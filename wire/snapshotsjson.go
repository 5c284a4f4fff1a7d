package wire

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
)

// Questions about the read-only snapshots of a directory. Each may be repeated if its answer is lost.
//
// An order fails with status.Access if it came through a mount with the cluster key, but the tool must prove that key
// itself.
const (
	AskSnapList   = "snap-list"   // SnapListArgs; SnapList
	AskSnapDiff   = "snap-diff"   // SnapDiffArgs; SnapDiff
	AskSnapSpace  = "snap-space"  // SnapRemoveArgs; SnapSpace: what AskSnapRemove would free, or its refusal
	AskSnapCreate = "snap-create" // SnapCreateArgs; SnapInfo
	AskSnapRemove = "snap-remove" // SnapRemoveArgs; SnapRoot
	AskSnapHold   = "snap-hold"   // SnapHoldArgs; SnapRoot
	AskSnapPolicy = "snap-policy" // SnapPolicyArgs; SnapRoot
)

// SnapTimeName is the layout, for package time, of the name of a snapshot that was given none. It is in UTC.
const SnapTimeName = "2006-01-02-150405"

// SnapArgs begins the arguments of these questions. A mount fills it in.
type SnapArgs struct {
	Ino  uint64 `json:"inode,omitempty"`
	User *Asker `json:"user,omitempty"`
}

// Common returns the part that all these arguments have.
func (a *SnapArgs) Common() *SnapArgs { return a }

// SnapListArgs asks for the snapshots that have the directory.
type SnapListArgs struct {
	SnapArgs
	From  inode.SnapID `json:"from,omitempty"`  // Next of the last answer
	Count bool         `json:"count,omitempty"` // count their space anew, unless that would take long
}

// SnapList has snapshots, the oldest first.
type SnapList struct {
	Snaps []SnapInfo   `json:"snapshots"`
	Root  *SnapRoot    `json:"root,omitempty"`  // none: the directory itself has neither snapshots nor a policy
	Admin bool         `json:"admin,omitempty"` // the holds that the asker sets are the administrator's
	Next  inode.SnapID `json:"next,omitempty"`  // 0: that was the end
	Path  string       `json:"path,omitempty"`  // of the directory, for the credential of a mirror
}

// SnapInfo is a snapshot.
type SnapInfo struct {
	ID   inode.SnapID `json:"id"`
	Name string       `json:"name"`
	Time int64        `json:"time"` // nanoseconds since 1970
	// Of leads to the directory that it was taken of: ".", "..", "../.." and so on; "": that is outside the asker's
	// mount. The further fields are set only for ".".
	Of        string     `json:"of"`
	UUID      delta.UUID `json:"uuid,omitzero"`
	Lost      int        `json:"lost,omitempty"`     // files that its sender could not read
	Received  bool       `json:"received,omitempty"` // by a mirror; Time is that of its arrival
	Scheduled bool       `json:"scheduled,omitempty"`
	Admin     bool       `json:"admin,omitempty"`  // it or its schedule is the administrator's
	Mirror    string     `json:"mirror,omitempty"` // the credential that has taken it, if that is a mirror's
	Holds     []SnapHold `json:"holds,omitempty"`
	Changed   uint64     `json:"changed"`         // inodes that were changed or removed since the one before
	Frees     *SnapSpace `json:"frees,omitempty"` // if it alone is removed; none: not counted yet
}

// SnapHold keeps a snapshot from being removed.
type SnapHold struct {
	Name  string `json:"name"`
	Admin bool   `json:"admin,omitempty"`
	Until int64  `json:"until,omitempty"` // nanoseconds since 1970; 0: until it is released

	Mirror bool `json:"mirror,omitempty"` // a mirror has set it; then it is Admin, too
}

// SnapSpace is what only some snapshots have. The bytes are an upper bound: a chunk that was changed counts in full.
type SnapSpace struct {
	Versions uint64 `json:"versions"` // of inodes
	Chunks   uint64 `json:"chunks"`
	Size     uint64 `json:"size"`
	Real     uint64 `json:"real"` // with copies and parity
}

// SnapSchedule says when snapshots are taken, and which of them are kept.
type SnapSchedule struct {
	Every uint32 `json:"every_seconds,omitempty"` // 0: never
	Keep  string `json:"keep,omitempty"`          // as in "36h,30d,12w"
}

// SnapRoot is a directory with snapshots or a policy.
type SnapRoot struct {
	SnapSchedule
	Admin    bool       `json:"admin,omitempty"` // the schedule is the administrator's
	Count    int        `json:"count"`           // of snapshots
	Versions uint64     `json:"versions"`
	Limit    uint64     `json:"limit"`                   // of Versions
	Frees    *SnapSpace `json:"frees,omitempty"`         // if all are removed; none: not counted yet
	Overdue  int64      `json:"overdue_since,omitempty"` // nanoseconds since 1970

	// Only in a Status.
	Path    string `json:"path,omitempty"`
	Largest string `json:"largest,omitempty"` // the snapshot that alone has the most bytes
	Failure string `json:"failure,omitempty"` // why the schedule has last failed
	HeldUp  string `json:"held_up,omitempty"` // the mount that a snapshot waits for
}

// NearLimit reports whether it is time to warn of the limit.
func (r *SnapRoot) NearLimit() bool { return r.Versions > r.Limit/2 }

// SnapStatus sums up the snapshots of a cluster.
type SnapStatus struct {
	Count int       `json:"count"`
	Frees SnapSpace `json:"frees"` // if all are removed, as last counted

	// These count roots.
	Roots     int `json:"roots"`
	Overdue   int `json:"overdue"`
	HeldUp    int `json:"held_up"`
	NearLimit int `json:"near_limit"`

	Notable []SnapRoot `json:"notable"` // those with the most bytes, in that order, and some in trouble

	Mirrors []MirrorHold `json:"mirrors,omitempty"`
}

// MirrorHold sums up the snapshots that the credential of a mirror has taken or holds.
type MirrorHold struct {
	Credential string `json:"credential"`
	Path       string `json:"path"`
	Count      int    `json:"count"`
	Oldest     string `json:"oldest"`
	Age        int64  `json:"age_seconds"` // of that snapshot
}

// SnapCreateArgs takes a snapshot.
type SnapCreateArgs struct {
	SnapArgs
	Name    string `json:"name,omitempty"`    // none: the time
	Request uint64 `json:"request,omitempty"` // random; the same if the question is repeated
	Routine bool   `json:"routine,omitempty"` // wait for a silent mount that was writing, as a schedule does
}

// SnapRemoveArgs names snapshots that were taken of the directory. Others are passed over.
type SnapRemoveArgs struct {
	SnapArgs
	IDs []inode.SnapID `json:"ids"`
}

// SnapHoldArgs sets a hold, whose Admin follows from who asks, or releases the one with that Name and Admin.
type SnapHoldArgs struct {
	SnapArgs
	ID      inode.SnapID `json:"id"`
	Hold    SnapHold     `json:"hold"`
	Release bool         `json:"release,omitempty"`
}

// SnapPolicyArgs changes what it names.
type SnapPolicyArgs struct {
	SnapArgs
	Schedule *SnapSchedule `json:"schedule,omitempty"`
	Limit    *uint64       `json:"limit,omitempty"` // 0: the default
}

// SnapDiffArgs compares the directory in two snapshots of one root.
type SnapDiffArgs struct {
	SnapArgs
	From   inode.SnapID `json:"from"`
	To     inode.SnapID `json:"to,omitempty"`     // 0: the living tree
	Cursor []byte       `json:"cursor,omitempty"` // of the last answer
}

// SnapDiff is a part of the differences, in no order.
type SnapDiff struct {
	Changes []SnapChange `json:"changes"`
	Cursor  []byte       `json:"cursor,omitempty"` // none: that was the end
}

// The values of SnapChange.What. What is below a renamed directory is not reported for that.
const (
	SnapAdded   = "added"
	SnapRemoved = "removed"
	SnapChanged = "changed"
	SnapRenamed = "renamed"
)

// SnapChange is one difference. Paths begin at the directory, whose own is ".".
type SnapChange struct {
	What string `json:"what"`
	Path string `json:"path"`           // in To, unless it was removed
	From string `json:"from,omitempty"` // the old path of what was renamed
	Dir  bool   `json:"dir,omitempty"`
	Data bool   `json:"data,omitempty"` // the bytes of a changed file may differ
}
