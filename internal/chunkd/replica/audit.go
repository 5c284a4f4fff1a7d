package replica

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	// FinalizeBeats is the least number of heartbeats between two calls of Auditor.Finalize that find open replicas.
	FinalizeBeats = 5

	auditBatch = 4096 // replicas in one message
)

// Ledger is what a disk stores to detect that it was rolled back: see segment.Ledger.
type Ledger interface {
	Stamp() uint32
	SetStamp(stamp uint32) error
	Written() bool
	Open() []chunk.ID
	Doubted() []chunk.ID
	DoubtAll()
	Trust(id chunk.ID)
	Finalize(id chunk.ID, v chunk.Version) error
}

// AuditHost is the chunkserver as an Auditor sees it.
type AuditHost interface {
	Replicas
	Changed(change Change, ids ...chunk.ID)
	// Ask calls the leader. The error is status.Unsupported if the leader does not know the request.
	Ask(m, reply wire.Message) error
}

// Auditor keeps a disk that was rolled back to an earlier copy of itself from serving old bytes.
//
// A version rises when a lease begins, so the replicas that can lack writes of their version are those that were open
// when the copy was taken. A disk cannot tell that from a restart. So its open replicas are doubted at each start, and
// are not read before the leader has judged them: by the stamp of the disk, and by the other copies, since the record
// of the stamp lags. One goroutine uses an Auditor at a time.
type Auditor struct {
	Disk   Disk
	Ledger Ledger

	confirmed bool // a leader has found the stamp to be the latest
}

// CheckTrusted refuses to read a doubted replica: one that was being written when its disk stopped, and that the leader
// has not judged yet.
func CheckTrusted(id chunk.ID, info Info) error {
	if info.Doubted {
		return status.Errorf(status.Again, "chunk %v was being written when its disk stopped, and awaits the master's check", id)
	}
	return nil
}

// Check sends the leader the disk's stamp and doubted replicas, and carries out the verdicts. Call it for each new
// connection to a leader, and again until it reports settled.
func (a *Auditor) Check(h AuditHost) (settled bool, err error) {
	doubted, stamp := a.Ledger.Doubted(), a.Ledger.Stamp()
	if i := slices.IndexFunc(doubted, IsNote); i >= 0 { // notes sort last, and were raised with their replicas
		for _, id := range doubted[i:] {
			a.Ledger.Trust(id)
		}
		doubted = doubted[:i]
	}
	var reply wire.AuditReply
	for rest := doubted; ; {
		m := &wire.Audit{Disk: a.Disk.ID(), Stamp: stamp, Doubted: rest[:min(len(rest), auditBatch)]}
		reply = wire.AuditReply{}
		if err = h.Ask(m, &reply); status.CodeOf(err) == status.Unsupported {
			reply, err = wire.AuditReply{Current: m.Doubted}, nil
		}
		if err == nil {
			err = a.obey(h, &reply)
		}
		if err != nil {
			return false, err
		}
		if rest = rest[len(m.Doubted):]; len(rest) == 0 {
			break
		}
	}
	behind := reply.Stamp > stamp
	if behind && a.confirmed && !isReadOnly(a.Disk) { // the running process was rolled back with its disk
		a.confirmed = false
		a.Ledger.DoubtAll()
	}
	settled = len(a.Ledger.Doubted()) == 0
	if (behind || stamp == 0) && settled && !isReadOnly(a.Disk) {
		err = a.Ledger.SetStamp(max(reply.Stamp, 1))
	}
	a.confirmed = err == nil && (!behind || settled)
	return settled && err == nil, err
}

// ShowDoubts tells the leader which replicas of a disk are doubted, so that the leader deletes no other replica of
// these chunks. It needs no disk I/O, and leaves the verdicts to Check. It may run concurrently with Check, but not
// with Finalize: a stamp that arrives after its successor looks like a rollback.
func ShowDoubts(disk uint64, l Ledger, ask func(m, reply wire.Message) error) error {
	stamp := l.Stamp()
	for ids := range slices.Chunk(slices.DeleteFunc(l.Doubted(), IsNote), auditBatch) {
		err := ask(&wire.Audit{Disk: disk, Stamp: stamp, Doubted: ids}, &wire.AuditReply{})
		if err != nil && status.CodeOf(err) != status.Unsupported {
			return err
		}
	}
	return nil
}

func isReadOnly(d Disk) bool {
	r, ok := d.(ReadOnlyDisk)
	return ok && r.ReadOnly()
}

func (a *Auditor) obey(h AuditHost, verdicts *wire.AuditReply) error {
	for _, id := range verdicts.Current {
		a.Ledger.Trust(id)
	}
	for _, id := range verdicts.Outdated {
		if err := a.outdate(h, id); err != nil {
			return err
		}
	}
	return nil
}

// outdate gives a doubted replica version 0, which every master and every reader takes for stale. A read-only disk
// hides the replica instead. A replica that an order has reserved stays doubted.
func (a *Auditor) outdate(h AuditHost, id chunk.ID) error {
	if begin(h, id, nil) != nil {
		return nil
	}
	defer end(h, id)
	if info, _ := a.Disk.Stat(id); !info.Doubted { // the replica was replaced meanwhile
		return nil
	}
	defer h.Changed(Created, id)
	if isReadOnly(a.Disk) {
		defer h.Changed(Deleted, id)
		return a.Disk.Delete([]chunk.ID{id})
	}
	return a.Disk.SetVersion(id, 0)
}

// raiseStamp raises the disk's stamp if the disk was written since the last raise, and sends the stamp to the leader.
func (a *Auditor) raiseStamp(h AuditHost) error {
	if !a.Ledger.Written() {
		return nil
	}
	m := &wire.Audit{Disk: a.Disk.ID(), Stamp: a.Ledger.Stamp() + 1}
	if err := a.Ledger.SetStamp(m.Stamp); err != nil {
		return err
	}
	if err := h.Ask(m, &wire.AuditReply{}); status.CodeOf(err) != status.Unsupported {
		return err
	}
	return nil
}

// Finalize raises the disk's stamp if the disk was written, asks the leader which leases of open replicas are over, and
// marks those replicas as no longer open. It reports whether any were open.
func (a *Auditor) Finalize(h AuditHost) (open bool, err error) {
	list := a.Ledger.Open()
	if len(list) == 0 || !a.confirmed || isReadOnly(a.Disk) {
		return false, nil
	}
	if err := a.raiseStamp(h); err != nil {
		return true, err
	}
	for ids := range slices.Chunk(list, auditBatch) {
		var ask wire.OldNotes // OldNotes asks what is needed here, too: is the lease on this version over?
		for _, id := range ids {
			if info, ok := a.Disk.Stat(id); ok {
				ask.Notes = append(ask.Notes, wire.Copy{Chunk: id, Version: info.Version})
			}
		}
		var over wire.OldNotesReply
		if err := h.Ask(&ask, &over); err != nil {
			return true, err
		}
		for _, k := range over.Notes {
			if err := a.Ledger.Finalize(k.Chunk, k.Version); err != nil {
				return true, err
			}
		}
	}
	return true, nil
}
