package wire

// What an operator's questions are called and the JSON of their answers. Sizes
// are bytes, times are nanoseconds since 1970, rates are per second.
const (
	AskStatus    = "status"    // StatusArgs or nothing; Status
	AskFileInfo  = "fileinfo"  // InoArgs; FileInfo
	AskDirInfo   = "dirinfo"   // InoArgs; DirInfo
	AskCheckFile = "checkfile" // InoArgs; CheckFile
	AskPath      = "path"      // PathArgs; InoArgs
	AskGetGoal   = "getgoal"   // GoalArgs; GoalReply
	AskSetGoal   = "setgoal"   // GoalArgs; GoalReply
	AskForget    = "forget"    // ForgetArgs; ForgetReply, when the changelog no longer has the chunkserver
	AskSnapshot  = "saveimage" // no arguments; writes an image now; SaveReply
	AskCutOff    = "cutoff"    // CutOffArgs; CutOffReply
)

// AskCluster is asked of a mount, which passes on those of the questions above that are about an inode.
const AskCluster = "cluster" // no arguments; ClusterReply

// What an operator asks of the quorum of masters.
const (
	AskHandover  = "handover"    // VoterArgs (ID 0: the best standby); HandoverReply, before it happens
	AskAddVoter  = "addvoter"    // VoterArgs; the same, when it is a member
	AskDropVoter = "removevoter" // VoterArgs; the same, when it is none any more
)

// StatusArgs says how to answer.
type StatusArgs struct {
	Own    bool `json:"own,omitempty"`    // only with what this master knows itself: another master asks
	Packed bool `json:"packed,omitempty"` // the answer may be compressed: see UnpackJSON
}

// ClusterReply says of which cluster a mount is.
type ClusterReply struct {
	Cluster string `json:"cluster"` // as in Status
	// Ino is the inode that was asked about. It is 0 before 0.7.0, where st_ino is that number.
	Ino uint64 `json:"ino,omitempty"`
}

// CutOffArgs says where to go on; 0: at the beginning.
type CutOffArgs struct {
	From uint32 `json:"from"`
}

// CutOffReply lists parts of files that read as zeros since a truncation. More of them may
// come when it is asked for those from Next on, unless that is 0.
type CutOffReply struct {
	Parts []CutOff `json:"parts"`
	Next  uint32   `json:"next"`
}

// CutOff is one such part. The chunkservers may still have what was there, or what was written
// there later by a mount whose word of it never came.
type CutOff struct {
	Ino  uint64 `json:"ino"`
	Path string `json:"path"`
	Off  uint64 `json:"off"`
	End  uint64 `json:"end"`
}

// VoterArgs names a master or metalogger.
type VoterArgs struct {
	ID   uint64 `json:"id"`
	Addr string `json:"addr,omitempty"` // host:port of its port for other voters
}

// HandoverReply says who is to lead next, and in which epoch the old one led.
type HandoverReply struct {
	ID    uint64 `json:"id"`
	Name  string `json:"name"`
	Addr  string `json:"addr"`
	Epoch uint64 `json:"epoch"`
}

// ForgetArgs names a chunkserver by its identity or address.
type ForgetArgs struct {
	Server string `json:"server"`
	Force  bool   `json:"force,omitempty"` // also with the only copies of chunks
}

// ForgetReply says which chunkserver was forgotten.
type ForgetReply struct {
	ID   string `json:"id"`
	Addr string `json:"addr"`
	Lost uint64 `json:"lost"` // chunks that no other server is known to have

	Warning string `json:"warning,omitempty"` // of AskMaintain: more is in maintenance than some class survives
}

// InoArgs names an inode.
type InoArgs struct {
	Ino   uint64 `json:"ino"`
	Parts bool   `json:"parts,omitempty"` // FileInfo: the answer may be only a part, with a Next
	From  uint32 `json:"from,omitempty"`  // FileInfo: the first chunk; the Next of the last part
	User  *Asker `json:"user,omitempty"`  // who asks; a mount puts it in
}

// PathArgs is an absolute path in the file system.
type PathArgs struct {
	Path string `json:"path"`
}

