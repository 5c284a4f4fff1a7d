package segment

import (
	"cmp"
	"maps"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
)

// Chunks that share bytes go on sharing them when they are copied to another store. The source says which chunks those
// are (Kin) and which bytes lie in the same place (Common), and the target logs share entries for them (Import.Share).
// Only a place proves that bytes are equal; checksums are not compared.

// Ref names the content that a chunk has at a version.
type Ref struct {
	Chunk   chunk.ID
	Version chunk.Version
}

// Relative is one of several chunks that share bytes.
type Relative struct {
	Ref
	Bytes uint32 // its data, where a byte that n chunks have counts 1/n
}

// kinLooks bounds the maps that one Kin loads.
const kinLooks = 1024

// Kin returns a chunk and then those with which it shares bytes, or some of them if they are very many; nil: there are
// none. The index does not lead from bytes to their chunks, so it tries those that have entries in the same segments,
// until it has found as many as the bytes are counted for, or until late, which must not wait, reports true.
func (r Repair) Kin(id chunk.ID, late func() bool) []Relative {
	s := r.Store
	s.mu.Lock()
	defer s.unlock()
	if found, _ := s.kinOf(id, late); len(found) > 1 {
		return found
	}
	return nil
}

// kinOf is Kin, and reports whether it has found all. mu is held; it is given up.
func (s *Store) kinOf(id chunk.ID, late func() bool) (found []Relative, all bool) {
	if len(s.index.shares) == 0 {
		return nil, true
	}
	if s.pin(id) != nil {
		return nil, false
	}
	defer s.index.unpin(id)
	k := &kinSearch{s: s, of: id, late: late, open: map[uint32]int64{}, seen: map[chunk.ID]bool{id: true}}
	if rec := s.index.find(id); rec != nil && rec.alive() {
		k.found = append(k.found, s.index.relative(rec, k.open))
	}
	fewest := func(a, b uint32) int {
		return cmp.Or(len(s.index.shares[a].chunks)-len(s.index.shares[b].chunks), cmp.Compare(a, b))
	}
	for _, seg := range slices.SortedFunc(maps.Keys(k.open), fewest) {
		k.searchIn(seg)
	}
	maps.DeleteFunc(k.open, func(_ uint32, bytes int64) bool { return bytes <= 0 })
	return k.found, len(k.open) == 0
}

// relative weighs a chunk whose map is cached. It adds to others, if that is not nil, how many of its bytes other chunks
// have in each segment, once for each of them.
func (x *index) relative(rec *record, others map[uint32]int64) Relative {
	own := Relative{Ref: Ref{rec.id, rec.version}}
	for _, e := range x.unpacked(rec.extents()) {
		if e.zero() {
			continue
		}
		if own.Bytes += e.len; x.shares[e.seg] == nil {
			continue
		}
		for _, r := range x.shares[e.seg].over(e.pos, e.pos+e.len) {
			if n := min(r.end, e.pos+e.len) - max(r.pos, e.pos); r.refs > 1 {
				if own.Bytes -= n - n/r.refs; others != nil {
					others[e.seg] += int64(n) * int64(r.refs-1)
				}
			}
		}
	}
	return own
}

// kinSearch is one call of Kin. Its methods want mu held, and give it up to load.
type kinSearch struct {
	s     *Store
	of    chunk.ID         // is pinned
	open  map[uint32]int64 // by segment: bytes that chunks have in common with it which are not found yet
	seen  map[chunk.ID]bool
	found []Relative
	late  func() bool
}

// over reports whether the search in a segment ends. It goes on to the first of the kin however late it is: else a
// chunk that has some would pass for one that has none.
func (k *kinSearch) over(seg uint32) bool {
	return k.open[seg] <= 0 || len(k.seen) > kinLooks || len(k.found) > 1 && k.late()
}

