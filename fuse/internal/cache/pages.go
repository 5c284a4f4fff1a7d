package cache

import (
	"cmp"
	"math"
	"os"
	"slices"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/fuse/internal/isize"
	"github.com/varvefs/varve/fuse/internal/notify"
	"github.com/varvefs/varve/fuse/internal/state"
)

// The kernel copies the bytes of a write(2) into its page, unlocks the page and
// only then sends the WRITE. If the page is dropped in between, and read again
// before the WRITE has been carried out, the page that is there afterwards lacks
// the written bytes, and nothing in the kernel knows of it. So it must be dropped
// once more, before the writer goes on. Inode.pages keeps the order of drops,
// READs and WRITEs, by which it is known when that may have happened: no clock
// takes part, since on a busy machine every step may take any time.

// PageSize is the unit of the page cache.
var PageSize = int64(os.Getpagesize())

// hugePage is the largest folio of the page cache. A request in work may hold
// the lock of one, which covers more than the request's own bytes. A folio begins at a
// multiple of its size, which is a power of two.
const hugePage = 2 << 20

// fillsKept is how many READs are remembered one by one.
const fillsKept = 32

// Span is a range of bytes.
type Span struct{ Off, End int64 }

// WholeInode has all bytes that a file can have.
var WholeInode = Span{0, math.MaxInt64}

// length is that of a notification.
func (s Span) length() int64 {
	if s.End == math.MaxInt64 {
		return notify.WholeFile
	}
	return s.End - s.Off
}

func (s Span) overlaps(t Span) bool { return s.Off < t.End && t.Off < s.End }

// Rounded extends s to whole units.
func (s Span) Rounded(unit int64) Span {
	s.Off = s.Off / unit * unit
	if s.End <= math.MaxInt64-unit {
		s.End = (s.End + unit - 1) / unit * unit
	}
	return s
}

// pages is what must be known of the page cache of one open inode. Guarded by
// Inode.mu.
type pages struct {
	used   bool      // some READ or WRITE did: a file opened with O_DIRECT may be mapped
	reads  []*PageIO // in work
	writes []*PageIO
	parked []Span // held for requests that wait for a client
	drops  uint64 // raised when READs in work have to fetch again

	seq     uint64 // counts what follows
	pending int    // drops in work
	dropped uint64 // seq at the end of the last drop
	wrote   uint64 // seq at the end of the last WRITE
	fills   []fill // READs that were answered since then and may be in pages

	readable []fill // READs and WRITEs that may have left whole pages: see unfilled.go
}

// fill is an answered READ.
type fill struct {
	Span
	seq uint64 // when it was answered
}

// PageIO is one READ or WRITE of the page cache.
type PageIO struct {
	Span
	open   *Inode
	mapped bool          // a WRITE of pages that were changed through a mapping
	drops  uint64        // of a READ: pages.drops when its bytes were fetched
	final  bool          // of a READ: its bytes are on their way to the kernel
	done   chan struct{} // closed when a READ's answer has arrived, a WRITE was carried out

	asker gofuse.InHeader // of a READ
	fh    uint64          // likewise
	size  isize.Request   // likewise

	// How long a READ has been lowering the size, and how long of that the holder of the inode's lock has stood still.
	// A new fetch neither resets them nor adds to them.
	lowering, stalled time.Duration
}

// PageCached says whether the page cache may have something of this inode.
func (o *Inode) PageCached() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.handles.cached > 0 || o.pages.used
}

// BeginRead notes a READ of the page cache, for which the kernel keeps its pages
// locked. It returns when the WRITEs in the same bytes that are in work have
// been carried out: the pages which they wrote to may have been dropped since,
// and with older bytes the reader would not find what it has just written.
func (o *Inode) BeginRead(s Span, in *gofuse.ReadIn, waits func()) *PageIO {
	io := &PageIO{Span: s, open: o, asker: in.InHeader, fh: in.Fh, done: make(chan struct{})}
	o.mu.Lock()
	io.size = o.size.Ask(isize.Read, in.Pid)
	o.readers.add(in.Pid)
	o.pages.used = true
	o.grants.grant(&o.grants.pages)
	o.pages.reads = append(o.pages.reads, io)
	var before []*PageIO
	for _, w := range o.pages.writes {
		if w.overlaps(s) {
			before = append(before, w)
		}
	}
	o.mu.Unlock()
	if len(before) > 0 {
		waits()
	}
	for _, w := range before {
		o.host.Sleep(forever, w.done)
	}
	return io
}