// GoalArgs asks for or sets the number of copies.
type GoalArgs struct {
	Ino       uint64     `json:"ino"`
	Goal      uint8      `json:"goal,omitempty"`
	Recursive bool       `json:"recursive,omitempty"`
	Owner     *uint32    `json:"owner,omitempty"` // change only what belongs to this user; none: all
	Part      bool       `json:"part,omitempty"`  // answer after a moment, though there may be more to do
	From      []DirPlace `json:"from,omitempty"`  // go on with the Rest of such an answer
	User      *Asker     `json:"user,omitempty"`  // who asks; a mount puts it in
}

// GoalReply counts inodes by goal (asked) or says how many were changed (set).
type GoalReply struct {
	Files     map[string]uint64 `json:"files,omitempty"` // goal -> count
	Dirs      map[string]uint64 `json:"dirs,omitempty"`
	Changed   uint64            `json:"changed"`
	Unchanged uint64            `json:"unchanged"`
	Denied    uint64            `json:"denied,omitempty"` // not the user's to change, and directories that he may not list
	Info      *DirInfo          `json:"info,omitempty"`   // see CountInfo
	Chunks    map[string]uint64 `json:"chunks,omitempty"` // see AskSetArchive and AskCheckArchive
	Plan      *ClassPlan        `json:"plan,omitempty"`   // see AskPlanClass
	Rest      []DirPlace        `json:"rest,omitempty"`   // not empty: there is more to do

	AdminOnly uint64 `json:"admin_only,omitempty"` // of Denied: the user's own, but a class is for administrators only
}

// DirPlace is a place in a directory: behind the name with this cookie.
type DirPlace struct {
	Ino    uint64 `json:"ino"`
	Cookie uint64 `json:"cookie,omitempty"`
}

// SaveReply names the image that was written.
type SaveReply struct {
	File  string `json:"file"`
	Index uint64 `json:"index"`
	Bytes uint64 `json:"bytes"`
}

// Status is the whole cluster at a glance.
type Status struct {
	Cluster  string         `json:"cluster"`
	Version  string         `json:"version"`
	Time     int64          `json:"time"`
	Masters  []MasterStatus `json:"masters"`
	Servers  []ServerStatus `json:"servers"`
	Mounts   []MountStatus  `json:"mounts"`
	Space    SpaceStatus    `json:"space"`
	Chunks   ChunkStatus    `json:"chunks"`
	Inodes   InodeStatus    `json:"inodes"`
	Rates    RateStatus     `json:"rates"`
	Problems []string       `json:"problems"` // sentences; empty: all is well

	Trash *TrashStatus `json:"trash,omitempty"`     // none: nothing was ever removed into it
	Snaps *SnapStatus  `json:"snapshots,omitempty"` // none: there are neither snapshots nor schedules

	Failover *FailoverStatus `json:"failover,omitempty"` // how the leader came to lead; none: it is the only master
	TLS      *TLSStatus      `json:"tls,omitempty"`      // none: no leader is known, or one of an earlier version
	Key      *KeyStatus      `json:"key,omitempty"`      // while the cluster key is being changed; without Peers
	Source   *SourceStatus   `json:"source,omitempty"`   // none: the master that was asked leads
	Quotas   *QuotaStatus    `json:"quotas,omitempty"`   // none: there are none

	Safe    string        `json:"safe"`              // whether all data is: a level, see Problem
	Advice  []Problem     `json:"advice"`            // the problems again, the worst first, and notes about what is as somebody has ordered it
	Repair  *RepairStatus `json:"repair,omitempty"`  // none: there is nothing to copy
	Classes []ClassStatus `json:"classes,omitempty"` // those in use

	Drains []DrainStatus `json:"drains,omitempty"` // also those that have ended

	Moves  []MoveStatus `json:"moves,omitempty"`  // for each reason that leaves something to copy, repair included
	Limits *Limits      `json:"limits,omitempty"` // none: no leader is known, or one of an earlier version

	Access *CredentialList `json:"access,omitempty"` // of the credentials those in use; none: nothing to show

	Mirrors []Mirror `json:"mirrors,omitempty"` // that this cluster receives

	Feeds []FeedStatus `json:"feeds,omitempty"` // of changes, by path
}

