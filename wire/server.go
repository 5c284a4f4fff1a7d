package wire

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/status"
)

// Disk is one directory or device of a chunkserver. Sizes are bytes.
type Disk struct {
	Path    string
	ID      uint64 // identity on the disk itself
	Total   uint64
	Used    uint64 // by live data
	Free    uint64 // for new data
	Chunks  uint64
	Backend string // uring, posix
	Failed  bool
	Error   string // why, when Failed or Slow
	Damaged uint64 // checksum errors found since start
	Slow    bool   // it answers, but far too late
	Scrub   Scrub
	// Opening: it is Failed only in that it does not serve yet. A master without DiskStates sees a failed disk, and
	// keeps its chunks for possibly there, too.
	Opening bool

	Labels   string // its own, with hdd or ssd, as class.Labels prints them
	Marked   bool   // its chunkserver's settings have * before it: it is to be drained
	Draining bool   // it takes no new copies, as it is Marked or by DrainDisks, and none is on its way there
	Pinned   bool   // by DrainDisks
	ReadOnly bool   // it is Marked and cannot be written: its copies can only be read

	Amplification uint32 // bytes that it has lately written for a hundred of data; 0: not known. Release5
	Held          bool   // writes wait for its cleaner. Release5

	Awaits AwaitedLog // zero, or it is Failed because it waits for that. Release7
}

// Scrub is how far a disk has been read and checked.
type Scrub struct {
	Passes   uint32 // over the whole disk, since it was made
	Done     uint32 // segments of the pass under way
	All      uint32 // segments of the disk
	Finished int64  // the last pass, ns since 1970; 0: never
	Found    uint64 // damages, since the disk was made
	Behind   int64  // ns by which it misses its period
}

func (s *Scrub) Fields(c *codec.Codec) {
	c.U32(&s.Passes)
	c.U32(&s.Done)
	c.U32(&s.All)
	c.I64(&s.Finished)
	c.U64(&s.Found)
	if has(c, DiskStates) {
		c.I64(&s.Behind)
	}
}

func (d *Disk) Fields(c *codec.Codec) {
	c.Str(&d.Path, maxText)
	c.U64(&d.ID)
	c.U64(&d.Total)
	c.U64(&d.Used)
	c.U64(&d.Free)
	c.U64(&d.Chunks)
	c.Str(&d.Backend, maxText)
	c.Bool(&d.Failed)
	c.Str(&d.Error, maxText)
	c.U64(&d.Damaged)
	c.Bool(&d.Slow)
	d.Scrub.Fields(c)
	if has(c, DiskStates) {
		c.Bool(&d.Opening)
	}
	if has(c, DiskPlacement) {
		c.Str(&d.Labels, maxText)
		c.Bool(&d.Marked)
		c.Bool(&d.Draining)
		c.Bool(&d.Pinned)
	}
	if has(c, ReadOnlyDisks) {
		c.Bool(&d.ReadOnly)
	}
	if has(c, Release5) {
		c.U32(&d.Amplification)
		c.Bool(&d.Held)
	}
	if has(c, Release7) {
		c.U64(&d.Awaits.ID)
		codec.Uint(c, &d.Awaits.Writer)
	}
}

const diskSize = 4*3 + 8*6 + 2 + 28

// Register is the first message of a chunkserver. Reports follow; the one with
// Last set ends the list, and from then on the master relies on it. Reply: RegisterReply.
type Register struct {
	Server  chunk.Server
	Addr    string // host:port of its data port, as clients can reach it
	HTTP    string // its metrics address
	Pid     uint32
	Version string
	Labels  string
	Cluster string // identity of the cluster its disks belong to; "" for new disks
	Epoch   uint64 // highest it has seen
	Disks   []Disk
	Host    string // the setting chunkd.host, as it was typed; "": Addr tells
	Name    string // what its machine calls itself
	Rack    string // the setting chunkd.rack

	EncryptData bool // it encrypts chunk data for all peers on other hosts

	Mark chunk.Mark // the latest that a leader has given it

	Addrs []string // as in Beat

	Logs bool // it acknowledges writes that only its SSD has. With the feature Release6.
}

func (*Register) Kind() Kind { return KindRegister }
func (m *Register) Fields(c *codec.Codec) {
	codec.Uint(c, &m.Server)
	c.Str(&m.Addr, maxText)
	c.Str(&m.HTTP, maxText)
	c.U32(&m.Pid)
	c.Str(&m.Version, maxText)
	c.Str(&m.Labels, maxText)
	c.Str(&m.Cluster, maxText)
	c.U64(&m.Epoch)
	codec.List(c, &m.Disks, maxItems, diskSize, func(c *codec.Codec, d *Disk) { d.Fields(c) })
	if has(c, Hosts) {
		c.Str(&m.Host, maxText)
	}
	if has(c, Topology) {
		c.Str(&m.Name, maxText)
		c.Str(&m.Rack, maxText)
	}
	if has(c, TLS) {
		c.Bool(&m.EncryptData)
	}
	if has(c, Marks) {
		markFields(c, &m.Mark)
	}
	addressFields(c, &m.Addrs)
	if has(c, Release6) {
		c.Bool(&m.Logs)
	}
}