// Fetching notes that the bytes of a READ are fetched from now on.
func (io *PageIO) Fetching() {
	io.open.mu.Lock()
	defer io.open.mu.Unlock()
	io.drops = io.open.pages.drops
	io.open.size.Reloading(&io.size)
}

// Fetched says whether so many bytes can be answered at once. If not, Invalidator.PrepareRead must follow.
func (io *PageIO) Fetched(bytes int) bool {
	return io.nextStep(io.Off+int64(bytes), true) == isize.Answer
}

// outdated says whether the bytes of a READ must be fetched again.
func (io *PageIO) outdated() bool {
	io.open.mu.Lock()
	defer io.open.mu.Unlock()
	return io.drops != io.open.pages.drops
}

// nextStep returns that of a READ which has the bytes up to end. With peek, the caller takes none but Answer.
func (io *PageIO) nextStep(end int64, peek bool) isize.Step {
	o := io.open
	o.mu.Lock()
	defer o.mu.Unlock()
	if io.drops != o.pages.drops { // the bytes may be older than what has dropped pages
		return isize.Reload
	}
	step, request := isize.Answer, io.size
	if !state.InTrash(io.asker.NodeId) { // another inode to the kernel
		step = o.size.Pages(&request, end, end < io.End)
	}
	if !peek {
		io.size = request
	}
	if io.final = step == isize.Answer; io.final {
		o.pages.mayFill(io.Rounded(PageSize))
		o.savePages()
	}
	return step
}

// Arrived ends a READ: the kernel has its bytes.
func (io *PageIO) Arrived() {
	o := io.open
	o.mu.Lock()
	defer o.mu.Unlock()
	p := &o.pages
	p.reads = without(p.reads, io)
	if io.final && p.stirred() {
		p.seq++
		p.fills = remember(p.fills, fill{io.Span, p.seq})
	}
	close(io.done)
}

// remember adds a READ to a list. Of too many it makes one, which may cover more than they did.
func remember(list []fill, last fill) []fill {
	if len(list) < fillsKept {
		return append(list, last)
	}
	for _, f := range list {
		last.Off, last.End = min(last.Off, f.Off), max(last.End, f.End)
	}
	return append(list[:0], last)
}

// stirred says whether a page that was written to last may have been dropped
// after the kernel copied a WRITE's bytes into it.
func (p *pages) stirred() bool { return p.pending > 0 || p.dropped > p.wrote }

// BeginWrite notes a WRITE from the page cache.
func (o *Inode) BeginWrite(s Span, mapped bool) *PageIO {
	io := &PageIO{Span: s, open: o, mapped: mapped, done: make(chan struct{})}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.pages.used = true
	if !mapped || o.pages.pending == 0 { // else a drop may have caused it, and leaves no page
		o.grants.grant(&o.grants.pages)
		o.savePages()
		o.pages.mayFill(s.wholePages())
	}
	o.pages.writes = append(o.pages.writes, io)
	return io
}

// CarriedOut notes that a WRITE's bytes are there for everybody who fetches from
// now on. It says whether a page of it may have been read again without them, or is
// about to be: by a READ whose answer is on its way to the kernel.
func (io *PageIO) CarriedOut() (stale bool) {
	o := io.open
	o.mu.Lock()
	defer o.mu.Unlock()
	p := &o.pages
	close(io.done)
	if !p.stirred() {
		return false
	}
	mine := io.Span.Rounded(PageSize)
	for _, r := range p.reads {
		switch {
		case !r.overlaps(mine):
		case r.final:
			stale = true
		default:
			p.drops++ // it fetches once more
		}
	}
	for _, f := range p.fills {
		stale = stale || f.overlaps(mine)
	}
	return stale
}

// Answered notes that a WRITE is about to be answered. The kernel lets the next
// write(2) begin only then; mapped pages are written whenever it likes.
func (io *PageIO) Answered() {
	o := io.open
	o.mu.Lock()
	defer o.mu.Unlock()
	p := &o.pages
	p.writes = without(p.writes, io)
	if io.mapped {
		return
	}
	p.seq++
	p.wrote = p.seq
	if !p.stirred() {
		p.fills = nil
	}
}

