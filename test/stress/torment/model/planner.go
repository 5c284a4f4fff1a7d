package model

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	window    = 0x60000  // length of the range of the file in which most steps work
	chunkSize = 64 << 20 // Varve's chunk size
	most      = 0x10000  // the usual upper limit on the bytes of one step
	coded     = 1 << 20  // a shorter file is not erasure-coded
)

// Planner generates the random steps for one file. They depend only on its seed and on the file's size.
type Planner struct {
	rnd     *rand.Rand
	bytes   *rand.ChaCha8
	mounts  int
	readers int   // further mounts, which are read-only
	alone   int   // the only mount that ever uses the file, or -1 if all do
	base    int64 // where the window begins
	size    int64 // the file's size before the step being planned
	queue   []Step
	loose   int // the mount with stores that no msync or fsync has followed, or -1
	kinds   []kind
	weights int  // sum of the weights in kinds
	last    Step // the latest step that changed a range of bytes
	life    int  // steps that are left
	brief   bool // every step is followed by a close, as with shell commands
}

type kind struct {
	weight int
	plan   func(p *Planner)
	ops    []Op // the ops of the steps that plan may add
}

// kinds lists the patterns of steps that a Planner draws from. NewPlanner scales the weights at random for each file.
func kinds() []kind {
	return []kind{
		{8, (*Planner).write, []Op{Write}},
		{12, (*Planner).overwrite, []Op{Write}},
		{12, (*Planner).behind, []Op{Write}},
		{4, (*Planner).append, []Op{Append}},
		{10, (*Planner).store, []Op{Store}},
		{3, (*Planner).storeBehind, []Op{Store, Resize}},
		{10, (*Planner).down, []Op{Resize}},
		{3, (*Planner).up, []Op{Resize}},
		{16, (*Planner).rewind, []Op{Write, Store, Fsync, Append, Resize}},
		{1, (*Planner).empty, []Op{Empty}},
		{3, (*Planner).allocate, []Op{Allocate, Punch, ZeroRange}},
		{3, (*Planner).copy, []Op{Copy}},
		{3, (*Planner).writeDirect, []Op{Write}},
		{6, (*Planner).sync, []Op{Fsync, Fdatasync, Syncfs}},
		{6, (*Planner).turns, []Op{Write, Fsync}},
		{10, (*Planner).together, []Op{Write, Fsync}},
		{6, (*Planner).hint, []Op{Keep, Fail}},
		{6, (*Planner).pause, []Op{Pause}},
		{2, (*Planner).close, []Op{Close}},
		{1, (*Planner).replace, []Op{Replace, Recreate}},
		{20, (*Planner).read, []Op{Read}},
		{8, (*Planner).readAll, []Op{Read}},
		{4, (*Planner).load, []Op{Load}},
		{4, (*Planner).readDirect, []Op{Read}},
		{1, (*Planner).holes, []Op{Holes}},
		{8, (*Planner).stat, []Op{Stat, End, Chmod, List}},
	}
}

// NewPlanner returns a planner for a file on the given number of writable mounts. If only is not empty, it plans only
// those ops, and reads.
func NewPlanner(seed uint64, mounts int, only []Op) *Planner {
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], seed)
	src := rand.NewChaCha8(key)
	p := &Planner{rnd: rand.New(src), bytes: src, mounts: mounts, loose: -1}
	p.alone = p.rnd.IntN(2 * mounts) // half of the files stay on one mount
	if p.alone >= mounts {
		p.alone = -1
	}
	if p.rnd.IntN(4) == 0 {
		p.base = chunkSize*int64(1+p.rnd.IntN(2)) - window/2
	}
	p.life = []int{10, 10, 10, 10, 10, 20, 20, 20, 60, 300}[p.rnd.IntN(10)]
	p.brief = p.rnd.IntN(2) == 0
	// Factors for the weights: either a bit of most kinds, or much of a few.
	taste := [][]int{{0, 1, 2, 2, 4}, {0, 0, 0, 1, 1}}[p.rnd.IntN(2)]
	for _, k := range kinds() {
		k.weight *= taste[p.rnd.IntN(len(taste))]
		if slices.Equal(k.ops, []Op{Read}) {
			k.weight = max(k.weight, 4)
		} else if len(only) > 0 && slices.ContainsFunc(k.ops, func(o Op) bool { return !slices.Contains(only, o) }) {
			k.weight = 0
		}
		p.weights += k.weight
		p.kinds = append(p.kinds, k)
	}
	return p
}

// AddReaders adds n read-only mounts, numbered after the writable ones. Call it before the first step.
func (p *Planner) AddReaders(n int) { p.readers = n }

