package wire

// AskUnknown describes the chunks that a lost history has left, or has them deleted: UnknownArgs; UnknownReply.
const AskUnknown = "unknown"

// UnknownArgs is the question of AskUnknown.
type UnknownArgs struct {
	Remove bool `json:"remove,omitempty"`
	Force  bool `json:"force,omitempty"` // also while chunks are missing, or chunkservers or disks are away
}

// UnknownReply counts the chunks that belong to no file and are kept, since a changelog that was lost may have made them.
type UnknownReply struct {
	Chunks  uint64          `json:"chunks"` // parts of stripes count one by one
	Bytes   uint64          `json:"bytes"`  // of all copies; what clones share counts for each
	Servers []UnknownCopies `json:"servers"`
	Removed bool            `json:"removed"`
}

// UnknownCopies is the share of one chunkserver.
type UnknownCopies struct {
	Server string `json:"server"`
	Addr   string `json:"addr"`
	Copies uint64 `json:"copies"`
	Bytes  uint64 `json:"bytes"`
}
