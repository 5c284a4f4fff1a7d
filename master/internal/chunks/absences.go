package chunks

import (
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// absences logs, for each chunkserver that is down, the leases under which it may have been written to. Only the leader
// that has granted a lease knows its set. Without the record the next one would have to suspect the last writes of any
// lease on any chunkserver that is down, and wait for it.
//
// A record stays true because a chunkserver joins no set while it is down, and the Registry admits none before the
// changelog has dropped its record.
type absences struct {
	*term
	servers  *Servers
	versions *versions

	passed  time.Time             // when the last pass began
	pass    []state.ServerAbsent  // the records that a pass through the leases is filling
	passing bool                  // one is under way
	logging map[chunk.Server]bool // its record is in flight
}

// recorded reports whether the changelog has a chunkserver as absent, or is about to.
func (a *absences) recorded(id chunk.Server) bool {
	_, ok := state.AbsenceOf(a.host.State(), id)
	return ok || a.logging[id]
}

// admitted is told of a chunkserver that may join sets from now on.
func (a *absences) admitted(id chunk.Server) {
	a.pass = slices.DeleteFunc(a.pass, func(r state.ServerAbsent) bool { return r.ID == id })
}

// tick shortens the records that there are, and begins a pass for the chunkservers that lack one.
func (a *absences) tick() {
	now := a.host.Now()
	if a.passing || now.Sub(a.passed) < settleBeats*a.cfg.Beat || !a.host.MastersHave(wire.Release6) {
		return
	}
	a.passed = now
	for _, known := range a.servers.expected() {
		s := a.servers.byID[known.ID]
		switch old, ok := state.AbsenceOf(a.host.State(), known.ID); {
		case s.connected() || a.logging[known.ID]:
		case ok:
			a.shorten(old)
		case s != nil:
			a.pass = append(a.pass, state.ServerAbsent{ID: known.ID, Since: s.seen.UnixNano()})
		default:
			a.pass = append(a.pass, state.ServerAbsent{ID: known.ID, Since: a.begun.UnixNano()})
		}
	}
	if a.passing = len(a.pass) > 0; !a.passing {
		return
	}
	a.host.Log(&state.Nop{}, func(_ state.Result, err error) { // behind the grants that have chosen them
		if err != nil {
			a.pass = nil
		}
		a.scan(0)
	})
}

// scan takes one step of a pass. A chunkserver with too many leases is left to a later pass.
func (a *absences) scan(at uint32) {
	if a.ended {
		return
	}
	at = a.host.State().LeasesFrom(at, ScanStep, func(c state.ChunkInfo) {
		set := a.setOf(c.ID)
		for i := range a.pass {
			if r := &a.pass[i]; len(r.Leases) <= state.MaxAbsentLeases && set.mayHave(r.ID) {
				r.Leases = append(r.Leases, c.ID)
			}
		}
	})
	a.pass = slices.DeleteFunc(a.pass, func(r state.ServerAbsent) bool { return len(r.Leases) > state.MaxAbsentLeases })
	if at != 0 && len(a.pass) > 0 {
		a.host.Post(func() { a.scan(at) })
		return
	}
	for _, r := range a.pass {
		a.commit(r)
	}
	a.pass, a.passing = nil, false
}

// shorten drops the leases from a record that have ended, or go on without its chunkserver.
func (a *absences) shorten(r state.ServerAbsent) {
	before := len(r.Leases)
	r.Leases = slices.DeleteFunc(slices.Clone(r.Leases), func(id chunk.ID) bool {
		c, _ := a.host.State().Chunk(id)
		return c.Lease == 0 || !a.setOf(id).mayHave(r.ID)
	})
	if len(r.Leases) < before {
		a.commit(r)
	}
}

// commit logs a record. If that fails, a later tick finds that it is lacking.
func (a *absences) commit(r state.ServerAbsent) {
	a.logging[r.ID] = true
	a.host.Log(&r, func(state.Result, error) { delete(a.logging, r.ID) })
}

// leaseSet is the set of a lease; empty: it is not known, or is about to change.
type leaseSet []chunk.Server

func (s leaseSet) mayHave(id chunk.Server) bool { return len(s) == 0 || slices.Contains(s, id) }

func (a *absences) setOf(id chunk.ID) leaseSet {
	if a.versions.ahead(id) {
		return nil
	}
	return a.versions.replicas.plan.LeaseSet(id)
}

// absentees are the expected chunkservers that are not ready, at one moment.
type absentees struct {
	records    []state.ServerAbsent
	unrecorded int
	noServers  bool // the changelog has none at all
}

func (t *Servers) absentees() absentees {
	a := absentees{noServers: t.host.State().Totals().Servers == 0}
	for _, s := range t.expected() {
		if t.byID[s.ID].ready() {
			continue
		}
		if r, ok := state.AbsenceOf(t.host.State(), s.ID); ok {
			a.records = append(a.records, r)
		} else {
			a.unrecorded++
		}
	}
	return a
}

// count is how many of them may have writes of a chunk's lease or, if it has none, a copy.
func (a absentees) count(c *state.ChunkInfo) int {
	n := a.unrecorded
	for _, r := range a.records {
		if c.Lease == 0 || slices.Contains(r.Leases, c.ID) {
			n++
		}
	}
	return n
}

// mayHold is Servers.Missing for those alone.
func (a absentees) mayHold(c *state.ChunkInfo) bool { return a.noServers || a.count(c) > 0 }
