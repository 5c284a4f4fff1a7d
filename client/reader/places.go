package reader

import (
	"context"
	"slices"
	"sort"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/servers"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	windowSize = 2 << 20 // bytes of a file whose places are asked for at once; a chunk holds a whole number

	placeCost = 48 // bytes of memory
	gapMost   = 16 << 10
	spanMost  = 1 << 20
	spansMost = 8 // reads of the disk for one request; more are left to the chunkserver, which does them at once

	placesPatience = 500 * time.Millisecond // with a chunkserver that is asked for places; readers wait

	unreadyAgain = 10 * time.Millisecond // until what is on its way to the disk is there
	brokenAgain  = time.Second           // after a map was wrong at once, or could not be had
	roughAgain   = 10 * time.Second      // after bytes lay in too many places
)

// placeMap says where the bytes of a window lie. It is constant but for again.
type placeMap struct {
	again atomic.Int64 // not 0: of no use; monotonic time when to ask again
	born  int64
	list  []place
	sums  []uint32
}

// place is a run of stored bytes of a chunk; see wire.Place.
type place struct {
	off, n    uint32
	pre, post uint32
	sum       uint32 // number of the first sum
	file      *lentFile
	at        int64
}

func (p *place) end() uint32 { return p.off + p.n }

// part is the bytes [from, to) of p with the pieces they are in.
func (p *place) part(from, to uint32) place {
	start, end := p.off-p.pre, p.end()+p.post
	first := max(start, from&^(engine.Align-1))
	last := min(end, (to+engine.Align-1)&^(engine.Align-1))
	return place{off: from, n: to - from, pre: from - first, post: last - to,
		sum: p.sum + first/engine.Align - start/engine.Align, file: p.file, at: p.at + int64(first-start)}
}

// stored is the number of bytes in the pieces of p.
func (p *place) stored() int64 { return int64(p.pre) + int64(p.n) + int64(p.post) }

// window returns the map of the window that holds a chunk's bytes at off, if a chunkserver of
// this host has them and no write is on its way there; the caller runs load, if it is not nil,
// for itself and the others who wait for the map. There is none while a truncation is under
// way, which has dropped those that it cuts: what loads in the background would make them anew.
// u is the run that the bytes are in, or nil. f is locked.
func (r *Reader) window(f File, index, off uint32, u *run) (b *block, load func()) {
	if r.cfg.NoShort {
		return nil, nil
	}
	loc, ok := f.Placed(index)
	if !ok || loc.Stripe != nil { // what lies between the places of an overlay is not zeros
		return nil, nil
	}
	start := off / windowSize * windowSize
	v, conn := r.neighbour(loc.Replicas, start, u)
	if v == nil {
		return nil, nil
	}
	number := (uint64(index)*chunk.Size + uint64(start)) / windowSize
	b, made := r.maps.get(f, number, 0)
	if b == nil {
		if f.Unsettled(index, start, start+windowSize) || f.Strays(index) {
			return nil, nil
		}
		if b, made = r.maps.get(f, number, placeCost+windowSize/engine.Align*4); b == nil {
			return nil, nil
		}
	}
	r.maps.put(b)
	if made {
		what := loc
		load = func() { r.loadPlaces(b, v, conn, &what, start) }
	}
	return b, load
}

// near says whether a run is read from a disk of this host.
func (r *Reader) near(u *run, replicas []wire.Replica) bool {
	if r.cfg.NoShort {
		return false
	}
	v, _ := r.neighbour(replicas, 0, u)
	return v != nil
}

// neighbour picks a replica on this host: windows are spread over them, and so over disks. A run, if there is one, stays on one
// hard disk.
func (r *Reader) neighbour(replicas []wire.Replica, start uint32, u *run) (*lender, *link.Conn) {
	part := start / windowSize
	switch {
	case u == nil:
	case u.disk != nil:
		replicas = []wire.Replica{u.disk.at}
	case u.stream.hdd.Load():
		part = start / runShort
	}
	k := len(replicas)
	for i := range k {
		v := r.lender(replicas[(int(part)+i)%k])
		if conn := v.lends(); conn != nil {
			return v, conn
		}
	}
	return nil, nil
}

