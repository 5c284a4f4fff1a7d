package send

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	placeLife     = 2 * time.Minute // far less than that of its tokens
	briefPatience = 2 * time.Second // with a chunk for which no chunkserver can come back
	leastTries    = 3
	firstPause    = 25 * time.Millisecond
	longestPause  = 2 * time.Second
)

// fetch is the request for one range of a chunk.
type fetch struct {
	item   *item
	asked  wire.ChangeRange
	budget *budget
	done   chan struct{} // closed when the rest is set, or the sender has failed

	extents    []delta.Extent
	rest       []wire.ChangeRange
	unreadable string // why
	final      bool   // see chunkError
}

func (f *fetch) cost() int64 { return fetchCost + int64(f.asked.Cost) }

// chunkError is the source's own word that a chunk is missing or damaged, as opposed to a failure to ask it.
type chunkError struct {
	error
	old   bool // the chunk is that of the base
	final bool // no chunkserver can bring it back
}

// fetch tries until it has extents, the file is unreadable, or the sender ends.
func (s *sender) fetch(f *fetch) {
	var since time.Time // of the chunkErrors in a row, of which there were tries
	it, tries, old := f.item, 0, false
	for pause := time.Duration(0); pause == 0 || s.sleep(pause); pause = min(2*pause+firstPause, longestPause) {
		if _, lost := s.lost.get(it.ID); lost {
			f.unreadable = "it has been given up"
			return
		}
		if pause > 0 || time.Since(it.place.Load().time) > placeLife {
			if err := s.locate(it); err != nil {
				s.fail(err)
				return
			}
		}
		err := s.attempt(f, it.place.Load())
		if err == nil {
			s.watch.moved()
			return
		}
		s.watch.failure.Store(&err)
		bad, ok := errors.AsType[*chunkError](err)
		if !ok {
			if tries = 0; hopeless(err) {
				s.fail(err)
			}
			continue
		}
		if tries == 0 || old != bad.old {
			since, tries, old = time.Now(), 0, bad.old
		}
		patience := s.Patience
		if bad.final || bad.old || s.dryRun {
			patience = min(patience, briefPatience)
		}
		if tries++; tries < leastTries || time.Since(since) < patience {
			continue
		}
		if !bad.old {
			f.unreadable, f.final = fmt.Sprintf("its chunk %d %v", it.Index, bad), bad.final
			return
		}
		it.whole.Store(true)
	}
}

// hopeless reports whether a refusal would be repeated.
func hopeless(err error) bool {
	code := status.CodeOf(err)
	return code == status.BadMessage || code == status.Unsupported || code == status.LockedOut
}

// attempt asks one chunkserver after the other, until one has looked at all replicas.
func (s *sender) attempt(f *fetch, p *place) (failure error) {
	m := &wire.ReadChanges{ChangeRange: f.asked, New: p.now, DryRun: s.dryRun}
	if len(p.old) > 0 {
		if m.Common = f.item.within(f.item.Common); !f.item.whole.Load() {
			m.Old = p.old
		}
	}
	if len(p.now) == 0 {
		if end := min(m.Off+m.Len, m.Common); end > m.Off {
			f.extents = []delta.Extent{{Off: uint64(m.Off), Len: end - m.Off}}
		}
		return nil
	}
	loc, err := p.now.Peek()
	if err != nil {
		return err
	}
	turn := uint32(loc.Chunk) + m.Off/runSize
	servers, gone := serversFor(loc, m.Old, turn), loc.Gone
	if len(servers) == 0 {
		return &chunkError{error: errMissing, final: gone}
	}
	for _, at := range servers {
		reply := &wire.Changes{}
		err := s.conns.call(s.watch.round(), at, turn/uint32(len(servers)), m, reply)
		if err == nil && reply.Mismatch {
			s.reportMismatch(f.item)
		}
		switch {
		case err != nil:
		case reply.Code == status.OK:
			return f.accept(reply)
		case reply.OfOld:
			return &chunkError{error: reply.Code, old: true}
		case reply.Code == status.Corrupt:
			return &chunkError{error: errDamaged, final: !p.away}
		case reply.Code == status.NoChunk || reply.Code == status.StaleVersion:
			return &chunkError{error: errMissing, final: gone}
		default:
			err = status.Errorf(reply.Code, "%s", printable(reply.Detail))
		}
		if failure == nil || !hopeless(err) {
			failure = fmt.Errorf("chunkserver %s: %w", printable(at.Addr), err)
		}
	}
	return failure
}

var (
	errMissing = errors.New("is missing")
	errDamaged = errors.New("is damaged")
)

// serversFor returns the chunkservers that have some of a chunk, from a different one on for each turn. One that has
// the old chunk, too, comes first.
func serversFor(loc *wire.ChunkLoc, old wire.SignedLoc, turn uint32) []wire.Replica {
	list := loc.Replicas
	if loc.Bare && loc.Stripe != nil {
		for _, p := range loc.Stripe.Parts {
			list = append(list, p.Replicas...)
		}
	}
	if len(list) < 2 {
		return list
	}
	turn %= uint32(len(list))
	if list = slices.Concat(list[turn:], list[:turn]); len(old) == 0 {
		return list
	}
	if was, err := old.Peek(); err == nil {
		if i := slices.IndexFunc(list, func(r wire.Replica) bool { return slices.Contains(was.Replicas, r) }); i > 0 {
			list[0], list[i] = list[i], list[0]
		}
	}
	return list
}

// accept takes a reply that keeps to what was asked.
func (f *fetch) accept(reply *wire.Changes) error {
	next, end, cost, ok := uint64(f.asked.Off), uint64(f.asked.Off+f.asked.Len), 0, true
	follows := func(off uint64, n uint32) {
		ok = ok && n > 0 && off >= next && off <= end && uint64(n) <= end-off
		next = off + uint64(n)
	}
	for _, e := range reply.Extents {
		follows(e.Off, e.Len)
		cost += wire.ExtentCost + len(e.Bytes)
	}
	for _, r := range reply.Rest {
		follows(uint64(r.Off), r.Len)
		ok = ok && r.Cost <= wire.MaxChanges && (r.Off > f.asked.Off || f.asked.Cost < wire.MaxChanges)
	}
	if !ok || cost > int(f.asked.Cost) {
		return malformed("extents that were not asked for")
	}
	f.extents, f.rest = reply.Extents, reply.Rest
	return nil
}

// reportMismatch asks the master to have a stripe verified, one at a time.
func (s *sender) reportMismatch(it *item) {
	if !s.mismatched.Swap(true) {
		_ = client.Do(s.ctx, s.Dir.Client, &wire.VerifyStripe{Ino: s.file(it.ID), Index: it.Index}, nil) // it may be busy
		s.mismatched.Store(false)
	}
}

// printable makes a text of the source fit for a message.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, fmt.Sprintf("%.500s", text))
}