// refetch has READs in work fetch their bytes again, and returns those whose
// answers are already on their way to the kernel.
func (o *Inode) refetch() (answers []*PageIO) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.grants.notice()
	o.size.Disturb()
	o.pages.drops++
	for _, r := range o.pages.reads {
		if r.final {
			answers = append(answers, r)
		}
	}
	return answers
}

// beginDrop notes that the pages of s are dropped from now on.
func (o *Inode) beginDrop(s Span) (begun uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	p := &o.pages
	o.dropsLast(s)
	p.pending++
	p.seq++
	return p.seq
}

// endDrop notes that the pages of s are dropped. What was answered before it
// began is in none of them any more.
func (o *Inode) endDrop(begun uint64, s Span) {
	o.mu.Lock()
	defer o.mu.Unlock()
	p := &o.pages
	o.dropsLast(s)
	p.pending--
	p.seq++
	p.dropped = p.seq
	gone := func(f fill) bool { return f.seq < begun && s.Off <= f.Off && f.End <= s.End }
	p.fills = slices.DeleteFunc(p.fills, gone)
	p.readable = slices.DeleteFunc(p.readable, gone)
	for i, f := range p.readable {
		if f.seq < begun && f.End <= s.End {
			p.readable[i].End = min(f.End, s.Off)
		}
	}
}

// dropsLast notes it if a drop of s may take a page with room past the kernel's size. mu is held.
func (o *Inode) dropsLast(s Span) {
	if low, _ := o.size.Bounds(); s.End > low && o.pages.mayHave(Span{max(s.Off, low), s.End}) {
		o.size.DroppedLast()
	}
}

func without(list []*PageIO, io *PageIO) []*PageIO {
	i := slices.Index(list, io)
	return slices.Delete(list, i, i+1)
}

// held lists the bytes whose pages the kernel may hold for I/O in work. A READ locks all its pages. A WRITE
// of mapped pages has them all under write-back; another one locks only its last
// page, if that was not cached and is written to in part. mu is held.
func (p *pages) held() []Span {
	held := slices.Clone(p.parked)
	for _, r := range p.reads {
		held = append(held, r.Span)
	}
	for _, w := range p.writes {
		if w.mapped {
			held = append(held, w.Span)
		} else {
			held = append(held, Span{max(w.End-1, w.Off), w.End})
		}
	}
	return held
}

// gaps returns the ranges of s in which the kernel holds no page for I/O in work, and
// those in which it may, both in units of unit bytes.
func (o *Inode) gaps(s Span, unit int64) (free, held []Span) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return s.around(o.pages.held(), unit)
}

// around returns the ranges of s outside of held, and those of held that overlap it, both in units of unit bytes.
func (s Span) around(held []Span, unit int64) (free, near []Span) {
	for i, h := range held {
		held[i] = h.Rounded(unit)
	}
	held = slices.DeleteFunc(held, func(h Span) bool { return !h.overlaps(s) })
	slices.SortFunc(held, func(a, b Span) int { return cmp.Compare(a.Off, b.Off) })
	pos := s.Off
	for _, h := range held {
		if h.Off > pos {
			free = append(free, Span{pos, h.Off})
		}
		pos = max(pos, h.End)
	}
	if pos < s.End {
		free = append(free, Span{pos, s.End})
	}
	return free, held
}

// cut divides s, in which the kernel holds some page, so that each part is either held
// for a request in work, or for none as far as is known. Not held: there is no request
// that can have to do with it, in units of unit bytes. No parts: all of s is held.
func (o *Inode) cut(s Span, unit int64) (parts []Span, held bool) {
	parts, near := o.gaps(s, unit)
	if len(near) == 0 {
		return nil, false
	}
	pos := s.Off
	for _, h := range near {
		h = Span{max(h.Off, pos), min(h.End, s.End)}
		switch {
		case h.Off >= h.End: // another request's, too
		case unit == PageSize:
			parts = append(parts, h)
		default:
			parts = append(parts, h.blocks()...)
		}
		pos = max(pos, h.End)
	}
	if len(parts) == 1 {
		return nil, true
	}
	return parts, true
}

// blocks divides s so that any folio with a page outside of s has all of a block, or nothing.
func (s Span) blocks() (list []Span) {
	for s.Off < s.End {
		size := PageSize
		for size < hugePage && s.Off%(2*size) == 0 && s.Off+2*size <= s.End {
			size *= 2
		}
		list = append(list, Span{s.Off, s.Off + size})
		s.Off += size
	}
	return list
}