// searchIn tries the chunks of a segment. It begins with those whose numbers are nearest, so that each of ten thousand
// clones does not find the same few.
func (k *kinSearch) searchIn(seg uint32) {
	if k.over(seg) {
		return
	}
	written, _ := k.s.chunksOf(k.s.segs[seg]) // without them the kin are not all found
	distance := func(id chunk.ID) uint32 { return max(uint32(id), uint32(k.of)) - min(uint32(id), uint32(k.of)) }
	for _, ids := range [][]chunk.ID{k.s.index.sharers(seg), slices.Clone(written)} {
		slices.SortStableFunc(ids, func(a, b chunk.ID) int { return cmp.Compare(distance(a), distance(b)) })
		for _, id := range ids {
			if k.over(seg) {
				return
			}
			if rec := k.s.index.find(id); !k.seen[id] && rec != nil && rec.alive() {
				k.seen[id] = true
				k.try(id)
			}
		}
	}
}

func (k *kinSearch) try(id chunk.ID) {
	s := k.s
	s.unlock() // a search through maps that are cached must not keep writers waiting
	s.mu.Lock()
	if s.load(id) != nil {
		return
	}
	own, other, shares := s.index.find(k.of), s.index.find(id), false
	if own == nil || other == nil || !own.alive() || !other.alive() {
		return
	}
	s.index.eachCommon(own.extents(), other.extents(), Range{0, chunk.Size}, func(seg uint32, g Range) {
		k.open[seg], shares = k.open[seg]-int64(g.Len), true
	})
	if shares {
		k.found = append(k.found, s.index.relative(other, nil))
	}
}

// eachCommon calls fn, in order, for the bytes within g that two bodies have in the same place, with their segment.
func (x *index) eachCommon(a, b *body, g Range, fn func(seg uint32, common Range)) {
	la, lb := x.all(a), x.all(b)
	for i, j := x.search(la, g.Off), x.search(lb, g.Off); i < len(la) && j < len(lb); {
		e, o := x.unpack(&la[i]), x.unpack(&lb[j])
		from, to := max(e.off, o.off, g.Off), min(e.end(), o.end(), g.Off+g.Len)
		if from >= g.Off+g.Len {
			return
		}
		if from < to && e.stored() && o.stored() && e.seg == o.seg && e.pos-e.off == o.pos-o.off {
			fn(e.seg, Range{from, to - from})
		}
		if e.end() <= o.end() {
			i++
		} else {
			j++
		}
	}
}

// stored reports whether an extent has bytes in a segment.
func (e *extent) stored() bool { return !e.zero() && e.seg != noSegment }

// CommonRun is bytes that a chunk has in common with the one at the index With of a list.
type CommonRun struct {
	Range
	With int
}

// Common returns the bytes of a chunk that lie in the same place as those of others, each with the first of them that
// has it. Those that the store does not have at their version, or doubts, are passed over.
func (r Repair) Common(of Ref, with []Ref) (runs []CommonRun) {
	open := r.sharedRanges(of)
	for i := 0; i < len(with) && len(open) > 0; i++ {
		found := r.common(of, with[i], open)
		for _, g := range found {
			runs = append(runs, CommonRun{g, i})
		}
		open = chunk.Without(open, found)
	}
	return runs
}

// sharedRanges returns the extents of a chunk of which others have some bytes.
func (r Repair) sharedRanges(of Ref) (list []Range) {
	s := r.Store
	s.mu.Lock()
	defer s.unlock()
	if len(s.index.shares) == 0 {
		return nil
	}
	rec, err := s.readable(of.Chunk, of.Version, of.Version)
	if err != nil {
		return nil
	}
	for _, e := range s.index.unpacked(rec.extents()) {
		if s.index.several(&e) {
			list = appendRange(list, Range{e.off, e.len})
		}
	}
	return list
}

// common compares two chunks in one moment: later, a place may have other bytes.
func (r Repair) common(a, b Ref, within []Range) (list []Range) {
	s := r.Store
	s.mu.Lock()
	defer s.unlock()
	if s.pin(b.Chunk) != nil {
		return nil
	}
	defer s.index.unpin(b.Chunk)
	own, err := s.readable(a.Chunk, a.Version, a.Version)
	other := s.index.find(b.Chunk)
	if err != nil || other == nil || !other.alive() || other.version != b.Version || s.opened.doubts(b.Chunk) {
		return nil
	}
	for _, g := range within {
		s.index.eachCommon(own.extents(), other.extents(), g, func(_ uint32, g Range) { list = appendRange(list, g) })
	}
	return list
}

