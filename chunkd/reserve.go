package chunkd

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// reservationLife is how long a reservation lasts of which nothing is heard: longer than a
// mount keeps what it has accepted.
const reservationLife = 15 * time.Second

// plentyLife is how long mounts may still send what they accepted without a reservation,
// because there was plenty of space: until the next ping tells them, and then until it is here.
const plentyLife = 5 * time.Second

// reservations are what mounts have accepted from programs and will send: its space was
// reserved before they answered. Only a new reservation is refused for the sake of those
// that there are. What comes without one is taken while the disk has space: it was
// accepted, too, when there was plenty.
type reservations struct {
	some atomic.Bool // there may be any

	mu     sync.Mutex
	chunks map[chunk.ID]*reservation
	plenty map[*disk][]allowance // of the last plentyLife, oldest first
}

// allowance is what mounts may have accepted without a reservation, by what a master was told of a disk.
type allowance struct {
	bytes uint64
	told  time.Time
}

// reservation is what one chunk may still take.
type reservation struct {
	disk  *disk
	bytes uint64
	heard time.Time
}

func (r *reservation) lapsed(now time.Time) bool { return now.Sub(r.heard) > reservationLife }

// reserve answers wire.ReserveSpace.
func (s *Server) reserve(r *link.Request) {
	var m wire.ReserveSpace
	err := r.Decode(&m)
	r.Free()
	var p pass
	if err == nil {
		p, err = s.tokens.mayUseLease(r.Conn(), m.Token, m.Chunk, s.ID())
	}
	if err != nil {
		s.refuse(r, err)
		return
	}
	if p.bound {
		replica.ConfineReservation(&p.to, &m)
	}
	set := func() {
		if err := s.reserved.set(m.Chunk, m.Bytes, s.shelf, choice{among: m.Disks, strict: m.Strict}); err != nil {
			s.refuse(r, err)
			return
		}
		r.Reply(&wire.Empty{}, nil, nil)
		s.leave()
	}
	if !s.backlog.add(m.Chunk, 0, false, set) { // the mount counts on what it has sent being on the disk
		set()
	}
}

// set replaces the reservation of a chunk, unless its disk has too little space beside
// those of others. A new chunk gets a disk by c.
func (v *reservations) set(id chunk.ID, bytes uint64, sh *shelf, c choice) error {
	if d, _, err := sh.find(id); err == nil || bytes == 0 {
		return v.setOn(d, id, bytes)
	}
	if d := v.reservedOn(id); d != nil && c.allows(d) && !d.admission.get().draining() {
		return v.setOn(d, id, bytes)
	}
	d, err := sh.draw(c)
	if err == nil && v.setOn(d, id, bytes) != nil {
		if d, err = sh.lastResort(c); err == nil {
			err = v.setOn(d, id, bytes)
		}
	}
	return err
}

// setOn is set for a chunk that is on d, or will be.
func (v *reservations) setOn(d *disk, id chunk.ID, bytes uint64) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if bytes == 0 || d.readOnly { // its chunks leave it before they are written
		delete(v.chunks, id)
		return nil
	}
	now := time.Now()
	var others uint64
	for other, o := range v.chunks {
		switch {
		case o.lapsed(now):
			delete(v.chunks, other)
		case other != id && o.disk == d:
			others += o.bytes
		}
	}
	// Asked for under mu: what a Write has taken is gone from the disk before it is gone
	// from its reservation.
	space := d.store.Space()
	if bytes > space.Free || others > space.Free-bytes {
		return status.Errorf(status.NoSpace, "disk %016x: %d bytes free, %d of them reserved", d.id, space.Free, others)
	}
	if space.Free-bytes-others < v.heldBack(d, now) {
		return status.Errorf(status.Busy, "disk %016x has filled up quickly", d.id)
	}
	if v.chunks == nil {
		v.chunks = make(map[chunk.ID]*reservation)
	}
	v.chunks[id] = &reservation{disk: d, bytes: bytes, heard: now}
	v.some.Store(true)
	return nil
}

// heldBack is how much of a disk is kept for what may still come without a reservation. mu is held.
func (v *reservations) heldBack(d *disk, now time.Time) (bytes uint64) {
	for _, a := range v.plenty[d] {
		if now.Sub(a.told) < plentyLife {
			bytes = max(bytes, a.bytes)
		}
	}
	return bytes
}

// told notes what masters are told of the disks, and ends the reservations on those that do not serve.
func (v *reservations) told(disks []*disk, states []wire.Disk) {
	v.mu.Lock()
	defer v.mu.Unlock()
	now, plenty := time.Now(), make(map[*disk][]allowance, len(disks))
	for i, d := range disks {
		a := allowance{states[i].Unreserved(), now}
		if a.bytes > 0 { // small writes take more of a disk than their bytes
			a.bytes += states[i].Total / wire.NearlyFull / 2
		}
		plenty[d] = append(slices.DeleteFunc(v.plenty[d], func(old allowance) bool {
			return old.bytes <= a.bytes || now.Sub(old.told) >= plentyLife
		}), a)
	}
	v.plenty = plenty
	maps.DeleteFunc(v.chunks, func(_ chunk.ID, o *reservation) bool { return !o.disk.ok() })
}

// written takes what the disk has got for a chunk off its reservation.
func (v *reservations) written(id chunk.ID, off, n uint32) {
	if !v.some.Load() {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if o := v.chunks[id]; o != nil {
		o.bytes -= min(o.bytes, wire.SpaceFor(off, n))
		o.heard = time.Now()
		if o.bytes == 0 {
			delete(v.chunks, id)
		}
	}
	v.some.Store(len(v.chunks) > 0)
}

// reservedOn is the disk on which space is reserved for a chunk, or nil.
func (v *reservations) reservedOn(id chunk.ID) *disk {
	if !v.some.Load() {
		return nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if o := v.chunks[id]; o != nil && o.disk.ok() && !o.lapsed(time.Now()) {
		return o.disk
	}
	return nil
}
