package segment

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/segment/internal/blobs"
)

// segState says what a segment is good for.
type segState uint8

const (
	segBlank    segState = iota // may be written; its blocks never were
	segFree                     // may be written, and was before
	segPrepare                  // the preparer writes zeros to it
	segOpen                     // the place where a head grows
	segSealed                   // full, or left
	segCleaning                 // the cleaner takes what is alive out of it
	segBad                      // the disk failed to write to it, or damage kept it from being emptied
)

func (s segState) String() string {
	return [...]string{"blank", "free", "prepare", "open", "sealed", "cleaning", "bad"}[s]
}

// segment is one row of the segment table, of which a disk of 20 TB has more than a million: what only some need is in
// writing. Guarded by Store.mu; n and container are constant.
type segment struct {
	*container
	*writing // nil from the checkpoint on that finds it sealed durably, and while it is free

	incarnation uint64 // LSN drawn when writing to it began
	first, last uint64 // numbers of its first and last frame
	lsn         uint64 // of its first entry
	live        int64  // cost of its live extents in bytes
	list        chunkList
	n           uint32
	end         uint32 // bytes filled by frames, also those not yet durable
	frames      uint32
	born        uint32 // frameLog.clock when its contents were written, before any cleaning
	pins        int32  // reads that rely on its contents

	state     segState
	head      uint8
	retired   bool // the disk failed to write to it: never used again
	unsealed  bool // its seal is not on disk: recovery looks for what follows its last frame
	evict     bool // see picker.evict
	begun     bool // its first frame is durable
	hollow    bool // free, and its space was given back to the host
	trimmed   bool // free, and the device was told so
	spare     bool // free, and in freePool.spare
	announced bool // a start looks at it, so that it may be emptied
}

// container is a file of segments.
type container struct {
	file    engine.File
	start   uint32 // number of its first segment
	segSize uint32
}

// base is the byte of the file where a segment starts.
func (g *segment) base() int64 { return int64(g.n-g.start) * int64(g.segSize) }

// writing is the state of a segment that is being written, or was a moment ago.
type writing struct {
	reserve   bool                  // was opened for what must always find room, not for data
	sealing   bool                  // its seal is not durable yet
	previous  uint32                // sum of the last header
	inherited int64                 // bytes of what the cleaner moved here...
	ages      float64               // ...and the sum over them of when they were born
	body      []byte                // seal body so far; nil when sealed
	set       map[chunk.ID]struct{} // chunks that it has entries of; nil when sealed
	many      []chunk.ID            // the same when it is sealed: see chunkList
	flight    []*frame              // its frames that are not durable, in order
	held      []*frame              // frames, and its seal, that wait for its first frame
}

// wake returns the writing of a segment, which gets one if it has none.
func (g *segment) wake() *writing {
	if g.writing == nil {
		g.writing = new(writing)
	}
	return g.writing
}

// rest drops the writing of a segment that has no more use for it.
func (g *segment) rest() {
	if g.state == segSealed && g.durablySealed() && g.list[0] != listMany {
		g.writing = nil
	}
}

// flying returns the frames of a segment that are not durable, in order.
func (g *segment) flying() []*frame {
	if g.writing == nil {
		return nil
	}
	return g.flight
}

// settled reports whether neither a frame nor a seal is on its way to the segment.
func (g *segment) settled() bool { return g.writing == nil || !g.sealing && len(g.flight) == 0 }

// opened returns the chunks that an open segment has entries of; nil for others.
func (g *segment) opened() map[chunk.ID]struct{} {
	if g.writing == nil {
		return nil
	}
	return g.set
}

// note takes the finished header of the next frame into the books.
func (g *segment) note(h *header, used []byte) {
	if g.frames == 0 {
		g.first, g.lsn = h.seq, h.lsn
	}
	g.frames++
	g.last = h.seq
	g.end = h.off + h.size
	g.previous = h.sum
	if need := 4 + len(used); cap(g.body)-len(g.body) < need {
		g.body = slices.Grow(g.body, max(4*need, len(g.body), min(3*len(g.body), 64<<10)))
	}
	g.body = le.AppendUint32(g.body, uint32(len(used)))
	g.body = append(g.body, used...)
}

