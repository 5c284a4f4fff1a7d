package wire

// AskFeedReport is how the recorder of a feed of changes gets into a Status: FeedReport; FeedReply. It needs a session
// with the cluster key. The leader keeps the last report of each session, and logs nothing.
const AskFeedReport = "feed-report"

// FeedReport is how far a recorder is.
type FeedReport struct {
	Path    string `json:"path"` // of the feed
	Of      string `json:"of"`
	Standby bool   `json:"standby,omitempty"` // it waits for the lock
	Index   uint64 `json:"index"`             // the feed has all changes up to this entry of the changelog
	Time    int64  `json:"time"`              // of that entry
	Failure string `json:"failure,omitempty"` // of its last attempt, until another one records
}

// FeedReply lets a recorder notice that the voter whose changelog it reads has fallen behind, or is of a lost history.
type FeedReply struct {
	Index uint64 `json:"index"` // of the last entry that the leader has applied
	Leap  uint64 `json:"leap"`  // the epoch in which its changelog last began anew; 0: never
}

// FeedStatus is a feed of changes, as its recorders have reported to this leader.
type FeedStatus struct {
	Path     string   `json:"path"`
	Of       string   `json:"of"`
	Recorder string   `json:"recorder"`           // its host; "": there are only standbys
	Standbys []string `json:"standbys,omitempty"` // their hosts
	Lag      float64  `json:"lag_seconds"`        // the feed has all changes that are older
	Failure  string   `json:"failure,omitempty"`
}
