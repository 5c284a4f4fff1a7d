// Package changes answers a wire.ReadChanges: it finds the extents in which one chunk differs from another. Bytes that
// are stored in the same place are equal, and all others are read and compared. Checksums prove nothing here.
//
// Package chunkd calls it. It is pure, and reaches chunks only through [Cluster]. [Find] owns all state.
package changes

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/data/delta/zip"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Cluster is how Find reaches the chunkservers. Map, Read, Each, Alloc and Free are as in recode.Cluster.
type Cluster interface {
	Map(from wire.Replica, m *wire.Map) ([]wire.Range, error)
	Read(from wire.Replica, m *wire.Read, p []byte) (n int, sums []uint32, err error)
	Each(n int, do func(i int))
	Alloc(n int) []byte
	Free(p []byte)

	// Common returns the runs that a chunkserver stores once for several chunks, or nil if it cannot be asked.
	Common(at wire.Replica, m *wire.Common) []wire.CommonRun
	// Late reports whether Find has run so long that it should reply with what it has.
	Late() bool
}

const (
	window = delta.MaxExtent // no read crosses a multiple of it
	maxGap = 32 << 10        // between spans that are read together
)

// Request is a wire.ReadChanges with the locations of both chunks decoded.
type Request struct {
	wire.ReadChanges
	NewLoc, OldLoc *wire.ChunkLoc
	Self           chunk.Server // this chunkserver, whose replicas are read first
}

// Check returns an error if the request's range or cost is out of bounds.
func (q *Request) Check() error {
	if q.Len == 0 || uint64(q.Off)+uint64(q.Len) > chunk.Size || q.Cost > wire.MaxChanges {
		return status.Errorf(status.BadMessage, "%d bytes of the changes in %d at %d", q.Cost, q.Len, q.Off)
	}
	return nil
}

// Memory is about the most bytes of buffers that Find uses, beside the data of the reply.
func (q *Request) Memory() int64 {
	windows := int64(3) // new, old and compressed
	if q.NewLoc.Stripe != nil || q.OldLoc != nil && q.OldLoc.Stripe != nil {
		windows += 4 // overlay, parts, parity and what is decoded
	}
	return windows * int64(min(q.Len, window))
}

// kind is what the extent maps of the two chunks say about a span.
type kind uint8

const (
	hole    kind = iota // the new chunk has a hole, and the old one may have data
	differs             // the new chunk has data that must be sent
	unsure              // both chunks have data, which must be compared
)

type span struct {
	wire.Range
	kind kind
}

func (s span) cost() uint32 {
	if s.kind == hole {
		return wire.ExtentCost
	}
	return wire.ExtentCost + s.Len
}

type finder struct {
	c        Cluster
	q        *Request
	now, old side
	room     uint32
	reply    wire.Changes
	data     []byte // of the reply
}

// Find returns the reply and its data, which the caller frees.
func Find(c Cluster, q *Request) (*wire.Changes, []byte) {
	f := &finder{c: c, q: q, room: q.Cost}
	f.now, f.old = side{c: c, self: q.Self, loc: q.NewLoc}, side{c: c, self: q.Self, loc: q.OldLoc}
	if err := f.run(); err != nil {
		f.reply = wire.Changes{Code: status.CodeOf(err), Detail: fmt.Sprintf("%.500s", status.DetailOf(err)), OfOld: f.reply.OfOld}
		f.data = f.data[:0]
	}
	f.reply.Mismatch = f.now.mismatch
	return &f.reply, f.data
}

func (f *finder) run() error {
	todo, err := f.plan()
	if err != nil {
		return err
	}
	for len(todo) > 0 && (todo[0].kind != differs || todo[0].cost() <= f.room || f.q.DryRun) {
		n := together(todo)
		left, err := f.take(todo[:n])
		if err != nil {
			return err
		}
		if todo = todo[n:]; len(left) > 0 || f.c.Late() {
			todo = slices.Concat(left, todo)
			break
		}
	}
	f.reply.Rest = requestsFor(todo)
	return nil
}

// plan returns in ascending order where the chunks may differ, by their maps.
func (f *finder) plan() (todo []span, err error) {
	if err := f.now.open(f.q.Range); err != nil {
		return nil, err
	}
	had := both([]wire.Range{f.q.Range}, below(f.q.Common))
	if len(had) > 0 && f.old.loc != nil {
		if err := f.old.open(had[0]); err != nil {
			f.reply.OfOld = true
			return nil, err
		}
		had = f.old.data
		todo = appendSpans(todo, chunk.Without(both(f.now.data, had), f.now.shared(&f.old)), unsure)
	}
	todo = appendSpans(todo, chunk.Without(f.now.data, f.old.data), differs)
	todo = appendSpans(todo, chunk.Without(had, f.now.data), hole)
	slices.SortFunc(todo, func(a, b span) int { return cmp.Compare(a.Off, b.Off) })
	return todo, nil
}

