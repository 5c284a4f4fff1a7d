package wire

import (
	"strings"

	"github.com/varvefs/varve/inode"
)

// AskEvents lists the log of events: EventsArgs; EventList. Every master answers from its own copy of the log.
const AskEvents = "events"

// AskLostWrites is a mount's report of files that have lost writes, for the log of events: LostWritesArgs; no answer.
const AskLostWrites = "lostwrites"

// LostWritesArgs lists up to MaxLostWrites files, and as many names.
type LostWritesArgs struct {
	Inos  []inode.Ino `json:"inos"`
	Names []LostName  `json:"names,omitempty"`
}

// LostName is a name that a mount had given to a file, and of which the master never heard.
type LostName struct {
	Dir  inode.Ino `json:"dir"`
	Name string    `json:"name"`
}

// MaxLostWrites bounds the files of one report.
const MaxLostWrites = 1000

// EventKind says what has happened. Its first word is its topic, as "disk" in "disk-failed". Later versions may have
// further kinds.
type EventKind string

// The kinds of events. They are stored.
const (
	EventServerLost      EventKind = "server-lost"
	EventServerBack      EventKind = "server-back"
	EventServerForgotten EventKind = "server-forgotten"
	EventServerSSDLost   EventKind = "server-ssd-lost" // it has started after a crash without the log on its SSD

	EventDiskFailed    EventKind = "disk-failed"
	EventDiskMissing   EventKind = "disk-missing"
	EventDiskBack      EventKind = "disk-back"
	EventDiskForgotten EventKind = "disk-forgotten"
	EventDiskSetBack   EventKind = "disk-set-back" // it has started from an earlier copy of itself

	EventMasterStarted  EventKind = "master-started"  // a master leads, and knows of no leader before it
	EventMasterFailover EventKind = "master-failover" // a master leads in place of another one
	EventMasterHandover EventKind = "master-handover" // an operator has asked for that
	EventMasterAdded    EventKind = "master-added"
	EventMasterRemoved  EventKind = "master-removed"
	EventUnknownRemoved EventKind = "master-unknown-removed" // see AskUnknown

	EventCheckFailed EventKind = "check-failed" // health checks of a daemon fail, or others than before
	EventCheckPassed EventKind = "check-passed" // all pass again

	EventMaintenanceBegun EventKind = "maintenance-begun"
	EventMaintenanceEnded EventKind = "maintenance-ended"

	EventDrainBegun     EventKind = "drain-begun"
	EventDrainEnded     EventKind = "drain-ended"
	EventDrainCancelled EventKind = "drain-cancelled"

	EventRepairPaused  EventKind = "repair-paused" // it cannot fit
	EventRepairResumed EventKind = "repair-resumed"

	EventClassCreated EventKind = "class-created"
	EventClassChanged EventKind = "class-changed"
	EventClassRemoved EventKind = "class-removed"

	EventTLSChanged EventKind = "tls-changed"
	EventKeyChanged EventKind = "key-changed" // a step of a change of the cluster key

	EventLimitsChanged EventKind = "limits-changed"
	EventLabelsChanged EventKind = "labels-changed"
	EventQuotaChanged  EventKind = "quota-changed"
	EventTrashEvicted  EventKind = "trash-evicted" // its ID is the cause: space, quota or memory
	EventSessionEnded  EventKind = "session-ended"

	EventFilesLostWrites EventKind = "files-lost-writes" // a mount reports that; the text has their paths
	EventFilesUnsynced   EventKind = "files-unsynced"    // a mount that was writing them is gone

	EventSnapCreated  EventKind = "snapshot-created" // by hand; these are about a directory
	EventSnapRemoved  EventKind = "snapshot-removed" // by hand
	EventSnapHeld     EventKind = "snapshot-held"
	EventSnapReleased EventKind = "snapshot-released"
	EventSnapPolicy   EventKind = "snapshot-policy" // the schedule or the limit was changed
	EventSnapFailed   EventKind = "snapshot-failed" // the schedule could take none

	EventMirrorAdded    EventKind = "mirror-added" // these are about its directory
	EventMirrorChanged  EventKind = "mirror-changed"
	EventMirrorFailed   EventKind = "mirror-failed" // its receiver has begun to fail, or a snapshot lacks files
	EventMirrorVerified EventKind = "mirror-verified"
	EventMirrorSetBack  EventKind = "mirror-set-back" // to an earlier snapshot
	EventMirrorPromoted EventKind = "mirror-promoted"

	EventClientAdded   EventKind = "client-added" // these are about a credential
	EventClientChanged EventKind = "client-changed"
	EventClientRotated EventKind = "client-rotated"
	EventClientRevoked EventKind = "client-revoked"
	EventClientExpired EventKind = "client-expired" // while mounts used it
	EventClientRefused EventKind = "client-refused"
	EventClientExports EventKind = "client-exports" // they were loaded
)

