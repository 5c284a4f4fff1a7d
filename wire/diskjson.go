package wire

// AskForgetDisk gives up a disk that has failed or is missing: ForgetDiskArgs; ForgetDiskReply.
const AskForgetDisk = "forgetdisk"

// States of a DiskStatus that the master concludes, beside those that its chunkserver reports.
const (
	DiskMissing = "missing" // its chunkserver no longer reports it, and the operator has not forgotten it
	DiskOffline = "offline" // its chunkserver is not connected
)

// DiskOpening is the state of a DiskStatus whose chunkserver has not finished opening it.
const DiskOpening = "opening"

// ForgetDiskArgs names a disk.
type ForgetDiskArgs struct {
	Server string `json:"server"`          // identity or address of its chunkserver
	Disk   string `json:"disk"`            // its identity, as in DiskStatus
	Force  bool   `json:"force,omitempty"` // also while it may have the only copies of chunks
}

// ForgetDiskReply says which disk was forgotten.
type ForgetDiskReply struct {
	Disk string `json:"disk"`
	Path string `json:"path"`
	Addr string `json:"addr"` // of its chunkserver
	Lost uint64 `json:"lost"` // chunks without a usable copy
}

// The questions about disks that wait for the logs on their SSDs.
const (
	// AskLogRisks lists the chunks whose last writes may be in those logs only: PartArgs; MissingList.
	AskLogRisks = "logrisks"
	// AskDiscardLogs lets such disks go on without their logs: DiscardLogsArgs; Empty.
	AskDiscardLogs = "discardlogs"
)

// DiscardLogsArgs names disks of one chunkserver.
type DiscardLogsArgs struct {
	Server string   `json:"server"` // identity or address
	Disks  []string `json:"disks"`  // identities, as in DiskStatus
}
