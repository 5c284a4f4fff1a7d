package segment

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/segment/internal/blobs"
)

// A restored index is that of the checkpoint, less what names segments that have begun
// another life since: what was alive there was moved, and the log has it, or was
// overwritten or deleted, and the log tells so or has nothing of the chunk any more. On
// top of that come the entries of the log that are younger than the checkpoint.

// restoring takes the records of the directory into the store.
type restoring struct {
	s       *Store
	look    bitset // segments that the checkpoint does not vouch for
	saved   bitset // those that it has a record of
	shares  map[uint32]*shares
	imports map[uint64]*savedImport
}

func (d *restoring) begin()                    { clear(d.imports) }
func (d *restoring) imported(imp *savedImport) { d.imports[imp.number] = imp }

func (d *restoring) segment(v *savedSegment) {
	g := d.s.segs[v.n]
	g.state = [...]segState{wasUnknown: segBad, wasBlank: segBlank, wasFree: segFree, wasSealed: segSealed, wasOpen: segOpen}[v.was]
	g.head, g.begun, g.frames, g.end, g.live = v.head, v.was == wasSealed, v.frames, v.end, v.live
	g.first, g.last, g.lsn, g.incarnation = v.first, v.last, v.lsn, v.incarnation
	if g.trimmed = v.was == wasFree && v.frames == framesTrimmed; g.trimmed {
		g.frames = 0
	}
	if g.writing = nil; len(v.chunks) == 0 && v.was != wasSealed {
		v.chunks = nil
	}
	g.setList(v.list, v.chunks)
	d.saved.add(v.n)
	if d.look.remove(v.n); v.look {
		d.look.add(v.n)
	}
	if delete(d.shares, v.n); len(v.runs) > 0 {
		d.shares[v.n] = newShares(v.runs, v.sharers)
	}
}

func (d *restoring) chunk(v *record) {
	dir := &d.s.index.dir
	n := dir.number(v.id)
	if n == 0 {
		n = dir.add(v.id)
	}
	r := dir.at(n)
	if v.next = r.next; v.place.Size != 0 {
		v.flags |= recUncached
	}
	*r = *v
}

func (d *restoring) gone(id chunk.ID) {
	if n := d.s.index.dir.number(id); n != 0 {
		d.s.index.dir.remove(n)
	}
}

// readDirectory makes the index, and the table of segments, what they were at the last checkpoint, and finds out which
// segments must be looked at.
func (r *recovery) readDirectory() error {
	s, x, of := r.s, r.s.index, &r.s.super.root
	if of.lsn >= s.super.lsn || of.segments > uint32(len(s.segs)) {
		return errors.New("it is not of this disk as it is")
	}
	f, err := s.disk.Open(directoryName(of.generation))
	if err != nil {
		return err
	}
	d := restoring{s: s, shares: r.shares, imports: r.imports}
	if err := errors.Join(readDirectory(newPageReader(f, &of.checkpoint, 0), of, s.segSize, &d), f.Close()); err != nil {
		return err
	}
	if d.saved.len != int(of.segments) {
		return fmt.Errorf("it has %d of %d segments", d.saved.len, of.segments)
	}
	for rec := range x.dir.all() {
		if x.files.Keep(rec.place); rec.alive() {
			x.count++
		}
	}
	all := slices.Contains(of.changed, anySegment)
	for _, g := range s.segs {
		x.files.Keep(g.place())
		if x.live += g.live; !all && d.saved.has(g.n) && !d.look.has(g.n) {
			r.believed.add(g.n)
		}
	}
	for _, n := range of.changed {
		r.believed.remove(n)
	}
	if missing := x.files.Missing(); len(missing) > 0 { // it takes longer to make each of its maps by itself
		return fmt.Errorf("%s is missing", blobs.Name(missing[0]))
	}
	x.inexact = of.inexact
	return x.files.Remove(x.files.Unused())
}

