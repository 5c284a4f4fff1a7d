package replica

import (
	"errors"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Replicas is the replicas of a chunkserver, on all its disks.
type Replicas interface {
	// Lock returns the Fence of a chunk at a moment when no write is between Fence.Writable and the disk. The caller
	// must not wait for a disk until Unlock.
	Lock(id chunk.ID) *Fence
	Unlock(id chunk.ID)

	// Find returns the disk that has a replica. The error is status.NoChunk or ErrOpening if none has.
	Find(id chunk.ID) (Disk, Info, error)
}

// Host is the chunkserver as one order sees it. Orders run concurrently with each other and with writes.
type Host interface {
	Epochs
	Replicas

	// ChooseDisk returns the disk for a new replica: one of among, unless that is empty, and none that is being
	// drained.
	ChooseDisk(among []uint64) (Disk, error)
	// Drain records which disks are being drained.
	Drain(m *wire.DrainDisks)
	// EachDisk calls do for all disks of the map, in parallel if it can, and returns one of the errors.
	EachDisk(chunks map[Disk][]chunk.ID, do func(Disk, []chunk.ID) error) error

	// Changed records a change of replicas for the next report to each master.
	Changed(change Change, ids ...chunk.ID)
	// Report returns when the master that gave the order has all changes recorded so far.
	Report() error
}

// Disk is the chunk store of one disk. Its changes are durable when they return. Values must be comparable.
type Disk interface {
	ID() uint64 // the disk's identity
	Stat(id chunk.ID) (Info, bool)
	Sync(ids []chunk.ID) error
	SetVersion(id chunk.ID, v chunk.Version) error
	Delete(ids []chunk.ID) error
	Clone(m *wire.Clone) error
	Trim(m *wire.Trim) error
	// Read fills p from the start of a chunk that has version v.
	Read(id chunk.ID, v chunk.Version, p []byte) error
	// Checksums returns the checksum of each DigestBlock of a chunk. Success clears the replica's Info.Incomplete.
	Checksums(id chunk.ID, info Info) ([]uint32, error)
	// Import fetches a chunk from other servers. It replaces the disk's replica in one step, and only when it is whole.
	Import(m *wire.Replicate) error
	// ImportMany is Import for small chunks, which share their flushes. It returns the result of each.
	ImportMany(list []*wire.Replicate) []error
}

// ReadOnlyDisk is a Disk that may be read-only. While it is, changes fail with status.ReadOnly, except for Delete,
// which hides the replicas until the disk is opened again.
type ReadOnlyDisk interface {
	Disk
	ReadOnly() bool
}

// Info describes a replica.
type Info struct {
	Version chunk.Version
	Length  uint32 // bytes up to the end of the last data
	Writes  uint64 // the number of writes at Version

	Open       bool // the replica was written under a lease that is not known to have ended
	Doubted    bool // see Auditor
	Incomplete bool // the replica may lack blocks that are lost in all copies
}

// DigestBlock is the unit of wire.DigestReply.Blocks, in bytes.
const DigestBlock = 64 << 10

// ErrOpening is the answer for a chunk that may be on a disk which does not serve yet.
var ErrOpening = status.Errorf(status.Again, "the chunkserver is still opening its disks")

// NotFound reports whether an error of Host.Find means that no disk in service has the chunk.
func NotFound(err error) bool {
	return errors.Is(err, ErrOpening) || status.CodeOf(err) == status.NoChunk
}
