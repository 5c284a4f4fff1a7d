package segment

import (
	"errors"
	"slices"
	"sort"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
)

// An entry of shared bytes names a place. What lies there is right if the place has an entry of data
// that is older. If it has not, the segment was emptied since, and the log has, for all that the
// chunk still had there, something younger. Until that comes there is a gap; if one stays, something is missing.

// library finds the entries that bytes came with.
type library struct {
	r      *recovery
	shelf  map[uint32][]*foundFrame // by segment, those whose seals are not kept in memory
	bodies [][]byte                 // of these seals
	size   int
	stale  []staleShare
}

// staleShare is a part of a chunk whose place has other bytes by now. Its number, from 1, is that of a gap.
type staleShare struct {
	chunk    chunk.ID
	off, end uint32
}

func (b *library) free() {
	for _, body := range b.bodies {
		engine.Free(body)
	}
	b.shelf, b.bodies, b.size = nil, nil, 0
}

// framesOf returns the frames of a segment, none if they cannot be read.
func (b *library) framesOf(g *segment) []*foundFrame {
	if frames := b.shelf[g.n]; frames != nil {
		return frames
	}
	var frames []*foundFrame
	var body []byte
	var err error
	if b.r.believed.has(g.n) {
		fd := look(g, b.r.s.segSize, b.r.s.diskID)
		if frames, body = fd.listed, fd.body; fd.sealed == nil { // the headers that the seal repeats
			frames = append(fd.frames, fd.late...)
		}
	} else {
		frames, body, err = b.r.framesOf(b.r.at[g.n])
	}
	if err != nil {
		b.r.s.log.Warn("nobody can tell what was shared in a segment", "disk", b.r.s.diskID, "error", err)
	}
	if body == nil {
		return frames
	}
	if b.size+len(body) > int(b.r.keepMost()/4) || b.shelf == nil {
		b.free()
		b.shelf = make(map[uint32][]*foundFrame)
	}
	b.shelf[g.n] = frames
	b.bodies = append(b.bodies, body)
	b.size += len(body)
	return frames
}

// sharedSums returns the sums of the bytes that an entry shares, given the frames of their segment, and the chunk that
// they came with. No sums: they are not there any more.
func sharedSums(frames []*foundFrame, e *entry) (found []uint32, owner chunk.ID) {
	i := sort.Search(len(frames), func(i int) bool { return frames[i].off+frames[i].size > e.pos })
	if i == len(frames) || frames[i].off > e.pos {
		return nil, 0
	}
	f := frames[i]
	first, end := e.off-uint32(e.pre), e.off+e.len+uint32(e.post)
	err := decodeEntries(f.bytes, &f.header, func(d *entry, sums []uint32) error {
		from, to := d.off-uint32(d.pre), d.off+d.len+uint32(d.post)
		if d.kind == kindData && d.lsn < e.lsn && f.off+d.pos-d.off == e.pos-e.off && from <= first && end <= to {
			found, owner = append(found, sums[first/blockSize-from/blockSize:][:chunk.Pieces(first, end-first)]...), d.chunk
		}
		return nil
	})
	if err != nil {
		return nil, 0 // it was checked when it was read
	}
	return found, owner
}

// share lays shared bytes over what a chunk has.
func (b *library) share(rec *record, p *placed) error {
	s, x := b.r.s, b.r.s.index
	var sums []uint32
	var owner chunk.ID
	if uint64(p.seg) < uint64(len(s.segs)) {
		if g := s.segs[p.seg]; g.state == segSealed || g.state == segOpen {
			sums, owner = sharedSums(b.framesOf(g), &p.entry)
		}
	}
	if o := x.find(owner); o != nil && sums != nil { // it may have the bytes still, and they have not been counted so far
		if err := b.r.open(o); err != nil {
			return err
		}
	}
	if err := b.r.open(rec); err != nil {
		return err
	}
	if sums != nil {
		s.apply(rec, &p.entry, p.g, p.pos, sums)
		return nil
	}
	s.mention(p.g, rec)
	b.stale = append(b.stale, staleShare{rec.id, p.off, p.off + p.len})
	b.r.gaps.add(x.dir.number(rec.id))
	x.put(x.modifyMap(rec), *gap(p.off, p.len, len(b.stale)), nil)
	rec.length = x.length(&rec.body)
	return nil
}

// missing lists the chunks of which something is missing.
func (b *library) missing() (list []damage, err error) {
	x := b.r.s.index
	for i, p := range b.stale {
		rec := x.find(p.chunk)
		if rec == nil || !rec.alive() {
			continue
		}
		if err := b.r.read(rec); err != nil {
			return nil, err
		}
		l := x.all(&rec.body)
		for k := x.search(l, p.off); k < len(l) && l[k].off() < p.end; k++ {
			if e := x.unpack(&l[k]); e.seg == noSegment && e.pos == uint32(i+1) {
				list = append(list, damage{rec, errors.New("bytes that it shared are lost")})
				break
			}
		}
	}
	return list, nil
}

// countShares counts what the chunks that recovery has opened have in common with others: first their shared extents,
// then their own ones, as far as those are shared by others.
func (r *recovery) countShares() error {
	x := r.s.index
	x.shares = r.shares
	for _, shared := range []bool{true, false} {
		for n := range r.uncounted.all() {
			rec := x.dir.at(n)
			if err := r.read(rec); err != nil {
				return err
			}
			list := slices.DeleteFunc(x.unpacked(&rec.body), func(e extent) bool { return e.zero() || e.shared() != shared })
			byPlace(list)
			for _, e := range list {
				if shared {
					h := x.sharesOf(e.seg)
					h.chunks[rec.id] = struct{}{}
					x.join(h, e.seg, h.fill(e.pos, e.pos+e.len, 0))
				} else if x.shares[e.seg] != nil {
					h := x.sharesOf(e.seg)
					x.join(h, e.seg, h.within(e.pos, e.pos+e.len))
				}
			}
		}
	}
	return nil
}