// Lengthen makes the file long enough to be erasure-coded, and has it rewritten from its beginning now and then. Call
// it before the first step.
func (p *Planner) Lengthen() {
	if p.base == 0 {
		p.base = coded
		p.kinds, p.weights = append(p.kinds, kind{4, (*Planner).stream, nil}), p.weights+4
		p.stream()
	}
	p.kinds, p.weights = append(p.kinds, kind{12, (*Planner).rest, nil}), p.weights+12
}

// stream plans one write from offset 0 to a random point in the window, mostly after emptying the file.
func (p *Planner) stream() {
	on := p.turn()
	if p.rnd.IntN(4) > 0 {
		p.do(Step{Op: Empty, On: on})
	}
	p.do(Step{Op: Write, On: on, Data: p.data(p.base + p.rnd.Int64N(window))})
}

// rest closes the file on all mounts, and pauses for about as long as it takes to end its leases and fold its overlay.
func (p *Planner) rest() {
	for on := range p.mounts + p.readers {
		p.do(Step{Op: Close, On: on})
	}
	p.do(Step{Op: Pause, Pause: time.Duration(200+p.rnd.IntN(500)) * time.Millisecond})
}

// Over reports whether the file has had all its steps. Most files get few: some faults show only when little else has
// happened.
func (p *Planner) Over() bool { return p.life <= 0 && len(p.queue) == 0 }

// Next is the next step for a file of this size.
func (p *Planner) Next(size int64) Step {
	p.life--
	for p.size = size; len(p.queue) == 0; {
		at := p.rnd.IntN(p.weights)
		i := 0
		for ; at >= p.kinds[i].weight; i++ {
			at -= p.kinds[i].weight
		}
		p.kinds[i].plan(p)
	}
	s := p.queue[0]
	// A store into a mapping is complete only after msync or fsync. Until then other mounts and SEEK_HOLE need not see
	// it, so insert an fsync before such steps.
	if p.loose >= 0 && (s.On != p.loose && s.Op != Pause || s.Op == Holes) {
		s = Step{Op: Fsync, On: p.loose}
	} else {
		p.queue = p.queue[1:]
	}
	switch {
	case s.Op == Store && !s.Msync:
		p.loose = s.On
	case s.On == p.loose && s.SyncsAll():
		p.loose = -1
	}
	return s
}

// Every returns read steps that cover every byte of a file of this size, holes included.
func Every(size int64) []Step {
	const n = 2 << 20
	var all []Step
	for off := int64(0); off <= size; off += n {
		all = append(all, Step{Op: Read, Off: off, N: n})
	}
	return all
}

// Whole returns read steps for the parts of a file of this size that are worth reading often. They skip the long hole
// before a window that is far from offset 0. The last one is longer if appends have gone beyond the window.
func (p *Planner) Whole(size int64) []Step {
	const n = window + most
	var all []Step
	starts := []int64{0, p.base}
	if p.base == coded {
		starts = []int64{0, n, 2 * n, p.base}
	}
	for _, off := range slices.Compact(starts) {
		if off <= size {
			all = append(all, Step{Op: Read, Off: off, N: n})
		}
	}
	last := &all[len(all)-1]
	last.N = max(n, min(size-last.Off, 4*n))
	return all
}

// do queues a step, followed by a close if p.brief is set.
func (p *Planner) do(s Step) {
	if s.Data != nil {
		s.N = int64(len(s.Data))
	}
	if s.Changes() && s.N > 0 {
		p.last = s
	}
	p.queue = append(p.queue, s)
	if p.brief && s.Op != Pause && s.Op != Close {
		p.queue = append(p.queue, Step{Op: Close, On: s.On})
	}
}

// turn chooses a writable mount. Steps that belong together use the same one.
func (p *Planner) turn() int {
	if p.alone >= 0 {
		return p.alone
	}
	return p.rnd.IntN(p.mounts)
}

// reader chooses a mount, possibly a read-only one, for a step that changes nothing.
func (p *Planner) reader() int {
	if p.alone >= 0 {
		return p.alone
	}
	return p.rnd.IntN(p.mounts + p.readers)
}

func (p *Planner) upTo(n int64) int64 { return 1 + p.rnd.Int64N(max(1, n)) }

func (p *Planner) data(n int64) []byte {
	b := make([]byte, n)
	_, _ = p.bytes.Read(b)
	return b
}

// inside returns a random offset within the file: mostly in the window, else in the first bytes. The file must not be
// empty.
func (p *Planner) inside() int64 {
	if p.size > p.base && p.rnd.IntN(16) > 0 {
		return p.base + p.rnd.Int64N(p.size-p.base)
	}
	return p.rnd.Int64N(min(p.size, window))
}

