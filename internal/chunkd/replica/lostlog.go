package replica

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// LostLogDisk is a disk that was opened after a crash without the log on its SSD. Each of its replicas may be an earlier
// state of itself, or be absent. It must not serve, nor the chunkserver say that it lacks a chunk, until DiscardSuspects
// has succeeded.
type LostLogDisk interface {
	Disk
	// Doubted is that of its Ledger.
	Doubted() []chunk.ID
	// MakeEmpty makes replicas without data at version 0, of those chunks that no disk of the chunkserver has.
	MakeEmpty(ids []chunk.ID) error
	ClearLogLost() error
}

// DiscardSuspects gives version 0 to the replicas that may have lost acknowledged writes, and returns how many they were.
// From then on the disk is like any other, for every leader. ask calls the same leader each time. After an error it is
// begun again.
func DiscardSuspects(d LostLogDisk, ask func(m, reply wire.Message) error) (discarded int, err error) {
	round := func(m *wire.Audit) (next uint32, err error) {
		var reply wire.AuditReply
		m.Disk, m.LogLost = d.ID(), true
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

// discard carries out a list of suspects. A disk that is only read hides them.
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

// zero gives a replica version 0. Its count of writes stays if that is of the chunk's present version, so that the best of
// several such replicas can be told.
func zero(d Disk, k wire.Suspect, info Info) error {
	if info.Version < k.Version && info.Writes > 0 {
		if err := d.SetVersion(k.Chunk, info.Version+1); err != nil {
			return err
		}
	}
	return d.SetVersion(k.Chunk, 0)
}