// loadPlaces asks for the places of a window and makes its map, which is of no use if that fails.
func (r *Reader) loadPlaces(b *block, v *lender, conn *link.Conn, loc *wire.ChunkLoc, start uint32) {
	m := &placeMap{}
	if start < loc.Valid {
		ctx, cancel := context.WithTimeout(r.ctx, placesPatience)
		var reply wire.PlacesReply
		err := conn.Call(ctx, &wire.Places{Chunk: loc.Chunk, Min: loc.Min, Version: loc.Version, Off: start,
			Len: min(windowSize, loc.Valid-start), Token: loc.Token}, nil, &reply)
		if err == nil {
			err = m.fill(ctx, v, conn, &reply, start)
		}
		if err != nil && ctx.Err() != nil {
			err = caller.Error(ctx)
		}
		cancel()
		if err != nil {
			m.again.Store(r.now() + int64(r.noPlaces(v, conn, err)))
		}
	}
	m.born = r.now()
	r.met.maps.Inc()
	r.maps.grow(b, placeCost*int64(1+len(m.list))+4*int64(len(m.sums)))
	b.places = m
	close(b.ready)
}

// noPlaces counts why there is no map and says when to ask again.
func (r *Reader) noPlaces(v *lender, conn *link.Conn, err error) time.Duration {
	switch code := status.CodeOf(err); {
	case code == status.Busy:
		r.met.shortMiss("unready")
		return unreadyAgain
	case code == status.TooBig:
		r.met.shortMiss("scattered")
		return roughAgain
	case err == errTooManyFiles:
		r.met.shortMiss("files")
		return roughAgain
	case code == status.Timeout:
		r.met.shortMiss("late")
		v.late()
		return brokenAgain
	case code == status.StaleVersion || code == status.NoChunk || code == status.BadToken || conn.Err() != nil || r.ctx.Err() != nil:
		r.met.shortMiss("refused")
		return brokenAgain
	}
	r.met.shortMiss("refused")
	v.refused(err)
	return brokenAgain
}

// fill takes over what the chunkserver v said of the window from start on.
func (m *placeMap) fill(ctx context.Context, v *lender, conn *link.Conn, reply *wire.PlacesReply, start uint32) error {
	var numbers []uint32
	next, pieces := start, 0
	for i := range reply.Places {
		p := &reply.Places[i]
		if p.Off < next || p.Len == 0 || p.Len > windowSize || p.Off+p.Len > start+windowSize ||
			p.Pre >= engine.Align || p.Post >= engine.Align || uint32(p.Pre) > p.Off || p.At > 1<<62 {
			return status.Errorf(status.BadMessage, "%s: place %d of %d is impossible", v.Addr(), i, len(reply.Places))
		}
		next = p.Off + p.Len
		pieces += chunk.Pieces(p.Off-uint32(p.Pre), uint32(p.Pre)+p.Len+uint32(p.Post))
		if !slices.Contains(numbers, p.File) {
			numbers = append(numbers, p.File)
		}
	}
	if pieces != len(reply.Sums) {
		return status.Errorf(status.BadMessage, "%s: %d sums for %d pieces", v.Addr(), len(reply.Sums), pieces)
	}
	files, err := v.borrow(ctx, conn, numbers)
	if err != nil {
		return err
	}
	m.sums = reply.Sums
	m.list = make([]place, len(reply.Places))
	sum := uint32(0)
	for i := range reply.Places {
		p := &reply.Places[i]
		m.list[i] = place{off: p.Off, n: p.Len, pre: uint32(p.Pre), post: uint32(p.Post), sum: sum, file: files[p.File], at: int64(p.At)}
		sum += uint32(chunk.Pieces(p.Off-uint32(p.Pre), uint32(m.list[i].stored())))
	}
	return nil
}

// readShort fills dst with the bytes of a chunk from off on, which are all in the window b,
// from the disk itself. Not ok: it has to be done otherwise, and if the disk gave wrong bytes or an error, its server
// is to be asked first: only a read of its own makes it report damage.
func (r *Reader) readShort(ctx context.Context, b *block, load func(), dst []byte, off uint32) (first *servers.Server, ok bool) {
	if load != nil {
		caller.Waits(ctx)
		load()
	}
	select {
	case <-b.ready:
	default:
		caller.Waits(ctx)
		select {
		case <-b.ready:
		case <-ctx.Done():
			return nil, false
		case <-r.ctx.Done():
			return nil, false
		}
	}
	m := b.places
	if until := m.again.Load(); until != 0 {
		if r.now() > until {
			r.maps.failed(b)
		}
		return nil, false
	}
	err := caller.ReadDisk(ctx, func() error { return m.read(dst, off) })
	switch {
	case err == nil:
		r.met.shortReads.Inc()
		r.met.shortBytes.Add(len(dst))
		return nil, true
	case err == errScattered:
		r.met.shortMiss("scattered")
		return nil, false
	case err == errHangs:
		r.met.shortMiss("hangs")
		return nil, false
	case err == errMismatch && r.now()-m.born < int64(brokenAgain):
		// It is not that the bytes were moved: there is damage. Each read that comes
		// here would ask for the same places again.
		r.met.shortMiss("mismatch")
		m.again.Store(r.now() + int64(brokenAgain))
	case err == errMismatch:
		r.met.shortMiss("mismatch")
		r.maps.failed(b)
	default:
		r.met.shortMiss("error")
		r.maps.failed(b)
	}
	return m.list[0].file.v.Server, false
}

