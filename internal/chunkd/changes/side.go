package changes

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/readplan"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// side is the old or the new chunk of a comparison. Nothing writes to it, so one replica's extent map holds for all.
type side struct {
	c    Cluster
	self chunk.Server
	loc  *wire.ChunkLoc

	overlay  []wire.Range // the extent map of the chunk's plain replicas
	data     []wire.Range // the valid data of overlay and stripe, within the request
	degraded bool         // a data part's map is unknown, so data includes that part's holes
	mismatch bool
}

func end(r wire.Range) uint32 { return r.Off + r.Len }

func below(n uint32) []wire.Range { return []wire.Range{{Len: n}} }

// both returns the bytes that are in both lists.
func both(a, b []wire.Range) []wire.Range { return chunk.Without(a, chunk.Without(a, b)) }

// ownFirst returns the replicas in the order in which they are asked.
func (s *side) ownFirst(list []wire.Replica) []wire.Replica {
	if i := slices.IndexFunc(list, func(r wire.Replica) bool { return r.Server == s.self }); i > 0 {
		return slices.Concat(list[i:], list[:i])
	}
	return list
}

// try calls ask for one replica after the other, until a call succeeds.
func (s *side) try(loc *wire.ChunkLoc, ask func(wire.Replica) error) (worst error) {
	if len(loc.Replicas) == 0 {
		return status.Errorf(status.NoChunk, "no copy of chunk %v is known", loc.Chunk)
	}
	for _, r := range s.ownFirst(loc.Replicas) {
		err := ask(r)
		if err == nil {
			return nil
		}
		worst = readplan.Worse(worst, err)
	}
	return worst
}

func (s *side) mapOf(loc *wire.ChunkLoc) (filled []wire.Range, err error) {
	err = s.try(loc, func(r wire.Replica) (err error) {
		filled, err = s.c.Map(r, &wire.Map{Chunk: loc.Chunk, Min: loc.Min, Version: loc.Version})
		return err
	})
	return filled, err
}

// open fetches the chunk's extent maps, and sets s.data to the data within a range.
func (s *side) open(within wire.Range) (err error) {
	if !s.loc.Bare {
		if s.overlay, err = s.mapOf(s.loc); err != nil {
			return err
		}
	}
	filled := s.overlay
	if s.loc.Stripe != nil {
		g, err := readplan.Check(s.loc)
		if err != nil {
			return err
		}
		parts, errs := make([][]wire.Range, g.K), make([]error, g.K)
		s.c.Each(len(parts), func(i int) {
			if parts[i], errs[i] = s.mapOf(s.part(i)); errs[i] != nil {
				parts[i] = readplan.Unknown()
			}
		})
		filled, s.degraded = readplan.Filled(s.loc, s.overlay, parts), cmp.Or(errs...) != nil
	}
	s.data = both(both([]wire.Range{within}, below(s.loc.Valid)), filled)
	return nil
}

func (s *side) part(i int) *wire.ChunkLoc { return new(s.loc.Stripe.Parts[i].Loc()) }

// shared returns bytes that two open sides read from the same place, where both have data.
func (s *side) shared(o *side) []wire.Range {
	same := both(s.samePlace(s.loc, o.loc), both(s.overlay, o.overlay))
	if a, b := s.loc.Stripe, o.loc.Stripe; a == nil || b == nil || a.K != b.K {
		return same
	}
	parts := make([][]wire.Range, s.loc.Stripe.K)
	s.c.Each(len(parts), func(i int) { parts[i] = s.samePlace(s.part(i), o.part(i)) })
	shown := func(s *side) []wire.Range { return chunk.Without(readplan.Filled(s.loc, nil, parts), s.overlay) }
	same = append(same, both(shown(s), shown(o))...)
	slices.SortFunc(same, func(a, b wire.Range) int { return cmp.Compare(a.Off, b.Off) })
	return same
}