// RegisterReply: a server whose disks belong to another cluster is refused with an error.
type RegisterReply struct {
	Cluster    string
	Epoch      uint64
	BeatMillis uint32
}

func (*RegisterReply) Kind() Kind { return KindRegisterReply }
func (m *RegisterReply) Fields(c *codec.Codec) {
	c.Str(&m.Cluster, maxText)
	c.U64(&m.Epoch)
	c.U32(&m.BeatMillis)
}

// Copy is one chunk that a server has.
type Copy struct {
	Chunk   chunk.ID
	Version chunk.Version
	Length  uint32 // bytes up to the end of the last data
	Disk    uint64 // in a Report: the identity of the disk that has it; 0: not known
	Damaged bool   // in a Report: some of its blocks cannot be read. With the feature Healing.
}

func (k *Copy) Fields(c *codec.Codec) {
	codec.Uint(c, &k.Chunk)
	c.U32((*uint32)(&k.Version))
	c.U32(&k.Length)
	if has(c, DiskPlacement) {
		c.U64(&k.Disk)
	}
	if has(c, Healing) {
		c.Bool(&k.Damaged)
	}
}

// Report lists copies, after Register and whenever copies appear or move to another disk. Reply: Empty.
type Report struct {
	Copies []Copy
	Last   bool
	// For standbys: copies that have a new version, and copies that were removed
	// by a master's order. The leader knows both from what it ordered and granted,
	// and better: what is told here may be older.
	Raised []Copy
	Gone   []chunk.ID
}

func (*Report) Kind() Kind { return KindReport }
func (m *Report) Fields(c *codec.Codec) {
	codec.List(c, &m.Copies, maxItems, 16, func(c *codec.Codec, k *Copy) { k.Fields(c) })
	c.Bool(&m.Last)
	codec.List(c, &m.Raised, maxItems, 16, func(c *codec.Codec, k *Copy) { k.Fields(c) })
	codec.List(c, &m.Gone, maxItems, 8, func(c *codec.Codec, id *chunk.ID) { codec.Uint(c, id) })
}

// Beat tells the master every second that the server lives. Rates are per second. Reply: BeatReply.
type Beat struct {
	Disks      []Disk
	ReadBytes  uint64
	WriteBytes uint64
	ReadOps    uint64
	WriteOps   uint64
	Errors     uint64 // since start
	Queue      uint32 // requests in work

	Relabel      bool // Rack and Labels replace those of Register
	Rack, Labels string

	Failures []checks.Failure

	Addrs []string // of its data port, best first for mounts; Register.Addr may be among them

	Cache CacheUse
	SSD   SSDUse
}

// SSDUse describes the SSD that serves a chunkserver's hard disks. The reads of its Cache are the misses of the memory.
type SSDUse struct {
	Path    string   `json:"path"`   // "": the server has none
	Failed  bool     `json:"failed"` // the hard disks serve without it; a health check has the cause
	Cache   CacheUse `json:"read_cache"`
	Backlog uint64   `json:"log_backlog_bytes"` // of the log, which the hard disks do not have yet
	LogSize uint64   `json:"log_limit_bytes"`
	Written uint64   `json:"written_bytes"` // by both, since the server's start

	State checks.SSDState `json:"state,omitempty"` // with the feature Release7
}

// Condition is the State, or what stands for it in the heartbeats of 0.6.0.
func (m *SSDUse) Condition() checks.SSDState {
	switch {
	case m.State != "":
		return m.State
	case m.Failed:
		return checks.SSDFailed
	}
	return checks.SSDOK
}

func (m *SSDUse) fields(c *codec.Codec) {
	c.Str(&m.Path, maxText)
	c.Bool(&m.Failed)
	m.Cache.fields(c)
	c.U64(&m.Backlog)
	c.U64(&m.LogSize)
	c.U64(&m.Written)
	if has(c, Release7) {
		c.Str((*string)(&m.State), maxText)
	}
}

// CacheUse describes a chunkserver's read cache. Hits and Misses count clients' reads of hard disks, and halve every
// minute.
type CacheUse struct {
	Bytes  uint64 `json:"bytes"`
	Limit  uint64 `json:"limit_bytes"`
	Hits   uint64 `json:"recent_hits"`
	Misses uint64 `json:"recent_misses"`
}

func (m *CacheUse) fields(c *codec.Codec) {
	c.U64(&m.Bytes)
	c.U64(&m.Limit)
	c.U64(&m.Hits)
	c.U64(&m.Misses)
}