// findSame finds the segments that are in the life that they were in at the checkpoint.
func (r *recovery) findSame() {
	r.same = make([]bool, len(r.s.segs))
	for n, fd := range r.at {
		r.same[n] = fd == nil || fd.believed || fd.same(r.base.lsn)
	}
}

// same tells whether a segment is in the life that it was in at an LSN, if it was in one
// then: its first entry is older.
func (fd *found) same(lsn uint64) bool {
	if t := fd.sealed; t != nil {
		return t.lsn <= lsn
	}
	return len(fd.frames) > 0 && fd.frames[0].lsn <= lsn
}

// sealedAs tells whether a segment is sealed with so many frames up to an end.
func (fd *found) sealedAs(frames, end uint32) bool {
	return fd.sealed != nil && fd.sealed.frames == frames && fd.sealed.end == end
}

// restore takes out of the index what the checkpoint has and the log will not confirm: the copies that were in the
// making, the mentions by segments that are replayed, and all that lay in segments that are not the same any more.
func (r *recovery) restore() error {
	s, x := r.s, r.s.index
	var stale bitset // records
	for _, fd := range r.found {
		if err := r.unmention(fd, &stale); err != nil {
			return err
		}
	}
	if err := r.prefetch(&stale); err != nil {
		return err
	}
	for _, imp := range r.imports {
		var b body
		x.unpackMap(&b, &imp.extentMap)
		x.shares = r.shares
		x.clear(&b)
		x.shares = nil
	}
	for n := range stale.all() {
		rec := x.dir.at(n)
		r.dropStaleEntries(rec)
		if err := r.open(rec); err != nil {
			return err
		}
		if m := x.export(&rec.body); slices.ContainsFunc(m.extents, func(e extent) bool { return !e.holds(r.same) }) {
			if err := r.replace(rec, m); err != nil {
				return err
			}
		}
	}
	for _, fd := range r.found {
		if g := fd.g; !fd.believed {
			if !r.same[g.n] {
				if g.live != 0 && !x.inexact {
					return fmt.Errorf("%d bytes of segment %d are of no chunk", g.live, g.n)
				}
				s.forgetLive(g)
				delete(r.shares, g.n)
			}
			*g = segment{container: g.container, writing: g.writing, n: g.n, live: g.live, list: g.list}
		}
	}
	return nil
}

// unmention takes back the mentions by a segment, unless it is still what the checkpoint says. It adds the chunks to
// stale that may have something in an earlier life of it.
func (r *recovery) unmention(fd *found, stale *bitset) error {
	x, g := r.s.index, fd.g
	if fd.known = fd.believed || g.state == segSealed && r.same[g.n] && fd.sealedAs(g.frames, g.end); fd.known {
		return nil
	}
	ids := g.chunks()
	if g.list[0] == listSaved {
		var err error
		if ids, err = readList(x.files, g.place(), g.n); err != nil {
			return err
		}
	}
	for _, id := range ids {
		rec := x.find(id)
		if rec == nil || rec.refs == 0 {
			return fmt.Errorf("segment %d has entries of chunk %v, which has no record", g.n, id)
		}
		if n := x.modify(rec); !r.same[g.n] {
			stale.add(n)
		}
		rec.refs--
	}
	if h := r.shares[g.n]; h != nil && !r.same[g.n] {
		for id := range h.chunks {
			if n := x.dir.number(id); n != 0 {
				stale.add(n)
			}
		}
	}
	r.s.relist(g, blobs.Place{}, nil)
	g.writing = nil
	return nil
}