// samePlace returns the bytes that a chunkserver stores once for two chunks.
func (s *side) samePlace(a, b *wire.ChunkLoc) (same []wire.Range) {
	if a.Chunk == b.Chunk && a.Version == b.Version {
		return below(chunk.Size)
	}
	m := &wire.Common{Of: wire.Copy{Chunk: a.Chunk, Version: a.Version}, With: []wire.Copy{{Chunk: b.Chunk, Version: b.Version}}}
	for _, r := range s.ownFirst(a.Replicas) {
		if len(same) == 0 && slices.Contains(b.Replicas, r) {
			for _, run := range s.c.Common(r, m) {
				same = append(same, run.Range)
			}
		}
	}
	return same
}

// loaded is the bytes of a chunk from off on.
type loaded struct {
	off  uint32
	data []byte
}

func (l loaded) cut(r wire.Range) []byte { return l.data[r.Off-l.off:][:r.Len] }

func (l loaded) free(c Cluster) {
	if l.data != nil {
		c.Free(l.data)
	}
}

// load reads a range. The caller frees it, also after an error.
func (s *side) load(r wire.Range) (loaded, error) {
	if r.Len == 0 {
		return loaded{}, nil
	}
	l := loaded{r.Off, s.c.Alloc(int(r.Len))}
	return l, s.read(r.Off, l.data)
}

// read fills p from offset off. If replicas or parts may be damaged in different blocks, it retries in two halves.
func (s *side) read(off uint32, p []byte) (err error) {
	var at uint32
	var split bool
	if s.loc.Stripe != nil {
		at, split, err = s.readCoded(off, p)
	} else if err = s.readCopy(s.loc, off, p); err != nil {
		at, split = readplan.SplitCopies(s.loc, off, uint32(len(p)), err)
	}
	if !split {
		return err
	}
	if err := s.read(off, p[:at-off]); err != nil {
		return err
	}
	second, err := s.load(wire.Range{Off: at, Len: uint32(len(p)) - (at - off)}) // into an aligned buffer
	copy(p[at-off:], second.data)
	second.free(s.c)
	return err
}

func (s *side) readCopy(loc *wire.ChunkLoc, off uint32, p []byte) error {
	return s.try(loc, func(r wire.Replica) error {
		m := &wire.Read{Chunk: loc.Chunk, Min: loc.Min, Version: loc.Version, Off: off, Len: uint32(len(p)), Background: true}
		n, sums, err := s.c.Read(r, m, p)
		if err != nil {
			return err
		}
		return readplan.Verify(m, &wire.ReadReply{Sums: sums}, p[:n])
	})
}

// readCoded reads from an erasure-coded chunk. After an error, at and split are the results of readplan.Plan.Split.
func (s *side) readCoded(off uint32, p []byte) (at uint32, split bool, err error) {
	plan, err := readplan.New(s.loc, off, uint32(len(p)), readplan.Options{})
	if err != nil {
		return 0, false, err
	}
	for !plan.Done() {
		requests := plan.Requests()
		answers := make([]answer, len(requests))
		s.c.Each(len(requests), func(i int) { answers[i] = s.serve(plan, requests[i]) })
		for i, a := range answers {
			defer a.free(s.c)
			if a.err != nil {
				plan.Fail(requests[i], a.err)
			} else {
				plan.Answer(requests[i], a.filled, a.data)
			}
		}
	}
	if s.mismatch = s.mismatch || plan.Mismatch(); plan.Err() != nil {
		at, split = plan.Split()
		return at, split, plan.Err()
	}
	plan.CopyTo(p, off)
	return 0, false, nil
}

// answer is the outcome of a readplan.Request.
type answer struct {
	loaded
	filled []wire.Range
	err    error
}

func (s *side) serve(plan *readplan.Plan, q readplan.Request) (a answer) {
	if q.Part == readplan.Overlay {
		if a.filled = both([]wire.Range{{Off: q.Off, Len: q.Len}}, s.overlay); len(a.filled) == 0 {
			return a
		}
		q.Off, q.Len = a.filled[0].Off, end(a.filled[len(a.filled)-1])-a.filled[0].Off
	}
	a.loaded = loaded{q.Off, s.c.Alloc(int(q.Len))}
	a.err = s.readCopy(new(plan.Loc(q)), q.Off, a.data)
	return a
}