func (*Beat) Kind() Kind { return KindBeat }
func (m *Beat) Fields(c *codec.Codec) {
	codec.List(c, &m.Disks, maxItems, diskSize, func(c *codec.Codec, d *Disk) { d.Fields(c) })
	c.U64(&m.ReadBytes)
	c.U64(&m.WriteBytes)
	c.U64(&m.ReadOps)
	c.U64(&m.WriteOps)
	c.U64(&m.Errors)
	c.U32(&m.Queue)
	if has(c, Topology) {
		c.Bool(&m.Relabel)
		c.Str(&m.Rack, maxText)
		c.Str(&m.Labels, maxText)
	}
	failureFields(c, &m.Failures)
	addressFields(c, &m.Addrs)
	if has(c, Release6) {
		m.Cache.fields(c)
		m.SSD.fields(c)
	}
}

// Trouble tells the master of copies that are gone (their disk failed) or
// damaged (their bytes do not match their checksums). A damaged copy still
// exists and is replaced by the master. Reply: Empty.
type Trouble struct {
	Lost    []chunk.ID
	Damaged []chunk.ID
}

func (*Trouble) Kind() Kind { return KindTrouble }
func (m *Trouble) Fields(c *codec.Codec) {
	id := func(c *codec.Codec, id *chunk.ID) { codec.Uint(c, id) }
	codec.List(c, &m.Lost, maxItems, 8, id)
	codec.List(c, &m.Damaged, maxItems, 8, id)
}

// Delete orders copies to be removed if their version is at most the given one
// (Copy.Length is unused). Reply: Empty, when it is durable.
type Delete struct {
	Epoch  uint64
	Copies []Copy
}

func (*Delete) Kind() Kind { return KindDelete }
func (m *Delete) Fields(c *codec.Codec) {
	c.U64(&m.Epoch)
	codec.List(c, &m.Copies, maxItems, 16, func(c *codec.Codec, k *Copy) { k.Fields(c) })
}

// SetVersion raises a copy from a version in Min..Max to Version, durably. The Note of the copy goes along if it
// is of the version just below, or if that is Max and the note is not older than Min. With the feature Healing,
// Version 0 marks the copy as outdated.
// Reply: Empty.
type SetVersion struct {
	Epoch   uint64
	Chunk   chunk.ID
	Min     chunk.Version
	Max     chunk.Version
	Version chunk.Version
}

func (*SetVersion) Kind() Kind { return KindSetVersion }
func (m *SetVersion) Fields(c *codec.Codec) {
	c.U64(&m.Epoch)
	codec.Uint(c, &m.Chunk)
	c.U32((*uint32)(&m.Min))
	c.U32((*uint32)(&m.Max))
	c.U32((*uint32)(&m.Version))
}

// Replicate orders a server to make a copy of a chunk from another server,
// replacing whatever copy it has. The new copy gets Version when it is whole
// and durable. Reply: Empty.
type Replicate struct {
	Epoch   uint64
	Loc     ChunkLoc // what to read, from any of Loc.Replicas; a new copy goes to one of Loc.Disks
	Version chunk.Version

	NameDisk bool // the reply is a DiskOfReply with the disk of the copy. With the feature DiskPlacement.
	// Heal: Loc has all copies, damaged ones and that of the server itself included. A block that all of them refuse is
	// marked as lost in the new copy: see DiskOfReply.Incomplete. With the feature Healing.
	Heal bool

	// Kin are chunks without a lease of which this server has a valid copy, and with which the chunk may share bytes below
	// their Length. The first Checked of them have just been copied; bytes of the others are read before they are shared.
	// With the feature Families.
	Kin     []Copy
	Checked uint32
	// Witnesses are further servers with the chunk. Nothing is read from them, but they may be asked what it shares with
	// Kin. With the feature Release7.
	Witnesses []Replica
}

func (*Replicate) Kind() Kind { return KindReplicate }
func (m *Replicate) Fields(c *codec.Codec) {
	c.U64(&m.Epoch)
	m.Loc.Fields(c)
	c.U32((*uint32)(&m.Version))
	if has(c, DiskPlacement) {
		c.Bool(&m.NameDisk)
	}
	if has(c, Healing) {
		c.Bool(&m.Heal)
	}
	if has(c, Families) {
		copyList(c, &m.Kin)
		c.U32(&m.Checked)
	}
	if has(c, Release7) {
		codec.List(c, &m.Witnesses, maxReplicas, 12, func(c *codec.Codec, r *Replica) { r.Fields(c) })
	}
}

