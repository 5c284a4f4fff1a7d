package wire

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
)

// MirrorSettings say how a mirror pulls, and what it keeps. One that only takes streams has at most Keep.
type MirrorSettings struct {
	// Credential is the text of the source's credential file. It is told only on request; see MirrorGetArgs.
	Credential  string  `json:"credential,omitempty"`
	Source      string  `json:"source,omitempty"` // CREDENTIAL@MASTERS, and :/PATH once that is known
	Every       uint32  `json:"every_seconds,omitempty"`
	Keep        string  `json:"keep,omitempty"`  // as in SnapSchedule; none: all
	Limit       uint64  `json:"limit,omitempty"` // bytes a second
	VerifyEvery uint32  `json:"verify_every_seconds,omitempty"`
	Sample      float64 `json:"sample,omitempty"` // the share of the data that such a verification reads
}

// Mirror is a directory that only its receiver changes. Its times are nanoseconds since 1970, by this cluster's clock.
type Mirror struct {
	MirrorSettings
	Ino   inode.Ino `json:"inode"`
	Path  string    `json:"path"`
	Since int64     `json:"since"`

	Newest *SnapInfo `json:"newest,omitempty"` // what its readers see
	// Age is for how many seconds the source may have changed since Newest; without one, since Since.
	Age     int64    `json:"age_seconds"`
	Late    bool     `json:"late,omitempty"`
	Lost    []string `json:"lost,omitempty"` // paths of the files that Newest lacks; in a Status, only a few
	Receipt *Receipt `json:"receipt,omitempty"`

	Worker   string          `json:"worker,omitempty"` // the host that has claimed it
	Progress *MirrorProgress `json:"progress,omitempty"`
	Verified *Verification   `json:"verified,omitempty"` // the last one

	// Upgraded says to the receiver that all masters have Release5, and so take delta.Share and AskHealChunk.
	Upgraded bool `json:"upgraded,omitempty"`
}

// Receipt is a snapshot that has arrived in part. Its Start is where the sender can go on.
type Receipt struct {
	delta.Header
	Since int64 `json:"since"`
}

// MirrorProgress is what the worker has last reported to this leader.
type MirrorProgress struct {
	Doing   string `json:"doing,omitempty"`
	Done    uint64 `json:"bytes_done"`
	Left    uint64 `json:"bytes_left"` // at most: a changed chunk counts in full
	Rate    uint64 `json:"bytes_per_second"`
	Failure string `json:"failure,omitempty"`  // of the last attempt
	Moved   string `json:"moved_to,omitempty"` // the path of the source, if that is not the one in MirrorSettings.Source
}

// Verification is the outcome of comparing a snapshot at both sites.
type Verification struct {
	Time        int64   `json:"time"`
	Snap        string  `json:"snapshot"`
	Sample      float64 `json:"sample"`
	Inodes      uint64  `json:"inodes"`
	Bytes       uint64  `json:"bytes"`
	Differences uint64  `json:"differences"`
	First       string  `json:"first,omitempty"` // of the differences
}

// Questions about mirrors. They need a session with the cluster key, and each may be repeated if its answer is lost.
const (
	AskMirrorList     = "mirror-list"     // SnapArgs; MirrorList: all, as in a Status
	AskMirrorGet      = "mirror-get"      // MirrorGetArgs; MirrorList: the directory, if it is one
	AskMirrorSet      = "mirror-set"      // MirrorSetArgs; Empty
	AskMirrorVerified = "mirror-verified" // MirrorVerifiedArgs; Empty
	AskMirrorClaim    = "mirror-claim"    // MirrorClaimArgs; Empty
	AskMirrorReport   = "mirror-report"   // MirrorReportArgs; Empty
	AskMirrorStep     = "mirror-step"     // MirrorStepArgs; MirrorStep
)

// MirrorList has mirrors in the order of their paths.
type MirrorList struct {
	Mirrors []Mirror `json:"mirrors"`
}

// MirrorGetArgs asks for one mirror.
type MirrorGetArgs struct {
	SnapArgs
	Claimed bool `json:"claimed,omitempty"` // with its credential; fails unless the session has claimed it
	// Credential asks for that without a claim, which would interrupt the receiver.
	Credential bool `json:"credential,omitempty"`
}

