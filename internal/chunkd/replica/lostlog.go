package replica

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// LogHost is a Host whose disks may wait for their write-ahead logs on an SSD. A disk goes on without its log only at
// the master's order.
type LogHost interface {
	// Waiting lists the disks that wait for their logs, in the state that they have without them.
	Waiting() []WaitingDisk
}

// WaitingDisk is a disk that waits for its write-ahead log.
type WaitingDisk interface {
	Stat(id chunk.ID) (Info, bool)
	// Discard ends the wait if the disk is waiting for the given log. The disk then becomes a LostLogDisk.
	Discard(log uint64)
}

func waitingDisks(h Host) ([]WaitingDisk, error) {
	if host, ok := h.(LogHost); ok {
		return host.Waiting(), nil
	}
	return nil, status.Errorf(status.Unsupported, "this chunkserver has no logs")
}

// findWhole answers a wire.FindWhole: which of copies a waiting disk has complete without its log. A replica ceases to
// be open only after its last write, so the log has nothing of a replica that is not open.
func findWhole(h Host, copies []wire.Copy) (wire.Message, error) {
	disks, err := waitingDisks(h)
	reply := &wire.WholeReply{}
	for _, k := range copies {
		whole := func(d WaitingDisk) bool {
			info, ok := d.Stat(k.Chunk)
			return ok && info.Version >= max(k.Version, 1) && !info.Open
		}
		if slices.ContainsFunc(disks, whole) {
			reply.Chunks = append(reply.Chunks, k.Chunk)
		}
	}
	return reply, err
}

// discardLogs carries out a wire.DiscardLogs: the disks that wait for these logs go on without them.
func discardLogs(h Host, logs []uint64) error {
	disks, err := waitingDisks(h)
	for _, d := range disks {
		for _, log := range logs {
			d.Discard(log)
		}
	}
	return err
}

// LostLogDisk is a disk that was opened after a crash without the log on its SSD. Each of its replicas may be an earlier
// state of itself, or be absent. It must not serve, nor the chunkserver say that it lacks a chunk, until DiscardSuspects
// has succeeded.
type LostLogDisk interface {
	Disk
	// Writer is the chunkserver that had the disk at the crash.
	Writer() chunk.Server
	// Doubted is Ledger.Doubted of the disk.
	Doubted() []chunk.ID
	// MakeEmpty makes replicas without data at version 0, of those chunks that no disk of the chunkserver has.
	MakeEmpty(ids []chunk.ID) error
	ClearLogLost() error
}

// DiscardSuspects gives version 0 to the replicas that may have lost acknowledged writes, and returns their number.
// From then on the disk is like any other, for every leader. ask must call the same leader each time. After an error,
// call DiscardSuspects again.
func DiscardSuspects(d LostLogDisk, ask func(m, reply wire.Message) error) (discarded int, err error) {
	round := func(m *wire.Audit) (next uint32, err error) {
		var reply wire.AuditReply
		m.Disk, m.LogLost, m.Writer = d.ID(), true, d.Writer()
		if err := ask(m, &reply); err != nil {
			return 0, err
		}
		n, err := discard(d, reply.Suspects)
		discarded += n
		return reply.Next, err
	}
	for ids := range slices.Chunk(d.Doubted(), auditBatch) {
		if _, err := round(&wire.Audit{Doubted: ids}); err != nil {
			return discarded, err
		}
	}
	for from := uint32(0); ; {
		if from, err = round(&wire.Audit{From: from}); err != nil || from == 0 {
			break
		}
	}
	if err != nil || isReadOnly(d) {
		return discarded, err
	}
	return discarded, d.ClearLogLost()
}

// discard gives version 0 to the replicas that the leader suspects of having lost writes. A read-only disk hides them
// instead.
func discard(d LostLogDisk, suspects []wire.Suspect) (discarded int, err error) {
	var absent []chunk.ID
	for _, k := range suspects {
		info, ok := d.Stat(k.Chunk)
		if !ok && k.Min == 0 {
			absent = append(absent, k.Chunk)
		}
		if !ok || info.Version < max(k.Min, 1) || IsNote(k.Chunk) {
			continue
		}
		if discarded++; isReadOnly(d) {
			err = d.Delete([]chunk.ID{k.Chunk})
		} else {
			err = zero(d, k, info)
		}
		if err != nil {
			return discarded, err
		}
	}
	if len(absent) == 0 || isReadOnly(d) {
		return discarded, nil
	}
	return discarded, d.MakeEmpty(absent)
}

// zero gives a replica version 0. The replica keeps its count of writes only if it had the chunk's current version, so
// that the master can pick the best of several such replicas.
func zero(d Disk, k wire.Suspect, info Info) error {
	if info.Version < k.Version && info.Writes > 0 {
		if err := d.SetVersion(k.Chunk, info.Version+1); err != nil {
			return err
		}
	}
	return d.SetVersion(k.Chunk, 0)
}
