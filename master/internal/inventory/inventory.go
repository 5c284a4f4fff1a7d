// Package inventory compares the disks that chunkservers report with those that the changelog has. A chunkserver that
// is connected and has listed all its copies may still lack a disk: then "no copy is known" does not mean "lost".
//
// The loop of the leading master owns a Table, feeds it with registrations and beats, and writes what Unlogged returns
// to the changelog. The package is pure: time comes in as nanoseconds from any beginning.
package inventory

import (
	"maps"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// Condition is what a chunkserver has last reported of a disk.
type Condition uint8

// The conditions.
const (
	Unreported Condition = iota // the chunkserver has not registered with this leader
	Serving
	Opening // it is in the report, and is about to serve
	Failed  // it is in the report, and does not serve
	Missing // it is not in the report
)

// Disk is the record of a disk with its condition. One with ID 0 stands for a directory that its chunkserver cannot
// open and of which no disk is known; it is not logged, and exists while it is reported.
type Disk struct {
	state.Disk
	Condition Condition
	Drained   bool // no chunk needs it

	since  int64 // when it was first seen not to serve
	logged bool  // the record is in the changelog, or on its way there
}

// Away reports whether the disk may have copies that its chunkserver cannot list.
func (d *Disk) Away() bool {
	return d.Condition >= Opening && d.State != state.DiskForgotten && !d.Drained
}

// unsettled reports whether the disk is away and may have the last writes of an open lease.
func (d *Disk) unsettled() bool { return d.Away() && d.State == state.DiskActive }

// Table has the disks of all chunkservers.
type Table struct {
	disks     map[chunk.Server][]Disk
	unsettled map[chunk.Server]bool // chunkservers with such a disk
	unlogged  map[chunk.Server]bool
}

// New begins with the records of the changelog.
func New(known []state.Disk) *Table {
	t := &Table{disks: map[chunk.Server][]Disk{}, unsettled: map[chunk.Server]bool{}, unlogged: map[chunk.Server]bool{}}
	for _, d := range known {
		t.disks[d.Server] = append(t.disks[d.Server], Disk{Disk: d, logged: true})
	}
	return t
}

// Observe takes in the complete list of a chunkserver's disks. It returns those that have ceased to serve since the
// last list, and those that have begun to.
func (t *Table) Observe(now int64, server chunk.Server, reported []wire.Disk) (left, arrived []Disk) {
	list := t.disks[server]
	conditions := make([]Condition, len(list), len(list)+len(reported))
	// Disks that serve come first: a disk that has moved may be reported as failed in its old place, too. Directories
	// without an identity come last, and stand for a disk that no other entry accounts for.
	for _, turn := range []func(*wire.Disk) bool{
		func(r *wire.Disk) bool { return !r.Failed },
		func(r *wire.Disk) bool { return r.Failed && r.ID != 0 },
		func(r *wire.Disk) bool { return r.Failed && r.ID == 0 },
	} {
		for k := range reported {
			r := &reported[k]
			if !turn(r) {
				continue
			}
			i := match(list, conditions, r)
			if i < 0 {
				i = len(list)
				list, conditions = append(list, Disk{Disk: state.Disk{Server: server, ID: r.ID}}), append(conditions, Unreported)
			}
			if conditions[i] == Unreported {
				conditions[i] = list[i].reportedAs(r)
			}
		}
	}
	for i, c := range conditions {
		d := &list[i]
		was := d.Condition
		if d.Condition = c; c == Unreported {
			d.Condition = Missing
		}
		switch {
		case d.Condition == Serving && was != Serving:
			arrived = append(arrived, *d)
		case d.ID == 0 && d.Condition == Missing: // it stood in for a disk that was being opened
		case d.Away() && d.Condition != Opening && was < Failed:
			d.since = now
			left = append(left, *d)
		}
	}
	t.disks[server] = slices.DeleteFunc(list, func(d Disk) bool { return d.ID == 0 && d.Condition == Missing })
	t.index(server)
	return left, arrived
}

// match finds the record of a reported disk; -1: there is none. conditions are Unreported for those not found so far.
func match(list []Disk, conditions []Condition, r *wire.Disk) int {
	found := -1
	for i := range list {
		switch d := &list[i]; {
		case r.ID != 0 && d.ID == r.ID:
			return i
		case r.ID == 0 && d.Path == r.Path && conditions[i] == Unreported && (found < 0 || d.State < list[found].State):
			found = i
		}
	}
	return found
}

// reportedAs brings the record up to date. A disk that serves is active, also one that was forgotten.
func (d *Disk) reportedAs(r *wire.Disk) Condition {
	old, c := d.Disk, Failed
	if d.Path = r.Path; !r.Failed {
		d.State, c = state.DiskActive, Serving
	} else if r.Opening {
		c = Opening
	}
	d.logged = d.logged && d.Disk == old
	return c
}

// index notes whether a chunkserver has disks that are unsettled, or not logged.
func (t *Table) index(server chunk.Server) {
	delete(t.unsettled, server)
	delete(t.unlogged, server)
	for i := range t.disks[server] {
		d := &t.disks[server][i]
		if d.unsettled() {
			t.unsettled[server] = true
		}
		if !d.logged && d.ID != 0 {
			t.unlogged[server] = true
		}
	}
}

// Of lists the disks of a chunkserver.
func (t *Table) Of(server chunk.Server) []Disk { return slices.Clone(t.disks[server]) }

// Away lists the disks that may have copies which their chunkservers cannot list, by chunkserver.
func (t *Table) Away() (list []Disk) {
	for _, server := range slices.Sorted(maps.Keys(t.disks)) {
		for i := range t.disks[server] {
			if d := &t.disks[server][i]; d.Away() {
				list = append(list, *d)
			}
		}
	}
	return list
}

// Unsettled reports whether a disk of a chunkserver is away that may have the last writes of an open lease.
func (t *Table) Unsettled(server chunk.Server) bool { return t.unsettled[server] }

// UnsettledServers counts the chunkservers of which that is true.
func (t *Table) UnsettledServers() int { return len(t.unsettled) }

// Settle notes that no open lease depends on the disks that left before a time.
func (t *Table) Settle(before int64) {
	for server := range t.unsettled {
		for i := range t.disks[server] {
			if d := &t.disks[server][i]; d.unsettled() && d.Condition != Opening && d.since < before {
				d.State, d.logged = state.DiskAbsent, false
			}
		}
		t.index(server)
	}
}

// Forget gives up a disk, unless it serves: then the changelog, which may have it as forgotten, is corrected.
func (t *Table) Forget(server chunk.Server, id uint64) {
	for i := range t.disks[server] {
		if d := &t.disks[server][i]; d.ID == id {
			if d.logged = false; d.Condition != Serving {
				d.State = state.DiskForgotten
			}
		}
	}
	t.index(server)
}

// SetDrained notes which disks of a chunkserver no chunk needs. They are not away when they do not serve.
func (t *Table) SetDrained(server chunk.Server, drained func(id uint64) bool) {
	for i := range t.disks[server] {
		d := &t.disks[server][i]
		d.Drained = drained(d.ID)
	}
	t.index(server)
}

// ForgetServer drops a chunkserver with its disks, as the changelog does.
func (t *Table) ForgetServer(server chunk.Server) {
	delete(t.disks, server)
	t.index(server)
}

// HasUnlogged reports whether Unlogged would return anything.
func (t *Table) HasUnlogged() bool { return len(t.unlogged) > 0 }

// Unlogged returns the records that the changelog lacks, and takes them for logged.
func (t *Table) Unlogged() (list []state.Disk) {
	for _, server := range slices.Sorted(maps.Keys(t.unlogged)) {
		for i := range t.disks[server] {
			if d := &t.disks[server][i]; !d.logged && d.ID != 0 {
				d.logged = true
				list = append(list, d.Disk)
			}
		}
	}
	clear(t.unlogged)
	return list
}

// NotLogged notes that the changelog lacks the records of a chunkserver after all.
func (t *Table) NotLogged(server chunk.Server) {
	for i := range t.disks[server] {
		t.disks[server][i].logged = false
	}
	t.index(server)
}
