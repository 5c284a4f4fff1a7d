package segment

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/segment/internal/iosched"
)

// The blocks of a disk image lie where the log was when they were written, and a hard disk reads them back with a seek
// for each. So while it is idle, the keeper moves such a chunk to one place. The chunks that share its bytes, mostly
// its snapshots, are told the new place as they are by the cleaner (rehouse.go): no byte takes room twice.

const (
	defragRest    = 60  // ticks without a write until a chunk is looked at
	defragExtents = 128 // of a chunk that is only appended to, from which on it is
	defragSeeks   = 8
	defragBudget  = 16 // bytes that may be moved for each one that scatters
	defragKin     = 64 // chunks that may share its bytes: each needs entries for them
)

// defragmenter knows the chunks that may be scattered. It forgets them when the store closes. Guarded by Store.mu.
type defragmenter struct {
	s      *Store
	seeks  int                 // that any chunk may cost
	credit int64               // bytes that it may move
	noted  map[chunk.ID]uint64 // with the tick of the last write
}

// written is told of the data entries of callers. mu is held.
func (d *defragmenter) written(r *record, e *entry, overwrites bool) {
	if s := d.s; s.sched.hdd && e.imp == 0 && int(r.body.n) > d.seeks && (overwrites || r.body.n > defragExtents) {
		if d.noted == nil {
			d.noted = make(map[chunk.ID]uint64)
		}
		d.noted[r.id], d.credit = s.sched.ticks, d.credit+defragBudget*int64(e.len)
	}
}

// cloned notes that a file goes on in a clone. mu is held.
func (d *defragmenter) cloned(from, to chunk.ID) {
	if _, ok := d.noted[from]; ok {
		d.noted[to] = d.s.sched.ticks
		delete(d.noted, from)
	}
}

// mayGoOn reports whether there is time and room. mu is held.
func (d *defragmenter) mayGoOn() bool {
	s := d.s
	return s.sched.idle() && s.usable() == nil && !s.short.on && s.freeSegments() > s.pressed() && s.free.atHand() > dataFloor+1
}

// hasRoom reports whether all of a chunk can be moved: a move that is cut short begins again. mu is held.
func (d *defragmenter) hasRoom(id chunk.ID) bool {
	s := d.s
	r := s.index.find(id)
	return r == nil || s.freeSegments() > s.pressed()+int(int64(r.length)/s.payload())+2
}

// step looks at one chunk that has come to rest, and tells whether there was one. mu is not held.
func (d *defragmenter) step() bool {
	s := d.s
	s.mu.Lock()
	defer s.unlock()
	if d.credit <= 0 || !d.mayGoOn() || s.freeSegments() < s.lowWater() {
		return false
	}
	var id chunk.ID
	looks := 0
	for o, last := range d.noted {
		_, crowded := s.merger.crowded[o] // the merger comes first
		if s.sched.ticks >= last+defragRest && !crowded && o != s.merger.tidying.chunk && o > id && d.hasRoom(o) {
			id = o
		}
		if looks++; looks >= surveySlice {
			break
		}
	}
	if id == 0 {
		return false
	}
	delete(d.noted, id)
	if err := d.defragment(id); err != nil && s.usable() == nil {
		s.log.Warn("chunk is not defragmented", "disk", s.diskID, "chunk", id, "error", err)
	}
	return true
}

// defragment moves a chunk to one place if it is scattered. mu is held; it is given up.
func (d *defragmenter) defragment(id chunk.ID) error {
	s, c := d.s, &d.s.cleaner
	if err := s.pin(id); err != nil {
		return err
	}
	defer s.index.unpin(id)
	if len(d.scatteredOver(id)) == 0 {
		return nil
	}
	found, all := s.kinOf(id, func() bool { return false })
	var kin []chunk.ID
	for _, k := range found {
		_, written := d.noted[k.Chunk] // a clone that is in use: what serves the one scatters the other
		if all = all && !written; k.Chunk != id {
			delete(d.noted, k.Chunk)
			kin = append(kin, k.Chunk)
		}
	}
	if !all || len(kin) > defragKin {
		return nil
	}
	c.begin(d.scatteredOver(id), id)
	defer s.picker.progress() // like a writer, it uses up what the cleaner has freed
	if r := s.index.find(id); r != nil {
		d.credit -= int64(r.length)
	}
	r := readers.Get().(*reader)
	defer r.recycle()
	var err error
	for more := true; more; more, err = c.moveSome(id, r) {
		if !d.mayGoOn() {
			d.noted[id] = s.sched.ticks
			break
		}
	}
	if serr := s.frames.settle(); serr != nil {
		return serr
	}
	for _, k := range kin {
		if s.free.atHand() <= metaFloor+1 { // the cleaner needs the rest
			break
		}
		if _, err := c.moveAll([]chunk.ID{k}); err != nil {
			return err
		}
	}
	s.stat.defragmented.Inc()
	return err
}

// scatteredOver returns the sealed segments of a chunk that is pinned, if a reader spends two thirds as long on
// seeks as on the transfer. mu is held.
func (d *defragmenter) scatteredOver(id chunk.ID) (list []*segment) {
	s := d.s
	r := s.index.find(id)
	if r == nil || !r.alive() || r.flags&(recDamaged|recSwitch) != 0 {
		return nil
	}
	run := runParts * s.partMax
	var spans []span
	var seen bitset
	seeks, bytes, needed := 0, 0, 0
	for rest := s.index.unpacked(r.extents()); len(rest) > 0; rest = rest[1:] {
		if e, g := rest[0], s.segs[rest[0].seg]; !e.zero() && g.state == segSealed && g.durablySealed() { // only these move
			spans, needed = append(spans, (&source{extent: e, g: g}).span()), needed+int(e.len)
			if seen.add(g.n) {
				list = append(list, g)
			}
		}
		if len(rest) == 1 || rest[1].off/run != rest[0].off/run {
			joined, n := join(spans, s.frameMax+headerSize, run+s.partMax)
			seeks, bytes, spans = seeks+len(joined), bytes+n, spans[:0]
		}
	}
	m := s.sched.model
	if seeks <= d.seeks || iosched.Nanos(seeks)*m.Access+m.Transfer(bytes) < m.Transfer(needed)*5/3 {
		return nil
	}
	return list
}
