package placement

import (
	"math"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
)

// A copy names its disk by a number of one byte, which only this package knows. The disk of a copy is not known on a
// chunkserver of an earlier version, and between the lease that creates a chunk and the chunkserver's next report.

// DiskInfo is what a chunkserver says about a disk that serves.
type DiskInfo struct {
	ID       uint64 // its identity
	Total    uint64 // bytes
	Free     uint64
	Labels   string // its own, as class.Labels prints them
	Draining bool   // it takes no new copies, and those that it has are to leave

	Unreserved uint64 // bytes that mounts may accept for it without a reservation; 0: it is nearly full
}

// disk is one disk of a server.
type disk struct {
	info   DiskInfo // only the identity, if it has never been described
	number uint8
	serves bool    // it was in the last description of its server
	copies uint64  // of all states, at both seats
	out    traffic // that other servers read from it, by the first chunk of each batch
	shifts shifts  // away from it
}

// diskTable is the disks of a server. A disk keeps its number while it serves or has copies.
type diskTable struct {
	list     []*disk // those that serve; none on a chunkserver of an earlier version
	numbered []*disk // all, by their number less one
	last     *disk   // that find has returned
	unknown  uint64  // copies whose disk is not known
}

// find returns the disk with an identity, or nil.
func (t *diskTable) find(id uint64) *disk {
	if t.last == nil || t.last.info.ID != id {
		t.last = nil
		if i := slices.IndexFunc(t.numbered, func(d *disk) bool { return d.info.ID == id }); i >= 0 {
			t.last = t.numbered[i]
		}
	}
	return t.last
}

// enter is find that gives a new disk a number; nil: it has no identity, or all numbers are taken.
func (t *diskTable) enter(id uint64) *disk {
	if id == 0 {
		return nil
	}
	if d := t.find(id); d != nil {
		return d
	}
	i := slices.IndexFunc(t.numbered, func(d *disk) bool { return !d.serves && d.copies == 0 })
	if i < 0 {
		if i = len(t.numbered); i == math.MaxUint8 {
			return nil
		}
		t.numbered = append(t.numbered, nil)
	}
	t.numbered[i] = &disk{info: DiskInfo{ID: id}, number: uint8(i + 1)}
	return t.numbered[i]
}

// identity is that of a copy's disk; 0: it is not known.
func (t *diskTable) identity(c copyRef) uint64 {
	if c.disk() == 0 {
		return 0
	}
	return t.numbered[c.disk()-1].info.ID
}

// describe takes in the disks that serve, and reports whether more than their space has changed.
func (t *diskTable) describe(infos []DiskInfo) (changed bool) {
	list := make([]*disk, 0, len(infos))
	for _, info := range infos {
		d := t.enter(info.ID)
		if d == nil || slices.Contains(list, d) {
			continue
		}
		changed = changed || !d.serves || d.info.Labels != info.Labels || d.info.Draining != info.Draining
		d.info, d.serves, list = info, true, append(list, d)
	}
	for _, d := range t.list {
		if !slices.Contains(list, d) {
			d.serves, changed = false, true
		}
	}
	t.list = list
	return changed
}

// tally counts a copy that has come to its seat and its disk, or with -1 one that has left.
func (s *server) tally(c copyRef, by int) {
	s.copies[c.seat()&1] += uint64(by)
	if c.disk() == 0 {
		s.disks.unknown += uint64(by)
	} else {
		s.disks.numbered[c.disk()-1].copies += uint64(by)
	}
}

// diskOf returns the disk of a copy; nil: it is not known, or its server does not say that it serves.
func (p *Placement) diskOf(c copyRef) *disk {
	if c.disk() != 0 {
		if d := p.serverOf(c).disks.numbered[c.disk()-1]; d.serves {
			return d
		}
	}
	return nil
}

// Disks is the part of a Placement that knows which disk has a copy.
type Disks struct{ p *Placement }

// Disks returns that part.
func (p *Placement) Disks() Disks { return Disks{p} }

// Set describes the disks that serve at a server that ServerUp has entered. It is cheap enough for every heartbeat.
func (t Disks) Set(id chunk.Server, disks []DiskInfo) {
	switch l, srv := t.p.layout, t.p.layout.server(id); {
	case srv == nil:
	case srv.disks.describe(disks):
		l.regroup(srv)
		l.changed()
	default:
		l.refresh(srv)
	}
}

// Copies counts the copies, in any state, on a disk of a server, and those of that server whose disk is not known.
func (t Disks) Copies(id chunk.Server, disk uint64) (on, unknown uint64) {
	i, ok := t.p.lookup(id)
	if !ok {
		return 0, 0
	}
	table := &t.p.servers[i].disks
	if d := table.find(disk); d != nil {
		on = d.copies
	}
	return on, table.unknown
}

// Binding reports whether the copies of a new chunk must lie on the disks of Placement.DisksFor, or not be made.
func (t Disks) Binding(id chunk.ID) bool {
	ref, ok := t.p.table.find(id)
	return ok && t.p.layout.policyIn(t.p.table.at(ref)).binds()
}

// Done is Placement.Done for an answer that names the disk of the copy; 0: it does not.
func (t Disks) Done(now int64, order uint64, code status.Code, disk uint64) {
	if o, ok := t.p.orders[order]; ok {
		o.disk = disk
	}
	t.p.Done(now, order, code)
}

// locate notes the disk of the copy that a server has in a slot. The caller recounts the slot.
func (t Disks) locate(s *slot, server int, id uint64) {
	srv := t.p.servers[server]
	if id == 0 {
		return
	}
	k := t.p.seatOf(s, server)
	if k < 0 {
		return
	}
	var number uint8
	if d := srv.disks.enter(id); d != nil {
		number = d.number
	}
	c := t.p.table.copyAt(s, k)
	srv.tally(*c, -1)
	*c = c.on(number)
	srv.tally(*c, 1)
}
