package writeback

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/layout"
	"github.com/varvefs/varve/wire"
)

// Config is what all files have in common. Times are in nanoseconds.
type Config struct {
	Memory   Memory
	Patience int64 // how long a request goes on when no chunkserver that it needs can be had
	MaxDirty int64 // age at which dirty extents are sent and changes are committed

	// What may be in flight to one chunk; 0: maxFlying and maxFlyingBytes.
	Flying      int
	FlyingBytes int64

	Runs   Runs   // nil: each has RunMost bytes
	Routes Routes // nil: large writes always go down a chain
	Shares Shares // nil: a stream is held back up to a run when memory is short

	Retention Retention // nil: durable bytes are not retained

	StripeMin uint32 // length from which a chunk is coded; 0: stripe.MinLength
}

// Runs knows how much of a stream is made durable at once.
type Runs interface {
	// Run is that many accepted bytes of a chunk.
	Run() int64
}

// FixedRun is Runs of so many bytes.
type FixedRun int64

// Run implements Runs.
func (n FixedRun) Run() int64 { return int64(n) }

// Routes knows which chunkservers reach each other.
type Routes interface {
	// Chains says whether a write may go from one of the replicas to the next.
	Chains(replicas []wire.Replica) bool
}

// news is what of size and times the master does not know.
type news uint8

const (
	none  news = iota
	times      // the time of writing
	size       // a file without it would lack bytes: fdatasync must tell
)

// claim says who has size and leases for himself.
type claim uint8

const (
	free       claim = iota
	claimed          // a Commit or a truncation
	returningW       // a Commit that gives W back: nothing new is written
	cutting          // a truncation, while the master cuts: nothing is in flight, or begins to be
)

// File is what is known of, and has to be told about, the bytes of a file that was written.
type File struct {
	cfg     *Config
	memory  Memory
	ino     inode.Ino
	chunks  []*Chunk      // with unwritten data or a write lease, by index
	layout  *layout.Cache // see SetLayout
	stamp   uint64        // of the last write
	synced  uint64        // stamp at the last Sync
	touches uint64        // counts the calls of Changed
	secured uint64        // the Changes that a sync or a Commit has covered
	singly  uint8         // how many Syncs in a row came after one write each
	stream  stream
	streams streams

	claim     claim
	commit    commit
	hardening bool // the background makes it durable

	// What the master does not know yet.
	news       news
	kill       bool   // suid, sgid and capabilities are to be cleared
	sets       uint32 // wire.SetMode ...: attributes that were set here
	intents    []int  // of sets, in the intent log
	since      int64  // time of the first such change
	lastChange int64  // likewise of the last change
	baseSize   uint64 // what the master knows
	baseTime   int64
	exposed    bool   // bytes are durable and no longer kept here that the master takes for zeros
	reach      uint64 // end of those that lie behind baseSize; 0: there are none
	retained   retained
	resent     uint64 // the latest stamp of retained bytes that were sent again
	holes      holes
	closed     int64 // time of the last Close

	stranded    bool                 // W was lost with unwritten data
	blind       bool                 // and what others have done since cannot be told
	overwritten bool                 // and another mount has written the file since
	unlocked    bool                 // and so was an advisory lock on the file
	forgot      map[uint32]chunk.ID  // by index: the chunk whose use was forgotten under an open lease: see forgetUse
	losses      int                  // how often W was lost
	left        map[uint32]leftChunk // chunks of lost leases that hold the only bytes of what is not committed
	found       []wire.Note          // under lost leases, or of a Commit: the master may have taken one of them for true
	wish        wish

	err  error // the last failure of a write
	errs uint64

	out, spare []Effect
}

// New returns a file of which the master knows size and time of writing.
func New(cfg *Config, ino inode.Ino, size uint64, mtime int64) File {
	return File{cfg: cfg, memory: cfg.Memory, ino: ino, baseSize: size, baseTime: mtime}
}

// SetMemory has the file take its buffers from another Memory than that of its Config.
func (f *File) SetMemory(m Memory) { f.memory = m }

// Chunk returns a chunk that is being written, or nil.
func (f *File) Chunk(index uint32) *Chunk {
	if i, ok := f.find(index); ok {
		return f.chunks[i]
	}
	return nil
}

func (f *File) find(index uint32) (int, bool) {
	return slices.BinarySearchFunc(f.chunks, index, func(w *Chunk, index uint32) int { return cmp.Compare(w.index, index) })
}