func (p *Planner) top() int64 { return p.base + window }

func (p *Planner) put(on int, off, n int64) {
	p.do(Step{Op: Write, On: on, Off: off, Data: p.data(n)})
}

func (p *Planner) write() {
	off := p.base + p.rnd.Int64N(window)
	p.put(p.turn(), off, p.upTo(min(most, p.top()-off)))
}

func (p *Planner) overwrite() {
	if p.size > 0 {
		p.put(p.turn(), p.inside(), p.upTo(300))
	}
}

// gap returns a random distance to leave between the end of the file and a write.
func (p *Planner) gap() int64 { return []int64{0, 1, 100, 5000, 40000}[p.rnd.IntN(5)] }

func (p *Planner) behind() {
	if p.size < p.top() {
		p.put(p.turn(), max(p.base, min(p.top()-1, p.size+p.gap())), p.upTo(most))
	}
}

func (p *Planner) append() {
	if p.size < p.top() {
		p.do(Step{Op: Append, On: p.turn(), Off: p.size, Data: p.data(p.upTo([]int64{100, 5000, most}[p.rnd.IntN(3)]))})
	}
}

func (p *Planner) store() {
	if p.size > 0 {
		off := p.inside()
		p.do(Step{Op: Store, On: p.turn(), Off: off, Data: p.data(p.upTo(min(most, p.size-off))), Msync: p.rnd.IntN(10) < 7})
	}
}

// storeBehind makes the file longer and writes there through a mapping, as linkers and databases do.
func (p *Planner) storeBehind() {
	off, n := p.base+p.rnd.Int64N(window), p.upTo(0x4000)
	on := p.turn()
	if off+n > p.size {
		p.do(Step{Op: Resize, On: on, Off: off + n})
	}
	p.do(Step{Op: Store, On: on, Off: off, Data: p.data(n), Msync: p.rnd.IntN(10) < 7})
}

func (p *Planner) resize(to int64) {
	p.do(Step{Op: Resize, On: p.turn(), Off: to})
}

func (p *Planner) down() {
	switch {
	case p.size > 0 && p.rnd.IntN(16) == 0:
		p.resize(p.rnd.Int64N(p.size))
	case p.size > 0:
		p.resize(p.inside())
	}
}

func (p *Planner) up() {
	if p.size < p.top() {
		p.resize(p.size + p.upTo(p.top()-p.size))
	}
}

// rewind repeatedly truncates the file and writes at or beyond the new end, like a program that rolls its log back to
// the last good record.
func (p *Planner) rewind() {
	if p.size <= p.base || p.size >= p.top() {
		return
	}
	on, size := p.turn(), p.size
	for range max(0, p.rnd.IntN(6)-2) { // first update some records, and sync each
		off := p.base + p.rnd.Int64N(size-p.base)
		data := p.data(p.upTo(min(300, size-off)))
		if p.rnd.IntN(2) == 0 {
			p.do(Step{Op: Store, On: on, Off: off, Data: data, Msync: true})
			continue
		}
		p.do(Step{Op: Write, On: on, Off: off, Data: data})
		p.do(Step{Op: Fsync, On: on})
	}
	closes := p.rnd.IntN(3) > 0
	for range 1 + p.rnd.IntN(4) {
		size = max(p.base, size-p.rnd.Int64N([]int64{5000, 5000, window}[p.rnd.IntN(3)]))
		p.do(Step{Op: Resize, On: on, Off: size})
		s := Step{Op: Append, On: on, Off: size, Data: p.data(p.upTo(most / 2))}
		if gap := p.gap(); gap > 0 && p.rnd.IntN(2) == 0 {
			s.Op, s.Off = Write, size+gap
		}
		p.do(s)
		if size = s.Off + int64(len(s.Data)); closes {
			p.do(Step{Op: Close, On: on})
		}
	}
	if p.rnd.IntN(2) == 0 { // a last truncation, which may also be the file's last change
		p.do(Step{Op: Resize, On: on, Off: max(p.base, size+[]int64{-1000, -100, 1, 5000}[p.rnd.IntN(4)])})
		if p.life < 50 {
			p.life = 0
		}
	}
	// Pause briefly, so that the reads may meet write-back in progress.
	p.do(Step{Op: Pause, Pause: []time.Duration{0, 10, 50}[p.rnd.IntN(3)] * time.Millisecond})
	p.do(Step{Op: Read, On: on, Off: max(p.base, size-most), N: most})
	p.do(Step{Op: Read, On: p.reader(), Off: max(p.base, size-most), N: most})
}

func (p *Planner) empty() { p.do(Step{Op: Empty, On: p.turn()}) }

