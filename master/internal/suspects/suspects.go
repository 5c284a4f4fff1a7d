// Package suspects is the master's table of what is sick but not dead. Mounts, chunkservers and the master itself
// report the paths that they find broken or slow; the table blames the party that several reports have in common, and
// says which chunkservers are to get nothing new. It also notices a chunkserver that comes and goes.
//
// It is pure: time comes in as nanoseconds. The master's loop owns the Table and is its only caller. Nothing is stored:
// reporters repeat what they see, and a report that is not repeated expires.
package suspects

import (
	"cmp"
	"maps"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

const (
	second = int64(1_000_000_000)
	// reportLife is how long a report counts. Reporters repeat theirs every two seconds.
	reportLife = 10 * second
	// A chunkserver flaps when it was lost flapLosses times, each within StableAfter of the one before.
	flapLosses = 3
	// StableAfter is how long after its last loss a chunkserver is trusted again.
	StableAfter = 60 * second
)

// Party is a chunkserver or a mount. The zero Party is the master.
type Party struct {
	Server  chunk.Server
	Session uint64
	// Confined: it is a mount that is not trusted. Its reports count for itself, and for no verdict.
	Confined bool
}

func (p Party) compare(o Party) int {
	return cmp.Or(cmp.Compare(p.Server, o.Server), cmp.Compare(p.Session, o.Session))
}

// Path is one fault as one party has measured it.
type Path struct {
	From Party
	wire.Fault
}

func (p *Path) to() Party { return Party{Server: p.Server} }

type report struct {
	at     int64
	faults []wire.Fault
}

// history is how a chunkserver has come and gone.
type history struct {
	connected, lost int64
	losses          int // in a row
}

// Table has the reports and what follows from them.
type Table struct {
	reports map[Party]*report
	servers map[chunk.Server]*history
	stale   bool // verdict is
	verdict Verdict
}

// New makes an empty Table.
func New() *Table {
	return &Table{reports: map[Party]*report{}, servers: map[chunk.Server]*history{}}
}

// Report replaces what a party has reported before. What was measured before the chunkserver in question last
// connected is about another process.
func (t *Table) Report(now int64, from Party, faults []wire.Fault) {
	faults = slices.DeleteFunc(slices.Clone(faults), func(f wire.Fault) bool {
		h := t.servers[f.Server]
		return h != nil && now-int64(f.Age)*second/1000 < h.connected
	})
	old := t.reports[from]
	if len(faults) == 0 {
		delete(t.reports, from)
		t.stale = t.stale || old != nil
		return
	}
	t.reports[from] = &report{now, faults}
	t.stale = t.stale || old == nil ||
		!slices.EqualFunc(old.faults, faults, func(a, b wire.Fault) bool { return a.Server == b.Server && a.What == b.What })
}

// Reported lists the chunkservers with which a party has a fault.
func (t *Table) Reported(by Party) (list []chunk.Server) {
	if r := t.reports[by]; r != nil {
		for _, f := range r.faults {
			list = append(list, f.Server)
		}
	}
	return list
}

// Unusable is Reported without the chunkservers that only have a slow disk: they use their others.
func (t *Table) Unusable(by Party) (list []chunk.Server) {
	if r := t.reports[by]; r != nil {
		for _, f := range r.faults {
			if f.What != wire.FaultSlowDisk {
				list = append(list, f.Server)
			}
		}
	}
	return list
}

func (t *Table) history(id chunk.Server) *history {
	if t.servers[id] == nil {
		t.servers[id] = &history{}
	}
	return t.servers[id]
}

// Connected notes that a chunkserver has registered.
func (t *Table) Connected(now int64, id chunk.Server) { t.history(id).connected = now }

// Lost notes that a chunkserver's connection has ended. It is not sick then, but down.
func (t *Table) Lost(now int64, id chunk.Server) {
	h := t.history(id)
	if !slices.Contains(t.Reported(Party{Server: id}), 0) { // else it connects anew for another size of packets
		h.lost, h.losses = now, h.losses+1
	}
	delete(t.reports, Party{Server: id})
	for _, r := range t.reports {
		r.faults = slices.DeleteFunc(r.faults, func(f wire.Fault) bool { return f.Server == id })
	}
	t.stale = true
}

// Judge lets what is old expire and brings the verdict up to date, for a cluster of so many chunkservers. It says
// whether the verdict may have changed.
func (t *Table) Judge(now int64, servers int) bool {
	for from, r := range t.reports {
		if now-r.at > reportLife {
			delete(t.reports, from)
			t.stale = true
		}
	}
	for _, h := range t.servers {
		if h.losses > 0 && now-h.lost > StableAfter {
			h.losses, t.stale = 0, true
		}
	}
	if !t.stale {
		return false
	}
	t.stale, t.verdict = false, judge(t.paths(), t.flapping(servers))
	return true
}

// Verdict is that of the last Judge. It is never changed.
func (t *Table) Verdict() Verdict { return t.verdict }

func (t *Table) paths() (list []Path) {
	for _, from := range slices.SortedFunc(maps.Keys(t.reports), Party.compare) {
		if from.Confined {
			continue
		}
		for _, f := range t.reports[from].faults {
			list = append(list, Path{from, f})
		}
	}
	return list
}

// flapping lists the chunkservers that come and go, unless most do: then the cause is at the master.
func (t *Table) flapping(servers int) (list []Flapping) {
	for _, id := range slices.Sorted(maps.Keys(t.servers)) {
		if h := t.servers[id]; h.losses >= flapLosses {
			list = append(list, Flapping{id, h.losses})
		}
	}
	if 2*len(list) > servers {
		return nil
	}
	return list
}