// NextChunk is the first index from this one on of a chunk that is being written, or wire.NoChunk.
func (f *File) NextChunk(from uint32) uint32 {
	next := uint32(wire.NoChunk)
	if i, _ := f.find(from); i < len(f.chunks) {
		next = f.chunks[i].index
	}
	for index := range f.retained.chunks {
		if index >= from && len(f.endangered(index)) > 0 {
			next = min(next, index)
		}
	}
	return next
}

// forgetChunk may be called while somebody goes through the chunks.
func (f *File) forgetChunk(index uint32) {
	if i, ok := f.find(index); ok {
		f.chunks[i].forgetUse()
		f.chunks[i].leaveNotes()
		f.chunks = slices.Concat(f.chunks[:i], f.chunks[i+1:])
	}
}

// Use returns a chunk that is going to be written.
func (f *File) Use(now int64, index uint32) *Chunk {
	i, ok := f.find(index)
	if !ok {
		f.chunks = slices.Insert(f.chunks, i, &Chunk{f: f, index: index})
	}
	w := f.chunks[i]
	w.used = now
	return w
}

// Pieces calls each with the runs of off..off+n that lie in one chunk.
func Pieces(off, n int64, each func(index uint32, off, n uint32)) {
	for n > 0 {
		in := uint32(off % chunk.Size)
		m := min(n, int64(chunk.Size-in))
		each(uint32(off/chunk.Size), in, uint32(m))
		off += m
		n -= m
	}
}

// Write puts p among the dirty extents; urgent: and begins to make it durable.
func (f *File) Write(now, off int64, p []byte, urgent bool) {
	f.stamp++
	Pieces(off, int64(len(p)), func(index uint32, in, m uint32) {
		w := f.beginWrite(now, index, in+m, urgent)
		for m > 0 {
			k := min(m, BlockSize-in%BlockSize)
			w.wrote(now, w.dirty.put(f.memoryAt(now, index, in), in, p[:k], f.stamp, now), urgent)
			p, in, m = p[k:], in+k, m-k
		}
	})
}

// WriteBlock is Write for the BlockSize bytes of b, which it takes over. off is a multiple of BlockSize.
func (f *File) WriteBlock(now, off int64, b *Buffer, urgent bool) {
	f.stamp++
	in := uint32(off % chunk.Size)
	w := f.beginWrite(now, uint32(off/chunk.Size), in+BlockSize, urgent)
	old := w.dirty.replace(in, in+BlockSize)
	b.users = 1
	e := &Extent{Off: in, Len: BlockSize, buf: b, Data: b.Bytes, stamp: f.stamp, born: now}
	e.inherit(&old)
	w.dirty.insert(e)
	w.wrote(now, e, urgent)
}

// beginWrite returns the chunk for a write that ends at end in it.
func (f *File) beginWrite(now int64, index, end uint32, urgent bool) *Chunk {
	w := f.Use(now, index)
	w.end = max(w.end, end)
	w.coding.asked = urgent || w.coding.asked && len(w.dirty)+len(w.coding.frozen) > 0
	return w
}

// wrote has an extent sent that has got new bytes, if it is full or they are urgent.
func (w *Chunk) wrote(now int64, e *Extent, urgent bool) {
	if urgent {
		e.Sync, e.ready = true, true
		w.start()
	}
	if e.end()%BlockSize == 0 && e.Len >= fullEnough && (!e.ready || w.codable()) {
		e.ready = true
		if !w.holdsBack() {
			w.start()
		}
	}
	if e.Len == BlockSize {
		w.f.stream = stream{w.index, e.end(), now}
	}
}

// Zero makes off..off+n read as zeros. Chunks that are neither written here nor exist are holes.
func (f *File) Zero(now, off, n int64, exists func(index uint32) bool) {
	f.stamp++
	Pieces(off, n, func(index uint32, in, m uint32) {
		if f.Chunk(index) == nil && !exists(index) {
			return
		}
		w := f.Use(now, index)
		f.MayHole(now, uint64(index)*chunk.Size)
		old := w.dirty.replace(in, in+m)
		e := &Extent{Off: in, Len: m, kind: zeros, stamp: f.stamp, born: now}
		e.inherit(&old)
		w.dirty.insert(e)
	})
}

// Overlay copies what of a chunk's bytes is not yet in the chunkservers' hands for good to p, which
// begins at off, and returns what it does not hold.
func (f *File) Overlay(index, off uint32, p []byte) []Gap {
	var gaps []Gap
	if w := f.Chunk(index); w != nil {
		gaps = w.overlay(off, p)
	} else {
		gaps = []Gap{{off, off + uint32(len(p))}}
	}
	return f.endangered(index).fill(gaps, off, p)
}