// MirrorSetArgs makes a mirror, or replaces its settings. With a Source and no Credential, the old credential stays.
type MirrorSetArgs struct {
	SnapArgs
	Settings MirrorSettings `json:"settings"`
}

// MirrorVerifiedArgs stores the outcome of a verification. The master sets its Time.
type MirrorVerifiedArgs struct {
	SnapArgs
	Outcome Verification `json:"outcome"`
}

// MirrorClaimArgs makes the session the receiver of a mirror.
type MirrorClaimArgs struct {
	SnapArgs
	Force   bool `json:"force,omitempty"` // also if another one is connected
	Release bool `json:"release,omitempty"`
	// Attempt is a random number with which the receiver begins a run. The answer comes when no earlier run can write.
	Attempt uint64 `json:"attempt,omitempty"`
}

// MirrorReportArgs tells the leader what the receiver does.
type MirrorReportArgs struct {
	SnapArgs
	Progress MirrorProgress `json:"progress"`
}

// MirrorGoal is what steps lead to.
type MirrorGoal string

// The goals.
const (
	MirrorBegin   MirrorGoal = "begin"   // the mirror takes the records of Header
	MirrorCommit  MirrorGoal = "commit"  // they have become a snapshot
	MirrorAbort   MirrorGoal = "abort"   // the living tree equals the newest snapshot
	MirrorPromote MirrorGoal = "promote" // it equals To, and is no mirror any more
)

// MirrorStepArgs asks for a bounded piece of work. The receiver repeats it until it is Done.
type MirrorStepArgs struct {
	SnapArgs
	Attempt  uint64       `json:"attempt"`
	Goal     MirrorGoal   `json:"goal"`
	Header   delta.Header `json:"header,omitzero"`
	Name     string       `json:"name,omitempty"`     // of the snapshot here; none: as at the source
	Age      int64        `json:"age,omitempty"`      // of the snapshot, in nanoseconds
	Rollback bool         `json:"rollback,omitempty"` // the base need not be the newest snapshot
	To       inode.SnapID `json:"to,omitempty"`       // 0: the newest
}

// MirrorStep says how far a mirror is.
type MirrorStep struct {
	Done    bool      `json:"done,omitempty"`
	Records uint64    `json:"records,omitempty"` // of the stored position
	Newest  *SnapInfo `json:"newest,omitempty"`
}

// Questions with which a tool gives lost chunks the bytes that another site has.
const (
	AskLostChunks = "lost-chunks" // LostChunksArgs; LostChunks
	AskHealChunk  = "heal-chunk"  // HealChunkArgs; Empty
)

// LostChunksArgs asks for the chunks that cannot be read in a directory, and in some of its snapshots.
type LostChunksArgs struct {
	Dir   inode.Ino      `json:"dir"`
	Snaps []inode.SnapID `json:"snapshots"`
	From  uint64         `json:"from,omitempty"` // Next of the last answer
}

// LostChunks is a part of that list.
type LostChunks struct {
	Chunks []LostChunk `json:"chunks"`
	Next   uint64      `json:"next,omitempty"` // 0: that was the end
}

// LostChunk is a chunk with some of the files that have it.
type LostChunk struct {
	ID     chunk.ID    `json:"id"`
	Away   bool        `json:"away,omitempty"` // a chunkserver or disk that is away may have it
	Places []LostPlace `json:"places"`
}

// LostPlace is where a file has a LostChunk.
type LostPlace struct {
	Ino   inode.Ino `json:"ino"` // living, or in a snapshot
	Index uint32    `json:"index"`
	Path  string    `json:"path"` // in a snapshot, from the directory on
}

// HealChunkArgs replaces a lost chunk, which a file in a snapshot has at Index, by the only chunk of Donor. That is a
// file without a name, and no longer than the lost chunk is there.
type HealChunkArgs struct {
	Chunk chunk.ID  `json:"chunk"`
	Ino   inode.Ino `json:"ino"`
	Index uint32    `json:"index"`
	Donor inode.Ino `json:"donor"`

	// Outside also heals the clones outside the directory of that snapshot.
	Outside bool `json:"outside,omitempty"`
}
