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

// Ledger is what a disk keeps for the case that it is set back: see segment.Ledger.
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
	// Ask calls the leader. The error is status.Unsupported if that does not know the request.
	Ask(m, reply wire.Message) error
}

// Auditor keeps a disk that was set back to an earlier copy of itself from serving old bytes.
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

// CheckTrusted refuses to read a replica that is doubted.
func CheckTrusted(id chunk.ID, info Info) error {
	if info.Doubted {
		return status.Errorf(status.Again, "chunk %v was being written when its disk stopped, and awaits the master's check", id)
	}
	return nil
}

// Check shows the leader the stamp and the doubted replicas, and carries out its verdicts. It is due for each new
// connection to a leader, and again until it reports that all is settled.
func (a *Auditor) Check(h AuditHost) (settled bool, err error) {
	doubted, stamp := a.Ledger.Doubted(), a.Ledger.Stamp()
	if i := slices.IndexFunc(doubted, IsNote); i >= 0 { // they were raised with their replicas, and come last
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
	if behind && a.confirmed && !isReadOnly(a.Disk) { // the process was set back with its disk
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

// ShowDoubts only tells the leader which replicas of a disk are doubted, so that it deletes no other copy of them. It
// needs no I/O of the disk, and leaves the verdicts to Check. It may run beside Check, but not beside Finalize: a stamp
// that arrives after its successor looks set back.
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

// outdate gives a doubted replica version 0, which every master and every reader takes for stale. A disk that is only
// read hides it instead. One that an order has stays doubted.
func (a *Auditor) outdate(h AuditHost, id chunk.ID) error {
	if begin(h, id, nil) != nil {
		return nil
	}
	defer end(h, id)
	if info, _ := a.Disk.Stat(id); !info.Doubted { // it was replaced meanwhile
		return nil
	}
	defer h.Changed(Created, id)
	if isReadOnly(a.Disk) {
		defer h.Changed(Deleted, id)
		return a.Disk.Delete([]chunk.ID{id})
	}
	return a.Disk.SetVersion(id, 0)
}

// raiseStamp raises the stamp if the disk has taken writes since the last time, and shows it to the leader.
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

// Finalize raises the stamp if that is due, and finalizes the open replicas whose leases are over. It reports whether any
// were open.
func (a *Auditor) Finalize(h AuditHost) (open bool, err error) {
	list := a.Ledger.Open()
	if len(list) == 0 || !a.confirmed || isReadOnly(a.Disk) {
		return false, nil
	}
	if err := a.raiseStamp(h); err != nil {
		return true, err
	}
	for ids := range slices.Chunk(list, auditBatch) {
		var ask wire.OldNotes // the same question: is the lease on that version over?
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