// landed takes a durable frame out of what is in flight.
func (g *segment) landed(f *frame) {
	if f.seal {
		g.sealing = false
		return
	}
	if i := slices.Index(g.flight, f); i >= 0 {
		g.flight = slices.Delete(g.flight, i, i+1)
	}
	if f.off == 0 {
		g.begun = f.written && !f.bad
		held := g.held
		g.held = nil
		for _, h := range held {
			f.store.frames.launch(h)
		}
	}
}

// frameAt returns the frame that is not yet durable and holds a byte of the segment.
func (g *segment) frameAt(pos uint32) *frame {
	for _, f := range g.flying() {
		if pos >= f.off && pos-f.off < f.size {
			return f
		}
	}
	return nil
}

// sealSize is what the seal takes if another header is added, in bytes.
func (g *segment) sealSize() uint32 {
	return (uint32(len(g.body))+4+headerSize+blockSize-1)&^(blockSize-1) + blockSize
}

// room is what a frame may take that starts at the end of g, in bytes.
func (fl *frameLog) room(g *segment) uint32 {
	s := fl.s
	if used := g.end + g.sealSize(); used < s.segSize {
		return min(s.segSize-used, s.frameMax)
	}
	return 0
}

// start makes g the place where h grows. mu is held.
func (fl *frameLog) start(g *segment, h *head) {
	s := fl.s
	g.state, g.head, g.begun = segOpen, h.n, false
	g.incarnation = s.nextLSN()
	g.end, g.frames, g.first, g.last, g.lsn = 0, 0, 0, 0, 0
	if g.live != 0 {
		panic(fmt.Sprintf("BUG: segment %d has %d live bytes before it is written", g.n, g.live))
	}
	g.writing, g.born = &writing{set: make(map[chunk.ID]struct{})}, fl.clock
	fl.clock++
	h.seg = g
	s.checkpoints.opened++
}

// sealOf builds the seal of a segment. It lies at the end of the segment.
func (fl *frameLog) sealOf(g *segment, next uint32) (buf []byte, at uint32) {
	s := fl.s
	body := (uint32(len(g.body)) + blockSize - 1) &^ (blockSize - 1)
	at = s.segSize - blockSize - body
	buf = engine.Alloc(int(body + blockSize))
	clear(buf)
	copy(buf, g.body)
	t := trailer{head: g.head, disk: s.diskID, seg: g.n, end: g.end, incarnation: g.incarnation, first: g.first, last: g.last,
		lsn: g.lsn, frames: g.frames, body: at, bodySize: uint32(len(g.body)), bodySum: chunk.Sum(g.body), next: next, time: time.Now().UnixNano()}
	t.put(buf[body:])
	return buf, at
}

// close ends the books of an open segment.
func (g *segment) close() {
	g.setList(blobs.Place{}, sortedIDs(g.set))
	g.state, g.set, g.body = segSealed, nil, nil
}

// seal ends an open segment: its seal goes out behind its last frame. mu is held.
func (fl *frameLog) seal(g *segment, next uint32) {
	f := fl.sealFrame(g, next)
	f.head.flight = append(f.head.flight, f)
	fl.launch(f)
}

// sealFrame ends an open segment and builds what seals it. mu is held.
func (fl *frameLog) sealFrame(g *segment, next uint32) *frame {
	s := fl.s
	buf, at := fl.sealOf(g, next)
	g.close()
	g.sealing = true
	return &frame{store: s, head: &fl.heads[g.head], seg: g, buf: buf, off: at, size: uint32(len(buf)), seal: true, closed: true}
}

// floor says how many segments at hand an opening must leave for those who come before:
// the cleaner always finds one, then what frees space or changes no data, then data.
// Segments that are not made yet do not count: it is the keeper who makes them, and while
// it cleans it would wait for itself. mu is held.
func (s *Store) floor(h *head, urgent bool) int {
	switch {
	case h.n == headClean:
		return 0
	case urgent:
		return metaFloor + s.cleaner.claim
	}
	return dataFloor + s.cleaner.claim
}