func appendRange(list []Range, g Range) []Range {
	if last := len(list) - 1; last >= 0 && list[last].Off+list[last].Len == g.Off {
		list[last].Len += g.Len
		return list
	}
	return append(list, g)
}

// Share gives the copy the bytes that a chunk of the store has in a range, without copying them. After an error it may
// have some of them, and Write can take their place.
//
// Errors: status.NoChunk, also if the chunk has a hole there, status.StaleVersion, status.Corrupt if it is known to be
// damaged, status.Again if it is doubted, and those of Write. The caller knows that the range has no lost piece.
func (imp *Import) Share(from Ref, g Range) error {
	s := imp.store
	return imp.share(from.Chunk, g, func() (*body, error) {
		switch rec := s.index.find(from.Chunk); {
		case rec == nil || !rec.alive():
			return nil, status.Errorf(status.NoChunk, "chunk %v", from.Chunk)
		case rec.version != from.Version:
			return nil, status.Errorf(status.StaleVersion, "chunk %v has version %d, not %d", rec.id, rec.version, from.Version)
		case rec.flags&recDamaged != 0:
			return nil, status.Errorf(status.Corrupt, "chunk %v: not shared", rec.id)
		case s.opened.doubts(rec.id):
			return nil, status.Errorf(status.Again, "chunk %v is doubted", rec.id)
		default:
			return rec.extents(), nil
		}
	})
}

// ShareStaged is Share with another copy in the making, which has all its data and need not be committed ever.
func (imp *Import) ShareStaged(from *Import, g Range) error {
	s := imp.store
	return imp.share(from.id, g, func() (*body, error) {
		if st := s.gathered.streams[streamKey{from.id, from}]; st != nil {
			if err := s.logStream(st); err != nil {
				return nil, err
			}
		}
		if from.ended {
			return nil, status.Errorf(status.NoChunk, "%v has ended", from)
		}
		imp.writes |= from.writes & flagIncomplete
		return &from.body, nil
	})
}

// share logs share entries for what the body of a chunk, or of its copy in the making, has in g. source is called with
// mu held, and gives that up at most the first time.
func (imp *Import) share(id chunk.ID, g Range, source func() (*body, error)) error {
	s := imp.store
	if err := s.markClones(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.unlock()
	if s.index.live > s.level(fillImport) {
		return status.Errorf(status.NoSpace, "disk %016x: %d bytes in use", s.diskID, s.index.live)
	}
	if err := s.pin(id); err != nil {
		return err
	}
	defer s.index.unpin(id)
	for off, end := g.Off, g.Off+g.Len; off < end; {
		n, err := imp.shareNext(Range{off, end - off}, source)
		if err != nil {
			return err
		}
		off += n
	}
	return nil
}

// shareNext shares the first extent in g, and returns its length; 0: it has waited, and is to be called again.
// mu is held; it is given up.
func (imp *Import) shareNext(g Range, source func() (*body, error)) (uint32, error) {
	s := imp.store
	first := func() (e extent, err error) {
		b, err := source()
		if err != nil {
			return e, err
		}
		e, ok := s.index.from(b, g.Off)
		if !ok || e.off > g.Off || !e.stored() || imp.ended {
			return e, status.Errorf(status.NoChunk, "%v: nothing to share at %d", imp, g.Off)
		}
		return e, s.usable()
	}
	e, err := first()
	if err != nil {
		return 0, err
	}
	if f := s.segs[e.seg].frameAt(e.pos); f != nil { // only what is durable is shared
		s.frames.want(f)
		s.wait()
		return 0, nil
	}
	f, _, err := s.reserve(&part{chunk: imp.id, imp: imp}, false, 0, 0)
	if err != nil {
		return 0, err
	}
	if again, err := first(); err != nil || again != e {
		f.undo(0, 0, 0)
		return 0, err
	}
	shared, piece := e.cut(g.Off, min(e.end(), g.Off+g.Len))
	m := entry{kind: kindShare, chunk: imp.id, imp: imp.number, lsn: s.nextLSN(), version: imp.version}
	m.name(&shared)
	s.log1(f, &m, slices.Clone(s.index.sumsOf(&e)[piece:][:shared.pieces()]))
	return shared.len, nil
}
