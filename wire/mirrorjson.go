package wire

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/delta"
)

// MirrorSettings say how a mirror pulls, and what it keeps. One that only takes streams has at most Keep.
type MirrorSettings struct {
	// Credential is the text of the source's credential file. Only the session that has claimed the mirror is told.
	Credential  string  `json:"credential,omitempty"`
	Source      string  `json:"source,omitempty"` // to be shown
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
	Failure string `json:"failure,omitempty"` // of the last attempt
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
