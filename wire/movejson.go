package wire

// AskLimits shows the limits of copying in the background, after it has changed those that the arguments name.
const AskLimits = "limits" // LimitsArgs; Limits

// MoveReason says why chunks are copied.
type MoveReason string

// The reasons, the most urgent first.
const (
	MoveRepair    MoveReason = "repair"    // they have too few copies
	MoveDrain     MoveReason = "drain"     // a copy is on a server or disk that is being drained
	MoveMisplaced MoveReason = "misplaced" // copies share a failure domain, or are not where their class wants them
	MoveBalance   MoveReason = "balance"   // a chunkserver is fuller than others
)

// MoveReasons has all of them, in that order.
var MoveReasons = [...]MoveReason{MoveRepair, MoveDrain, MoveMisplaced, MoveBalance}

// MoveStatus is how far the cluster is with the copies that it has to make for one reason.
type MoveStatus struct {
	Reason MoveReason `json:"reason"`
	RepairStatus
	Copying uint64 `json:"copying"` // chunks in flight
}

// Limit bounds what each chunkserver copies for one kind of work. It counts what it sends and what it receives.
type Limit struct {
	Rate     uint64 `json:"bytes_rate"`        // bytes in a second; 0: any
	DiskTime uint8  `json:"disk_time_percent"` // of the time of its disks in which copies may be under way, 1 to 100
}

// Limits protect the work of mounts from copying in the background.
type Limits struct {
	Repair  Limit `json:"repair"`
	Move    Limit `json:"move"`    // drains, misplaced copies and rebalancing together
	Balance bool  `json:"balance"` // chunkservers are rebalanced

	// NoRepairReserve lets repair fill the disks while so many are away that their copies do not fit.
	NoRepairReserve bool `json:"no_repair_reserve,omitempty"`
}

// LimitArgs changes a Limit. What is nil stays.
type LimitArgs struct {
	Rate     *uint64 `json:"bytes_rate,omitempty"`
	DiskTime *uint8  `json:"disk_time_percent,omitempty"`
}

// LimitsArgs changes Limits. The zero value changes nothing.
type LimitsArgs struct {
	Reset   bool      `json:"reset,omitempty"` // begin with the defaults
	Repair  LimitArgs `json:"repair"`
	Move    LimitArgs `json:"move"`
	Balance *bool     `json:"balance,omitempty"`

	RepairReserve *bool `json:"repair_reserve,omitempty"`
}