// OtherCopiesHaveIt is the Text of an EventServerSSDLost that has cost no write.
const OtherCopiesHaveIt = "other copies have all its writes"

// EventKinds lists the kinds of this version, those of a topic together.
func EventKinds() []EventKind {
	return []EventKind{
		EventServerLost, EventServerBack, EventServerForgotten, EventServerSSDLost,
		EventDiskFailed, EventDiskMissing, EventDiskBack, EventDiskForgotten, EventDiskSetBack,
		EventMasterStarted, EventMasterFailover, EventMasterHandover, EventMasterAdded, EventMasterRemoved,
		EventUnknownRemoved, EventCheckFailed, EventCheckPassed,
		EventMaintenanceBegun, EventMaintenanceEnded, EventDrainBegun, EventDrainEnded, EventDrainCancelled,
		EventRepairPaused, EventRepairResumed,
		EventClassCreated, EventClassChanged, EventClassRemoved,
		EventTLSChanged, EventKeyChanged,
		EventLimitsChanged, EventLabelsChanged, EventQuotaChanged, EventTrashEvicted, EventSessionEnded,
		EventFilesLostWrites, EventFilesUnsynced,
		EventSnapCreated, EventSnapRemoved, EventSnapHeld, EventSnapReleased, EventSnapPolicy, EventSnapFailed,
		EventMirrorAdded, EventMirrorChanged, EventMirrorFailed, EventMirrorVerified, EventMirrorSetBack, EventMirrorPromoted,
		EventClientAdded, EventClientChanged, EventClientRotated, EventClientRevoked, EventClientExpired,
		EventClientRefused, EventClientExports,
	}
}

// Topic is the first word of the kind.
func (k EventKind) Topic() string {
	topic, _, _ := strings.Cut(string(k), "-")
	return topic
}

// Event is one entry of the log of events.
type Event struct {
	Seq  uint64    `json:"seq"`  // its number in the log, from 1
	Time int64     `json:"time"` // nanoseconds since 1970, by the leader's clock
	Kind EventKind `json:"kind"`
	// Subject is what it is about, as operators name it: ADDRESS of a chunkserver, ADDRESS:PATH of a disk, the name of a
	// master, a class or a credential, HOST:MOUNTPOINT.
	Subject string `json:"subject"`
	Host    string `json:"host,omitempty"` // the name that the host of that chunkserver or disk had, if any
	ID      string `json:"id,omitempty"`   // the identity of that chunkserver or disk, if it is known
	Text    string `json:"text,omitempty"` // details, for people
	// By is who has ordered it: user and host as the tool names them, and the address from which it has asked. It is empty
	// for what has happened by itself.
	By      string `json:"by,omitempty"`
	Omitted uint32 `json:"omitted,omitempty"` // so many events of this topic and subject before it were left out
}

// EventsArgs selects events. What is zero selects all.
type EventsArgs struct {
	After   uint64 `json:"after,omitempty"`   // only those with a greater Seq
	Since   int64  `json:"since,omitempty"`   // only those of this Time or later
	Kind    string `json:"kind,omitempty"`    // kinds or topics, with commas between them
	Subject string `json:"subject,omitempty"` // an ID, a Subject, a part of one before a colon, or HOST[:PORT][/DIR]
	Count   int    `json:"count,omitempty"`   // only so many of the newest
}

// EventList has events in the order of the log.
type EventList struct {
	Events  []Event `json:"events"`
	Earlier int     `json:"earlier"` // that match, too, and are left out for Count
	Last    uint64  `json:"last"`    // the Seq of the log's newest event
	// Waiting counts the events that the leader cannot log until all masters are of a version that has the log.
	Waiting int `json:"waiting,omitempty"`
}