// appendSpans appends ranges to list as spans of kind k. It splits all but holes at multiples of window.
func appendSpans(list []span, ranges []wire.Range, k kind) []span {
	for _, r := range ranges {
		for r.Len > 0 {
			n := r.Len
			if k != hole {
				n = min(n, window-r.Off%window)
			}
			list = append(list, span{wire.Range{Off: r.Off, Len: n}, k})
			r.Off, r.Len = r.Off+n, r.Len-n
		}
	}
	return list
}

// together returns how many of the first spans take one read.
func together(todo []span) int {
	n, limit := 1, (todo[0].Off/window+1)*window
	for n < len(todo) && end(todo[n].Range) <= limit && todo[n].Off-end(todo[n-1].Range) <= maxGap {
		n++
	}
	return n
}

// hull returns the smallest range that covers all spans of kind least or higher.
func hull(spans []span, least kind) (r wire.Range) {
	for _, s := range spans {
		if s.kind >= least {
			if r.Len == 0 {
				r.Off = s.Off
			}
			r.Len = end(s.Range) - r.Off
		}
	}
	return r
}

// take reads spans, and adds their extents to the reply. It returns the spans that do not fit into the reply.
func (f *finder) take(spans []span) (left []span, err error) {
	now, err := f.now.load(hull(spans, differs))
	defer func() { now.free(f.c) }()
	if err != nil || f.q.DryRun {
		return nil, err
	}
	old, err := f.old.load(hull(spans, unsure))
	defer old.free(f.c)
	if err != nil {
		f.reply.OfOld = true
		return nil, err
	}
	for left = f.compare(spans, now, old); len(left) > 0 && left[0].cost() <= f.room; left = left[1:] {
		s, e := left[0], delta.Extent{Len: left[0].Len}
		if s.kind != hole {
			e = zip.Pack(now.cut(s.Range))
		}
		switch f.room -= s.cost(); {
		case f.data == nil && len(e.Bytes) == window: // send the read buffer itself, without a copy
			f.data, f.room, now = now.data, 0, loaded{}
		case f.data == nil && len(e.Bytes) > 0:
			f.data = append(f.c.Alloc(int(f.q.Cost))[:0], e.Bytes...)
		default:
			f.data = append(f.data, e.Bytes...)
		}
		f.reply.Packed = append(f.reply.Packed, uint32(len(e.Bytes)))
		e.Off, e.Bytes = uint64(s.Off), nil
		f.reply.Extents = append(f.reply.Extents, e)
	}
	return left, nil
}

var zeros [chunk.Block]byte

// compare returns the holes, and the blocks that differ.
func (f *finder) compare(spans []span, now, old loaded) (found []span) {
	add := func(r wire.Range, k kind) {
		if i := len(found) - 1; i >= 0 && found[i].kind == k && end(found[i].Range) == r.Off {
			found[i].Len += r.Len
		} else {
			found = append(found, span{r, k})
		}
	}
	for _, s := range spans {
		if s.kind == hole {
			add(s.Range, hole)
			continue
		}
		for r := s.Range; r.Off < end(s.Range); r.Off += r.Len {
			switch r.Len = min(end(s.Range)-r.Off, chunk.Block-r.Off%chunk.Block); {
			case s.kind == unsure && bytes.Equal(now.cut(r), old.cut(r)):
			case !f.now.degraded || !bytes.Equal(now.cut(r), zeros[:r.Len]):
				add(r, differs)
			case r.Off < f.q.Common:
				add(r, hole)
			}
		}
	}
	return found
}

// requestsFor joins spans to ranges that are likely to take one request each.
func requestsFor(todo []span) (rest []wire.ChangeRange) {
	for _, s := range todo {
		if n := len(rest); n == 0 || n < wire.MaxRest && rest[n-1].Cost+s.cost() > window+wire.ExtentCost {
			rest = append(rest, wire.ChangeRange{Range: s.Range})
		}
		r := &rest[len(rest)-1]
		r.Len, r.Cost = end(s.Range)-r.Off, min(r.Cost+s.cost(), wire.MaxChanges)
	}
	return rest
}
