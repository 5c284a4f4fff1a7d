package chunks

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/reconcile"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Logs decides for the disks that wait after a crash for the logs on their SSDs. A chunk is at risk if its last writes may
// be in such a log only:
//
//   - It has an open lease whose set may include a waiting disk, and no member with a valid copy serves. Logs has that
//     lease ended, by its writer or by Recovery, to which the disk is away like any other.
//   - Or no disk that serves has a valid copy with all blocks, and no waiting disk has a whole one.
//
// When no chunk is at risk, all waiting disks are ordered to discard their logs. Else only the operator can do that. The
// leases are looked at first, so that a chunk whose lease ends meanwhile is not missed.
//
// Also while no disk waits, Logs ends the leases none of whose copies is valid: their logs were discarded, or their disks have
// moved. The writer may be dead, and only recovery tells whether the file is whole or must be repaired.
type Logs struct {
	*term
	servers  *Servers
	orders   *orders
	replicas *Replicas
	disks    *Disks
	audits   *Audits

	checking bool
	next     time.Time // of a check
}

const (
	// riskBatch is how many chunks one page of Risks has at most.
	riskBatch = 4096
	// unleasedFrom is the position in Risks at which the chunks without a lease begin.
	unleasedFrom = 1 << 40
	// checkRest is by how many times the pause after a check is longer than the check.
	checkRest = 4
)

// awaited is a log for which a disk of a connected chunkserver waits.
type awaited struct {
	wire.AwaitedLog
	server *server
	disk   uint64
}

func awaitsLog(d wire.Disk) bool { return d.Awaits.ID != 0 }

func (l *Logs) awaited() (list []awaited) {
	for _, s := range l.servers.sorted() {
		for i := range s.beat.Disks {
			if d := &s.beat.Disks[i]; s.connected() && awaitsLog(*d) {
				list = append(list, awaited{d.Awaits, s, d.ID})
			}
		}
	}
	return list
}

// waitingServers lists the chunkservers of some logs, which are sorted by them.
func waitingServers(logs []awaited) (ids []chunk.Server) {
	for _, a := range logs {
		ids = append(ids, a.server.id)
	}
	return slices.Compact(ids)
}