// prefetch reads the maps that recovery will need in the order in which they lie, as far as the cache takes them.
func (r *recovery) prefetch(stale *bitset) error {
	x, need := r.s.index, stale.clone()
	for _, fd := range r.found {
		if fd.known {
			continue
		}
		err := r.eachEntry(fd, func(e *entry) {
			if e.lsn > r.base.lsn {
				need.add(x.dir.number(e.chunk))
			}
		})
		if err != nil {
			return err
		}
	}
	need.remove(0)
	list := slices.Collect(need.all())
	slices.SortFunc(list, func(a, b uint32) int { return x.dir.at(a).place.Compare(x.dir.at(b).place) })
	for _, n := range list {
		if x.cachedBytes() >= x.cache.budget/4*3 {
			break
		}
		if err := r.read(x.dir.at(n)); err != nil {
			return err
		}
	}
	return nil
}

// dropStaleEntries makes a record forget the entries in segments that are not the same any more.
func (r *recovery) dropStaleEntries(rec *record) {
	x := r.s.index
	x.modify(rec)
	if rec.state != noSegment && !r.same[rec.state] {
		x.point(&rec.state, noSegment)
	}
	if rec.attest == noSegment || !r.same[rec.attest] {
		x.point(&rec.attest, noSegment)
		r.s.setAlive(rec, false)
	}
}

// replace makes a map of the checkpoint that of a chunk. In place of the extents that do not count any more there are gaps.
func (r *recovery) replace(rec *record, m *extentMap) error {
	x := r.s.index
	if err := r.open(rec); err != nil {
		return err
	}
	b := x.modifyMap(rec)
	x.clear(b)
	if b.n = uint32(len(m.extents)); b.n > 0 {
		b.ref, b.room = x.extents.alloc(b.n)
	}
	l, sums := x.all(b), m.sums
	for i := range m.extents {
		e := &m.extents[i]
		if k := e.pieces(); e.holds(r.same) {
			l[i], sums = x.hold(e, sums[:k]), sums[k:]
		} else {
			l[i], sums = x.hold(gap(e.off, e.len, 0), nil), sums[k:]
			r.gaps.add(x.dir.number(rec.id))
		}
	}
	rec.length = x.length(b)
	return nil
}

// gap stands for bytes of which the log must have something younger than what told of them. Until that comes,
// recovery has to know that there was something: zeros count only where they hide something, and
// under these there may be still older entries. number is for those who look whether the gap is filled.
func gap(off, n uint32, number int) *extent {
	return &extent{off: off, len: n, seg: noSegment, pos: uint32(number), edge: extentZero}
}

// closeGaps takes gaps that were not filled out of b.
func (x *index) closeGaps(b *body) {
	l := x.all(b)
	kept := l[:0]
	for i := range l {
		if l[i].seg == noSegment {
			x.drop(&l[i])
		} else {
			kept = append(kept, l[i])
		}
	}
	if b.n = uint32(len(kept)); b.n == 0 {
		x.extents.release(b.ref, b.room)
		*b = body{}
	}
}

// holds tells whether an extent of a checkpoint still counts. If not, the log has another entry. That of
// a clone in the making may not have been logged yet.
func (e *extent) holds(same []bool) bool {
	return e.seg != noSegment && same[e.seg] && (!e.shared() || e.told != noSegment && same[e.told])
}

// switchOver puts in place what was a copy in the making when the checkpoint was taken and
// replaced its chunk since, and drops what was replaced or deleted since.
func (r *recovery) switchOver() error {
	if r.base == nil {
		return nil
	}
	x := r.s.index
	for _, id := range slices.Sorted(maps.Keys(r.final)) {
		v := r.final[id]
		imp, rec := r.imports[v.base], x.find(id)
		if rec == nil && imp == nil {
			continue // replay makes it
		}
		rec = x.make(id)
		x.modify(rec)
		rec.hide, rec.base = v.hide, v.base
		if v.hide <= r.base.lsn {
			continue
		}
		m := new(extentMap)
		if imp != nil {
			m = &imp.extentMap
		}
		if err := r.replace(rec, m); err != nil {
			return err
		}
	}
	return nil
}

// since is the LSN up to which the checkpoint tells everything.
func (r *recovery) since() uint64 {
	if r.base == nil {
		return 0
	}
	return r.base.lsn
}