// ReplicateMany is Replicate for several small chunks that the same servers have. It needs the feature BatchedRepair.
// Reply: ReplicateManyReply, when all copies are durable that could be made.
type ReplicateMany struct {
	Epoch  uint64
	From   []Replica // best first
	Copies []Copy    // each is read at its Version, and gets it; Length is not used
	Disks  []uint64  // new copies go to one of them; none: to any
	Valid  []uint32  // for each of Copies, as in ChunkLoc; none: all bytes count. With the feature Trims.

	// Families has lists of Copies that share bytes, which may be large chunks, each with their Replicate.Kin. With the
	// feature Families.
	Families [][]Copy
}

func (*ReplicateMany) Kind() Kind { return KindReplicateMany }
func (m *ReplicateMany) Fields(c *codec.Codec) {
	c.U64(&m.Epoch)
	codec.List(c, &m.From, maxReplicas, 12, func(c *codec.Codec, r *Replica) { r.Fields(c) })
	codec.List(c, &m.Copies, maxItems, 16, func(c *codec.Codec, k *Copy) { k.Fields(c) })
	diskList(c, &m.Disks)
	if has(c, Trims) {
		c.U32s(&m.Valid, maxItems)
	}
	if has(c, Families) {
		codec.List(c, &m.Families, maxItems, 4, copyList)
	}
}

// ReplicateManyReply has the result for each of ReplicateMany.Copies, or of MoveCopies.Copies.
type ReplicateManyReply struct {
	Codes []status.Code
	Disks []uint64 // where each is that has succeeded. With the feature DiskPlacement.
}

func (*ReplicateManyReply) Kind() Kind { return KindReplicateManyReply }
func (m *ReplicateManyReply) Fields(c *codec.Codec) {
	codec.List(c, &m.Codes, maxItems, 2, codec.Uint[status.Code])
	diskList(c, &m.Disks)
}

// Clone orders that a chunk To is made, at ToVersion, with the bytes that From has here at Version,
// without copying them. It needs the feature Snapshots. Reply:
// Empty, when it is durable, also when To is there at ToVersion already. Errors: status.NoChunk
// without From, status.StaleVersion if From or To has another version.
type Clone struct {
	Epoch     uint64
	From      chunk.ID
	Version   chunk.Version
	To        chunk.ID
	ToVersion chunk.Version

	// With the feature Origins:
	Origin  string // encoded, for To, also if that is there already; "": none
	Replace bool   // a copy of To that is there is replaced, in one step if it is on the disk of From
}

func (*Clone) Kind() Kind { return KindClone }
func (m *Clone) Fields(c *codec.Codec) {
	c.U64(&m.Epoch)
	codec.Uint(c, &m.From)
	c.U32((*uint32)(&m.Version))
	codec.Uint(c, &m.To)
	c.U32((*uint32)(&m.ToVersion))
	if has(c, Origins) {
		c.Str(&m.Origin, MaxOrigin)
		c.Bool(&m.Replace)
	}
}

// Digest asks for the state of one copy, to reconcile copies after a writer
// died. The server first makes all it has accepted durable; from then on the
// copy takes no writes at its present version (NoLease). Reply: DigestReply.
type Digest struct {
	Epoch uint64
	Chunk chunk.ID

	Tolerant bool // damage is no error: see DigestReply.Damaged. With the feature Healing.
	Map      bool // the reply is a MapReply, and the copy is neither read nor closed. With the feature Release6.
}

func (*Digest) Kind() Kind { return KindDigest }
func (m *Digest) Fields(c *codec.Codec) {
	c.U64(&m.Epoch)
	codec.Uint(c, &m.Chunk)
	if has(c, Healing) {
		c.Bool(&m.Tolerant)
	}
	if has(c, Release6) {
		c.Bool(&m.Map)
	}
}

// DigestReply: Writes counts the writes taken at Version. Blocks has one CRC32C
// of each 64 KiB up to Length (holes as zeros).
type DigestReply struct {
	Version chunk.Version
	Length  uint32
	Writes  uint64
	Blocks  []uint32

	// Runs is a checksum of where the copy has data: in an overlay a hole and stored zeros differ. With the feature
	// Stripes.
	Runs uint32

	// With the feature Healing:
	Damaged bool // not all of it can be read, so there are no Blocks and Runs
	Doubted bool // see Audit.Doubted

	Pages uint32 // see PagesOf; 0: it is not known. With the feature Release5.
}

func (*DigestReply) Kind() Kind { return KindDigestReply }
func (m *DigestReply) Fields(c *codec.Codec) {
	c.U32((*uint32)(&m.Version))
	c.U32(&m.Length)
	c.U64(&m.Writes)
	c.U32s(&m.Blocks, maxItems)
	if has(c, Stripes) {
		c.U32(&m.Runs)
	}
	if has(c, Healing) {
		c.Bool(&m.Damaged)
		c.Bool(&m.Doubted)
	}
	if has(c, Release5) {
		c.U32(&m.Pages)
	}
}