// SourceStatus says whose word a master that does not lead passes on about chunkservers, chunks
// and mounts: the leader's, or the last one's when none leads.
type SourceStatus struct {
	Master string  `json:"master"`
	Time   int64   `json:"time"`        // when that one said so, by its clock; 0: nothing is known
	Age    float64 `json:"age_seconds"` // how long ago it was
}

// FailoverStatus is how the master that leads came to do so.
type FailoverStatus struct {
	Time     int64   `json:"time"` // when it began to serve
	Epoch    uint64  `json:"epoch"`
	From     uint64  `json:"from"` // number of the leader before; 0: none is known
	FromName string  `json:"from_name"`
	To       uint64  `json:"to"`
	ToName   string  `json:"to_name"`
	Cause    string  `json:"cause"`
	Silent   float64 `json:"silent_seconds"`   // how long the leader before had not been heard when votes were asked for
	Votes    float64 `json:"election_seconds"` // from then to winning
	Ready    float64 `json:"ready_seconds"`    // from winning to serving
}

// MasterStatus is one master or metalogger. Role is leader, standby, metalogger,
// or unknown for one that has not been heard of.
type MasterStatus struct {
	ID        uint64  `json:"id"`
	Name      string  `json:"name"`
	Version   string  `json:"version"`
	Role      string  `json:"role"`
	Pid       int     `json:"pid"`
	Addr      string  `json:"addr"`
	Epoch     uint64  `json:"epoch"`
	Applied   uint64  `json:"applied"` // index of the last change applied
	Commit    uint64  `json:"commit"`  // index of the last change that it knows a majority has
	Match     uint64  `json:"match"`   // as the leader knows: it has the changelog up to here
	Lag       *uint64 `json:"lag"`     // entries that it should have applied and has not; null: nobody knows, it is down
	Raft      string  `json:"raft"`    // where other voters reach it
	Down      bool    `json:"down"`    // it does not answer
	Trouble   string  `json:"trouble,omitempty"`
	Seen      float64 `json:"seen_seconds_ago"`
	ImageAt   uint64  `json:"image_index"` // index that the newest image holds
	UptimeSec float64 `json:"uptime_seconds"`
	LoopBusy  float64 `json:"loop_busy"`     // share of the last second, 0..1
	Lease     string  `json:"lease"`         // of the leader: held, none, or alone (the only voter needs none); else empty
	LeaseLeft float64 `json:"lease_seconds"` // how long a lease that is held still lasts
	HoldsVIP  bool    `json:"holds_vip"`     // its host has the virtual addresses
	MemBytes  uint64  `json:"memory_bytes"`
}

// ServerStatus is one chunkserver. State is up or down.
type ServerStatus struct {
	ID      string       `json:"id"`
	Addr    string       `json:"addr"`
	HTTP    string       `json:"http"`
	State   string       `json:"state"`
	Pid     int          `json:"pid"`
	Version string       `json:"version"`
	Labels  string       `json:"labels"`
	Chunks  uint64       `json:"chunks"`
	Total   uint64       `json:"total_bytes"`
	Used    uint64       `json:"used_bytes"`
	Free    uint64       `json:"free_bytes"`
	Read    uint64       `json:"read_bytes_rate"`
	Written uint64       `json:"write_bytes_rate"`
	Reads   uint64       `json:"read_ops_rate"`
	Writes  uint64       `json:"write_ops_rate"`
	Errors  uint64       `json:"errors"`
	Queue   uint32       `json:"queue"`
	Seen    float64      `json:"seen_seconds_ago"`
	Disks   []DiskStatus `json:"disks"`

	Name          string `json:"name,omitempty"`           // of its host; none: Host is all that is known
	Rack          string `json:"rack,omitempty"`           // of its host
	RackFrom      string `json:"rack_from,omitempty"`      // FromCommand, FromSetting or FromMap
	RackSetting   string `json:"rack_setting,omitempty"`   // chunkd.rack, in force or not
	LabelsFrom    string `json:"labels_from,omitempty"`    // FromCommand or FromSetting
	LabelsSetting string `json:"labels_setting,omitempty"` // chunkd.labels as it was typed, in force or not

	Host        string `json:"host,omitempty"`              // its failure domain: chunkd.host, or its IP address
	Maintenance bool   `json:"maintenance,omitempty"`       // see MaintainArgs
	Until       int64  `json:"maintenance_until,omitempty"` // 0: until somebody ends it

	Drain string `json:"drain,omitempty"` // the state of its drain; DrainRemoved too if all its disks were drained

	Addrs []string `json:"addresses,omitempty"` // that it announces; Addr may be among them

	Cache CacheUse `json:"read_cache,omitzero"`
	SSD   SSDUse   `json:"ssd,omitzero"`
}