var (
	errScattered = status.Errorf(status.Unsupported, "the bytes lie in too many places")
	errMismatch  = status.Errorf(status.Corrupt, "the bytes are not those that were there")
)

// read fills dst with the bytes of the chunk from off on.
func (m *placeMap) read(dst []byte, off uint32) error {
	first, spans := m.first(off), 0
	end := off + uint32(len(dst))
	for i := first; i < len(m.list) && m.list[i].off < end; i = m.span(i, off, end).next {
		if spans++; spans > spansMost {
			return errScattered
		}
	}
	for i := first; i < len(m.list) && m.list[i].off < end; {
		s := m.span(i, off, end)
		if err := m.readSpan(i, &s, dst, off); err != nil {
			return err
		}
		i = s.next
	}
	m.zero(first, dst, off)
	return nil
}

// first is the number of the first place that ends behind off.
func (m *placeMap) first(off uint32) int {
	return sort.Search(len(m.list), func(i int) bool { return m.list[i].end() > off })
}

// zero clears what lies between the places from number i on.
func (m *placeMap) zero(i int, dst []byte, off uint32) {
	done, end := off, off+uint32(len(dst))
	for ; i < len(m.list) && m.list[i].off < end; i++ {
		p := &m.list[i]
		from := max(p.off, off)
		clear(dst[done-off : from-off])
		done = min(p.end(), end)
	}
	clear(dst[done-off:])
}

// part is what place number i has of the bytes [from, to), with the pieces they are in.
func (m *placeMap) part(i int, from, to uint32) place {
	p := &m.list[i]
	return p.part(max(p.off, from), min(p.end(), to))
}

// span is what one read of the disk brings: bytes from..to of a file, in which are the places
// before next.
type span struct {
	file     *lentFile
	from, to int64
	next     int
}

// span joins places from number i on that lie close together.
func (m *placeMap) span(i int, off, end uint32) span {
	p := m.part(i, off, end)
	s := span{file: p.file, from: p.at, to: p.at + p.stored(), next: i + 1}
	for ; s.next < len(m.list) && m.list[s.next].off < end; s.next++ {
		p := m.part(s.next, off, end)
		if p.file != s.file || p.at < s.to || p.at > s.to+gapMost || p.at+p.stored() > s.from+spanMost {
			break
		}
		s.to = p.at + p.stored()
	}
	s.from &^= engine.Align - 1
	s.to = (s.to + engine.Align - 1) &^ (engine.Align - 1)
	return s
}

// readSpan reads one span and takes over what belongs to dst.
func (m *placeMap) readSpan(i int, s *span, dst []byte, off uint32) error {
	end := off + uint32(len(dst))
	var buf []byte
	p := m.part(i, off, end)
	if here := dst[p.off-off:][:p.n:p.n]; s.next == i+1 && s.to-s.from == int64(p.n) && p.stored() == int64(p.n) && engine.Aligned(here) {
		buf = here
	} else {
		buf = engine.Alloc(int(s.to - s.from))
		defer engine.Free(buf)
	}
	if err := s.file.readAt(buf, s.from); err != nil {
		return err
	}
	return m.take(i, s, buf, dst, off)
}

// take checks every piece of a span that was read and copies what belongs to dst.
func (m *placeMap) take(i int, s *span, buf, dst []byte, off uint32) error {
	end := off + uint32(len(dst))
	for {
		p := m.part(i, off, end)
		stored := buf[p.at-s.from:][:p.stored()]
		sums := m.sums[p.sum:][:chunk.Pieces(p.off-p.pre, uint32(len(stored)))]
		if chunk.Verify(sums, p.off-p.pre, stored) >= 0 {
			return errMismatch
		}
		if here := dst[p.off-off:][:p.n]; &here[0] != &stored[0] {
			copy(here, stored[p.pre:])
		}
		if i++; i >= s.next {
			return nil
		}
	}
}

// mayReadShort reports whether window could find the bytes at off of a chunk on a disk of this host.
func (r *Reader) mayReadShort(loc *wire.ChunkLoc, off uint32) bool {
	if r.cfg.NoShort || loc.Stripe != nil {
		return false
	}
	v, _ := r.neighbour(loc.Replicas, off/windowSize*windowSize, nil)
	return v != nil
}