// writersOf lists the chunkservers that have written some logs.
func writersOf(logs []awaited) (ids []chunk.Server) {
	for _, a := range logs {
		ids = append(ids, a.Writer)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// tick begins a check if one is due.
func (l *Logs) tick() {
	began := l.host.Now()
	if l.checking || began.Before(l.next) || l.replicas.counting || !l.replicas.warm {
		return
	}
	l.checking = true
	logs := l.awaited()
	end := func() {
		now := l.host.Now()
		l.checking, l.next = false, now.Add(max(l.cfg.Beat, checkRest*now.Sub(began)))
	}
	if len(logs) == 0 && l.replicas.plan.Stats().Missing == 0 {
		end()
		return
	}
	l.pollAll(len(logs) > 0, func(answered bool) {
		l.endLeases(logs, 0, true, func(none bool) {
			if answered && none {
				l.confirm(logs, 0, end)
			} else {
				end()
			}
		})
	})
}

// pollAll reports whether all connected chunkservers answer, and false unless it is needed. One that has lost its power a
// moment ago still seems to have its copies.
func (l *Logs) pollAll(needed bool, done func(answered bool)) {
	var connected []chunk.Server
	for _, s := range l.servers.sorted() {
		if needed && s.connected() {
			connected = append(connected, s.id)
		}
	}
	broadcast(l.orders, connected, pollLimit, &wire.Lead{Epoch: l.host.Epoch()}, func(answers acks) {
		done(needed && len(reconcile.Good(answers)) == len(connected))
	})
}

// endLeases revokes the leases that are at risk, from a position on. done learns whether there was none.
func (l *Logs) endLeases(logs []awaited, at uint32, none bool, done func(none bool)) {
	l.leasesAtRisk(logs, at, func(risks []state.ChunkInfo, next uint32) {
		for i := range risks {
			l.host.RevokeWrite(risks[i].Ino)
		}
		if none = none && len(risks) == 0; next == 0 {
			done(none)
			return
		}
		l.host.Post(func() { l.endLeases(logs, next, none, done) })
	})
}

// leasesAtRisk finds those in one part of the table of leases.
func (l *Logs) leasesAtRisk(logs []awaited, at uint32, done func(risks []state.ChunkInfo, next uint32)) {
	if l.ended {
		return
	}
	var leases, risks []state.ChunkInfo
	next := l.host.State().LeasesFrom(at, ScanStep, func(c state.ChunkInfo) { leases = append(leases, c) })
	all := l.host.Waits().Group(func() { done(risks, next) })
	defer all.Add()()
	spareOf := l.spareCopies(writersOf(logs))
	for _, c := range leases {
		if c.Part || c.Reserved {
			continue
		}
		spare, holders := spareOf(&c), l.replicas.holders(c.ID)
		if spare < 0 {
			risks = append(risks, c)
		} else if spare < len(holders)-len(l.replicas.Valid(c.ID)) { // placement does not know which stale ones are emptied
			answered := all.Add()
			broadcast(l.orders, holders, noteLimit, &wire.PeekNote{Epoch: l.host.Epoch(), Chunk: c.ID}, func(list notes) {
				kept := func(k reconcile.Answer[wire.NoteReply]) bool { return k.Err == nil && !emptied(k) }
				if len(slices.DeleteFunc(list, kept)) > spare {
					risks = append(risks, c)
				}
				answered()
			})
		}
	}
}

// spareCopies returns what tells, in this turn of the loop, how many copies of a leased chunk may be at version 0 when the
// logs of some chunkservers are to be discarded. It is negative if one of those may be in the set, and no member is known
// to serve.
//
// If the set is not known, a valid copy from before the lease counts as a member, as it will for reconcile.lostWrites: the
// others were made stale before the first write. But each discarded log leaves a copy at version 0, and those must not become
// as many as a whole set. Under this lease or a later one, they would make the chunk count as lost.
func (l *Logs) spareCopies(writers []chunk.Server) func(*state.ChunkInfo) int {
	plan, away, lacking := l.replicas.plan, l.servers.absentees(), l.disks.unsettledAmongReady()
	const none, all = -1, math.MaxInt
	raised := func(k placement.CopyInfo) bool { return k.Up && k.State == placement.Ahead } // by the last leader
	return func(c *state.ChunkInfo) int {
		known := len(plan.LeaseSet(c.ID)) > 0 // it does not list a member whose disk has dropped out
		switch {
		case l.replicas.onlyInvalid(c.ID) && !slices.ContainsFunc(plan.Copies(c.ID), raised):
			return none
		case len(writers) == 0:
			return all
		case plan.Healing().Incomplete(c.ID), known && l.replicas.current(c.ID) == 0:
			return none
		case known, !slices.ContainsFunc(writers, func(id chunk.Server) bool { return l.audits.mayBeMember(id, c.ID) }):
			return all
		case len(l.replicas.holders(c.ID)) == 0:
			return none
		}
		return int(c.Goal) - 1 - away.count(c) - lacking
	}
}

// confirm has the logs discarded unless a chunk without a lease is at risk, from a position on.
func (l *Logs) confirm(logs []awaited, at uint64, done func()) {
	l.unleasedAtRisk(logs, at, func(risks []chunk.ID, next uint64) {
		switch {
		case len(risks) > 0:
			done()
		case next != 0:
			l.host.Post(func() { l.confirm(logs, next, done) })
		default:
			for _, id := range waitingServers(logs) {
				l.discard(logs, id, wire.Event{Text: wire.OtherCopiesHaveIt}, func(error) {}) // else the next check does
			}
			done()
		}
	})
}

// unleasedAtRisk finds such chunks in one part of placement's table. A chunkserver that does not answer has no whole copy.
func (l *Logs) unleasedAtRisk(logs []awaited, at uint64, done func(risks []chunk.ID, next uint64)) {
	plan, m := l.replicas.plan, &wire.FindWhole{Epoch: l.host.Epoch()}
	if l.ended {
		return
	}
	if plan.Stats().Missing == 0 && !plan.Background().Overcounted() {
		done(nil, 0)
		return
	}
	next := plan.MissingFrom(at, missingStep, func(id chunk.ID) bool {
		if c, ok := l.host.State().Chunk(id); ok && c.Lease == 0 {
			m.Copies = append(m.Copies, wire.Copy{Chunk: id, Version: c.Min})
		}
		return len(m.Copies) < riskBatch
	})
	if len(m.Copies) == 0 {
		done(nil, next)
		return
	}
	broadcast(l.orders, waitingServers(logs), pollLimit, m, func(answers []reconcile.Answer[wire.WholeReply]) {
		whole := map[chunk.ID]bool{}
		for _, a := range answers {
			if a.Err == nil {
				for _, id := range a.Reply.Chunks {
					whole[id] = true
				}
			}
		}
		var risks []chunk.ID
		for _, k := range m.Copies {
			if !whole[k.Chunk] {
				risks = append(risks, k.Chunk)
			}
		}
		done(risks, next)
	})
}

// discard orders a chunkserver to discard those of some logs that are its own, and records that with the reason in e.
func (l *Logs) discard(logs []awaited, on chunk.Server, e wire.Event, done func(error)) {
	m := &wire.DiscardLogs{Epoch: l.host.Epoch()}
	for _, a := range logs {
		if a.server.id == on {
			m.Logs, e.Subject = append(m.Logs, a.ID), a.server.addr
		}
	}
	e.Kind, e.ID = wire.EventServerSSDLost, on.String()
	if news := l.audits.isNews(uint64(on)); news || e.Text != wire.OtherCopiesHaveIt {
		l.log.Warn("disks go on without the logs on their SSD", "server", on, "addr", e.Subject, "disks", len(m.Logs), "why", e.Text)
		l.host.Record(e)
	}
	l.orders.send(on, l.cfg.OrderLimit, m, nil, done)
}

// Risks finds the chunks that are at risk, from a position on. next is where to go on; 0: that was the end.
func (l *Logs) Risks(at uint64, done func(risks []chunk.ID, next uint64, err error)) {
	logs := l.awaited()
	switch {
	case len(logs) == 0:
		done(nil, 0, nil)
	case l.replicas.counting || !l.replicas.warm:
		done(nil, 0, status.Errorf(status.Again, "the master is still loading its chunks"))
	case at >= unleasedFrom:
		l.unleasedAtRisk(logs, at-unleasedFrom, func(risks []chunk.ID, next uint64) {
			if next != 0 {
				next += unleasedFrom
			}
			done(risks, next, nil)
		})
	default:
		l.leasesAtRisk(logs, uint32(at), func(leases []state.ChunkInfo, next uint32) {
			var risks []chunk.ID
			for i := range leases {
				risks = append(risks, leases[i].ID)
			}
			done(risks, cmp.Or(uint64(next), unleasedFrom), nil)
		})
	}
}

// Discard lets disks go on without their logs, at the order of an operator. Those that do not wait are left alone.
func (l *Logs) Discard(args *wire.DiscardLogsArgs, by string, done func(*wire.Empty, error)) {
	s, err := l.servers.named(args.Server)
	if err == nil && !l.servers.byID[s.ID].connected() {
		err = status.Errorf(status.NoServers, "chunkserver %s is not connected", s.Addr)
	}
	logs := slices.DeleteFunc(l.awaited(), func(a awaited) bool {
		return a.server.id != s.ID || !slices.Contains(args.Disks, DiskID(a.disk))
	})
	if err != nil || len(logs) == 0 {
		done(&wire.Empty{}, err)
		return
	}
	e := wire.Event{By: by, Text: fmt.Sprintf("the operator has discarded %d of its logs", len(logs))}
	l.discard(logs, s.ID, e, func(err error) { done(&wire.Empty{}, err) })
}