// DiskStatus is one disk of a chunkserver. State is ok, failed, slow, full, DiskOpening, DiskMissing or DiskOffline.
type DiskStatus struct {
	Path    string `json:"path"`
	State   string `json:"state"`
	Error   string `json:"error,omitempty"`
	Backend string `json:"backend"`
	Total   uint64 `json:"total_bytes"`
	Used    uint64 `json:"used_bytes"`
	Free    uint64 `json:"free_bytes"`
	Chunks  uint64 `json:"chunks"`
	Damaged uint64 `json:"damaged"`

	ScrubPasses   uint32  `json:"scrub_passes"`                   // since the disk was made
	ScrubProgress float64 `json:"scrub_progress"`                 // of the pass under way, 0..1
	ScrubFinished int64   `json:"scrub_finished"`                 // the last pass; 0: never
	ScrubFound    uint64  `json:"scrub_found"`                    // damages, since the disk was made
	ScrubBehind   float64 `json:"scrub_behind_seconds,omitempty"` // by which it misses its period

	ID        string `json:"id,omitempty"`        // the identity in its store; none: it could never be read
	Forgotten bool   `json:"forgotten,omitempty"` // it has failed, and the operator has given it up
	Labels    string `json:"labels,omitempty"`    // its own, with hdd or ssd; a copy has those of its server, too

	Drain    string `json:"drain,omitempty"`     // the state of its drain, or of its chunkserver's
	ReadOnly bool   `json:"read_only,omitempty"` // it cannot be written, and serves only to be drained

	AwaitsLog bool `json:"awaits_log,omitempty"` // it is opening or failed, since the log of its last start is missing

	Amplification float64 `json:"write_amplification,omitempty"` // bytes lately written for one of data; 0: not known
	Held          bool    `json:"held_by_cleaning,omitempty"`    // writes wait for its cleaner

	LastError int64       `json:"last_error,omitempty"` // when it had one, as far as its chunkserver knows; 0: none
	Load      *LoadStatus `json:"load,omitempty"`       // none: its chunkserver does not tell
}

// MountStatus is one session.
type MountStatus struct {
	Session  string  `json:"session"`
	Host     string  `json:"host"`
	Addr     string  `json:"addr"`
	Version  string  `json:"version"`
	Mount    string  `json:"mount"`
	Path     string  `json:"path"`
	ReadOnly bool    `json:"read_only"`
	State    string  `json:"state"` // connected, lost
	Open     int     `json:"open_files"`
	Rights   int     `json:"rights"`
	Seen     float64 `json:"seen_seconds_ago"`
	Ops      uint64  `json:"ops"`

	OpsRate uint64 `json:"ops_rate"` // of the programs there, also what the mount answers alone
	Read    uint64 `json:"read_bytes_rate"`
	Written uint64 `json:"write_bytes_rate"`

	Credential string `json:"credential,omitempty"` // its name, or ByExports; none: the mount has the cluster key
	Export     uint32 `json:"export,omitempty"`     // with ByExports: the number of its line

	Mode string `json:"mode,omitempty"` // the slower modes in which it runs, with commas between them
}

// SpaceStatus sums up the servers that are up.
type SpaceStatus struct {
	Total uint64 `json:"total_bytes"`
	Used  uint64 `json:"used_bytes"`
	Free  uint64 `json:"free_bytes"`
}