func (p *Planner) allocate() {
	off := p.base + p.rnd.Int64N(window)
	op := []Op{Allocate, Punch, Punch, ZeroRange}[p.rnd.IntN(4)]
	p.do(Step{Op: op, On: p.turn(), Off: off, N: p.upTo(min(most*2, p.top()-off))})
}

// copy plans a copy between two ranges of the file that do not overlap.
func (p *Planner) copy() {
	if p.size == 0 {
		return
	}
	from := p.inside()
	n := p.upTo(min(most, p.size-from))
	off := p.base + p.rnd.Int64N(window)
	if off < from+n && from < off+n {
		off = from + n
	}
	p.do(Step{Op: Copy, On: p.turn(), From: from, Off: off, N: n})
}

func (p *Planner) writeDirect() {
	off := (p.base + p.rnd.Int64N(window)) / pageSize * pageSize
	p.do(Step{Op: Write, Via: Direct, On: p.turn(), Off: off, Data: p.data(pageSize * p.upTo(most/pageSize))})
}

func (p *Planner) sync() {
	p.do(Step{Op: []Op{Fsync, Fsync, Fsync, Fsync, Fdatasync, Fdatasync, Fdatasync, Syncfs}[p.rnd.IntN(8)], On: p.turn()})
}

// turns alternates small writes and fsyncs, as a database does with its log.
func (p *Planner) turns() {
	on := p.turn()
	for range 2 + p.rnd.IntN(4) {
		if p.size > 0 {
			p.do(Step{Op: Write, On: on, Off: p.inside(), Data: p.data(p.upTo(300))})
		}
		p.do(Step{Op: Fsync, On: on})
	}
}

// together has the mounts write in turn without reading, so that they share the file. Each mostly keeps to its half of
// the window, which may be a chunk of its own.
func (p *Planner) together() {
	for i := range 4 + p.rnd.IntN(12) {
		on, half := i%p.mounts, int64(i%2)
		if p.alone >= 0 {
			on = p.alone
		}
		if p.rnd.IntN(4) == 0 {
			half = 1 - half
		}
		off := p.base + half*window/2 + p.rnd.Int64N(window/2)
		p.do(Step{Op: Write, On: on, Off: off, Data: p.data(p.upTo(min(most, p.top()-off)))})
		if p.rnd.IntN(6) == 0 {
			p.do(Step{Op: []Op{Stat, Stat, End, List, Fsync, Fsync}[p.rnd.IntN(6)], On: p.turn()})
		}
	}
	p.readAll()
}

func (p *Planner) hint() {
	off := p.base + p.rnd.Int64N(window)
	p.do(Step{Op: []Op{Keep, Keep, Fail}[p.rnd.IntN(3)], On: p.turn(), Off: off, N: p.upTo(p.top() - off)})
}

func (p *Planner) pause() {
	ms := []time.Duration{1, 3, 10, 10, 50, 200, 700, 1000, 1300}[p.rnd.IntN(9)]
	p.do(Step{Op: Pause, Pause: ms * time.Millisecond})
}

func (p *Planner) close() { p.do(Step{Op: Close, On: p.reader()}) }

func (p *Planner) replace() {
	op := []Op{Replace, Recreate}[p.rnd.IntN(2)]
	p.do(Step{Op: op, On: p.turn(), Data: p.data(p.upTo(most))})
}

func (p *Planner) read() {
	off := int64(0)
	if p.size > 0 {
		off = p.inside()
	}
	if p.rnd.IntN(2) == 0 { // read where the last write was
		off = p.last.Off
	}
	p.do(Step{Op: Read, On: p.reader(), Off: off, N: p.upTo(most)})
}

func (p *Planner) readAll() {
	on := p.reader()
	for _, s := range p.Whole(p.size) {
		s.On = on
		p.do(s)
	}
}

func (p *Planner) load() {
	if p.size > 0 {
		off := p.inside()
		p.do(Step{Op: Load, On: p.reader(), Off: off, N: min(p.size-off, window)})
	}
}

func (p *Planner) readDirect() {
	on := p.reader()
	for _, s := range p.Whole(p.size) {
		s.On, s.Via, s.Off = on, Direct, s.Off/pageSize*pageSize
		p.do(s)
	}
}

func (p *Planner) holes() { p.do(Step{Op: Holes, On: p.reader()}) }

func (p *Planner) stat() {
	if op := []Op{Stat, End, End, Chmod, List, List}[p.rnd.IntN(6)]; op == Chmod {
		p.do(Step{Op: op, On: p.turn()})
	} else {
		p.do(Step{Op: op, On: p.reader()})
	}
}