// roll moves a head on to a free segment, if there are more than least, and seals the
// one it leaves. It reports whether there was one. mu is held and the head has no open
// frame.
func (fl *frameLog) roll(h *head, least int) bool {
	s := fl.s
	if s.free.atHand() <= least {
		s.wakeKeeper() // which makes more, or cleans
		return false
	}
	g := s.free.pick(h.n == headBulk)
	if g == nil {
		return false // the preparer has it
	}
	if old := h.seg; old != nil {
		if old.frames > 0 {
			fl.seal(old, g.n)
		} else {
			fl.putBack(old)
		}
	}
	fl.start(g, h)
	if h.n != headClean {
		s.picker.progress()
	} else if s.cleaner.claim > 0 {
		s.cleaner.claim--
	}
	g.reserve = s.free.atHand() < dataFloor
	if s.free.atHand() < s.growAhead() || s.freeSegments() < s.lowWater() {
		s.wakeKeeper()
	}
	s.wakePreparer()
	return true
}

// putBack returns a segment without frames to the free ones. mu is held.
func (fl *frameLog) putBack(g *segment) {
	s := fl.s
	for id := range g.set {
		s.unmention(g, id)
	}
	g.writing, g.state = nil, segFree
	s.free.put(g)
}

// unmention takes back that a segment has entries of a chunk, and forgets a chunk that
// the log has no word of any more. mu is held.
func (s *Store) unmention(g *segment, id chunk.ID) {
	r := s.index.find(id)
	if r == nil || r.refs == 0 {
		panic(fmt.Sprintf("BUG: segment %d has entries of chunk %v, which has no record", g.n, id))
	}
	s.index.modify(r)
	r.refs--
	if r.refs == 0 && !r.alive() {
		s.index.forget(r)
	}
}

// freeSegments is how many segments can be opened, also those not yet made, but for hollow ones
// whose space others have taken. mu is held.
func (s *Store) freeSegments() int {
	return max(0, s.free.len()+s.maxSegments-len(s.segs))
}

// touched notes that the live bytes of a segment change by cost. mu is held.
func (s *Store) touched(seg uint32, cost int64) {
	g := s.segs[seg]
	g.live += cost
	s.checkpoints.dirty.add(seg)
	if cost < 0 {
		if s.picker.stuck = false; g.state == segSealed || g.state == segBad {
			s.picker.note(g)
		}
	}
}

// forgetLive takes a segment that holds nothing any more out of the live bytes. mu is held.
func (s *Store) forgetLive(g *segment) {
	if g.live != 0 && !s.index.inexact {
		panic(fmt.Sprintf("BUG: segment %d was marked free with %d live bytes", g.n, g.live))
	}
	s.index.account(g.n, -g.live)
}

// inLog tells whether a segment has frames that count.
func (g *segment) inLog() bool { return g.list[0] != listNone || g.opened() != nil }

// containerName is the file of container n.
func containerName(n uint32) string { return fmt.Sprintf("segments-%05d", n) }

// containerNumber is the number of a container's file.
func containerNumber(name string) (uint32, bool) {
	digits, ok := strings.CutPrefix(name, "segments-")
	n, err := strconv.ParseUint(digits, 10, 32)
	return uint32(n), ok && err == nil && containerName(uint32(n)) == name
}

// addContainer takes the segments of a container into the table. mu is held, or the
// store is not yet open.
func (s *Store) addContainer(f engine.File) []*segment {
	first := len(s.segs)
	in, rows := &container{f, uint32(first), s.segSize}, make([]segment, s.perFile)
	for i := range rows {
		rows[i] = segment{container: in, n: uint32(first + i)}
		s.checkpoints.dirty.add(rows[i].n)
		s.segs = append(s.segs, &rows[i])
	}
	return s.segs[first:]
}