// Covers says whether any byte of off..end of a chunk is not yet durable.
func (f *File) Covers(index, off, end uint32) bool {
	w := f.Chunk(index)
	return w != nil && w.covers(off, end) || f.endangered(index).covers(off, end)
}

// Strays says whether writes to a chunk are in flight that nobody waits for any more.
func (f *File) Strays(index uint32) bool {
	w := f.Chunk(index)
	return w != nil && w.strays()
}

// Pending says whether anything must still be done for the file.
func (f *File) Pending() bool {
	return f.news != none || f.kill || f.sets != 0 || len(f.chunks) > 0 || len(f.holes.maybe) > 0 || f.claim != free || f.stranded
}

// Blank says whether a New file would serve as well: nothing is pending, and no failure or lost lease is remembered.
func (f *File) Blank() bool {
	return !f.Pending() && !f.hardening && f.errs == 0 && !f.exposed && f.reach == 0 && !f.streams.refused &&
		len(f.out)+len(f.found)+len(f.left)+len(f.forgot)+len(f.retained.chunks)+len(f.streams.failed) == 0
}

// Stamp is the number of the last write.
func (f *File) Stamp() uint64 { return f.stamp }

// Fail notes an error that every open file is to learn of once.
func (f *File) Fail(err error) {
	f.err, f.errs = err, f.errs+1
	f.say(Invalidate)
}

// Failure is the last error, and how many there were.
func (f *File) Failure() (error, uint64) { return f.err, f.errs }

// Push makes all that was written ready and begins to send it.
func (f *File) Push() {
	for _, w := range f.chunks {
		if w.allReady() {
			w.start()
		}
	}
}

// Flush is Push for somebody who waits until it is sent. What is to be done for one chunk he is to
// do himself, without waking anybody: mostly there is no other. nil: there is nothing for him.
func (f *File) Flush() (mine *Chunk) {
	for _, w := range f.chunks {
		switch {
		case !w.allReady() || w.working || f.claim == cutting: // EndCut starts it
		case mine == nil:
			mine = w
			w.working = true
		default:
			w.start()
		}
	}
	return mine
}

// allReady makes what is dirty ready, and says whether there is anything.
func (w *Chunk) allReady() bool {
	for _, e := range w.dirty {
		e.ready = true
	}
	w.coding.asked = w.coding.asked || len(w.dirty) > 0
	return len(w.dirty) > 0
}

// Settled says whether everything written up to stamp was accepted by all replicas.
func (f *File) Settled(stamp uint64) bool {
	for _, w := range f.chunks {
		if w.unsound() || !w.reached(stamp, accepted) {
			return false
		}
	}
	return true
}

// Durable says whether everything written up to stamp is on the disks.
func (f *File) Durable(stamp uint64) bool {
	for _, w := range f.chunks {
		if !w.reached(stamp, durable) {
			return false
		}
	}
	return true
}

// reached says whether the replicas have everything written up to stamp so far.
func (w *Chunk) reached(stamp uint64, far progress) bool {
	older := func(e *Extent) bool { return e.stamp <= stamp }
	if slices.ContainsFunc(w.dirty, older) || slices.ContainsFunc(w.coding.frozen, older) {
		return false
	}
	for _, e := range w.sent {
		if e.stamp <= stamp && e.state < far {
			return false
		}
	}
	return true
}

// AtRest says whether every chunk is durable and nobody works on it.
func (f *File) AtRest() bool {
	for _, w := range f.chunks {
		if !w.Idle() {
			return false
		}
	}
	return true
}

// Discard forgets everything: the file is gone. It says whether nothing of it is in work any more.
func (f *File) Discard() (done bool) {
	for _, w := range f.chunks {
		w.drop()
		w.abandon()
		if !w.working && !w.ending() && w.flying == 0 {
			f.forgetChunk(w.index)
		}
	}
	f.forgetNews()
	f.stopRetaining()
	f.stranded, f.unlocked, f.left, f.holes = false, false, nil, holes{}
	f.locations().Clear()
	return len(f.chunks) == 0 && f.claim == free && !f.hardening
}

// forgetNews takes what the master does not know for told.
func (f *File) forgetNews() {
	f.news, f.kill, f.sets = none, false, 0
	f.noted(f.intents)
	f.intents = nil
}

// noted ends the intents of what a Commit has carried.
func (f *File) noted(list []int) {
	if len(list) > 0 {
		f.out = append(f.out, Effect{Do: Noted, Intents: list})
	}
}