// ChunkStatus counts chunks: Matrix[goal][copies], goals and copies 0..10 (10: 10 or more).
type ChunkStatus struct {
	Total       uint64     `json:"total"`
	Copies      uint64     `json:"copies"`
	UnderGoal   uint64     `json:"under_goal"`
	OverGoal    uint64     `json:"over_goal"`
	Missing     uint64     `json:"missing"` // no usable copy
	Damaged     uint64     `json:"damaged"` // copies reported since start
	Leased      uint64     `json:"leased"`  // open for writing
	Replicating uint64     `json:"replicating"`
	Deleting    uint64     `json:"deleting"`
	Saved       uint64     `json:"saved,omitempty"` // so many more there would be if files shared none
	Matrix      [][]uint64 `json:"matrix"`

	Unknown uint64 `json:"unknown,omitempty"` // belong to no file, and are kept since a recovery: see AskUnknown

	// OnOneHost have several copies, all on one host. It is 0 in a cluster that has no other host.
	OnOneHost uint64 `json:"on_one_host"`

	Misplaced MisplacedStatus `json:"misplaced"`

	Stripes *StripeStatus `json:"stripes,omitempty"` // none: nothing is erasure-coded, or waits to be
}

// InodeStatus counts inodes.
type InodeStatus struct {
	Total   uint64 `json:"total"`
	Files   uint64 `json:"files"`
	Dirs    uint64 `json:"dirs"`
	Orphans uint64 `json:"orphans"` // removed but open
	Bytes   uint64 `json:"bytes"`   // sum of file sizes
}

// RateStatus is what the master did in the last second.
type RateStatus struct {
	Reads   uint64 `json:"read_ops"`
	Changes uint64 `json:"changes"`
	Batches uint64 `json:"log_batches"`
}

// FileInfo tells where a file's chunks are.
type FileInfo struct {
	Ino    uint64      `json:"ino"`
	Path   string      `json:"path"`
	Size   uint64      `json:"size"`
	Goal   uint8       `json:"goal"`            // copies that its chunks should have now
	Class  string      `json:"class,omitempty"` // if it has a named one
	State  string      `json:"state,omitempty"` // of that class: StateKeep, StateArchive or StateTrash
	Chunks []ChunkInfo `json:"chunks"`
	Next   uint32      `json:"next,omitempty"` // go on with this chunk; 0: that was the last part
}

// ChunkInfo is one chunk of a file and its copies.
type ChunkInfo struct {
	Index   uint32     `json:"index"`
	ID      string     `json:"id"`
	Version uint32     `json:"version"`
	Leased  bool       `json:"leased"`
	Shared  bool       `json:"shared,omitempty"` // other files have it, too
	Copies  []CopyInfo `json:"copies"`

	Stripe *StripeInfo `json:"stripe,omitempty"` // it is erasure-coded, and Copies are its overlay: what was written since
	Bare   bool        `json:"bare,omitempty"`   // it is erasure-coded, and has no overlay
}

// CopyInfo is one copy. State is valid, stale or damaged.
type CopyInfo struct {
	Server string `json:"server"`
	Addr   string `json:"addr"`
	State  string `json:"state"`
	Name   string `json:"name,omitempty"` // of the chunkserver's host, as in ServerStatus
}

// DirInfo is what the counters of a directory say of all that is below it, or what a file has.
type DirInfo struct {
	Ino    uint64 `json:"ino"`
	Path   string `json:"path"`
	Inodes uint64 `json:"inodes"`
	Dirs   uint64 `json:"dirs"`
	Files  uint64 `json:"files"`
	Links  uint64 `json:"symlinks"`
	Others uint64 `json:"others"`
	Chunks uint64 `json:"chunks"`
	Length uint64 `json:"length"`         // sum of file sizes
	Size   uint64 `json:"size"`           // bytes in chunks
	Real   uint64 `json:"real"`           // with all copies or parity, by class
	File   bool   `json:"file,omitempty"` // it is a file: Inodes is 1
}

// CheckFile counts a file's chunks by valid copies: Copies[n] chunks have n (10: 10 or more).
type CheckFile struct {
	Ino    uint64   `json:"ino"`
	Path   string   `json:"path"`
	Chunks uint64   `json:"chunks"`
	Copies []uint64 `json:"copies"`
	Holes  uint64   `json:"holes"` // chunks without any byte, before the last that has one

	Stripes []StripeCount `json:"stripes,omitempty"` // those of the chunks that are erasure-coded
}
