package writeback

import "github.com/varvefs/varve/chunk"

// A stream has several chunks in flight, each on its own disks. Every chunk is made durable by itself, in runs, as soon
// as its replicas have accepted one: its memory comes free at the pace of its own disks, and each Sync, which costs a
// hard disk a flush, covers many megabytes. The background leaves such chunks alone.

// RunMost is the longest run, in bytes: a hard disk writes it in ten times the time of a flush.
const RunMost = 32 << 20

// streamPause is how long after it has filled a block a writer still counts as a stream, in nanoseconds. It may have to
// wait for memory until a run is durable.
const streamPause = 1e9

// Replicas that take blocks at busyRate or more are busy, not sick, though their answers come late and in bursts. Each
// block explains so much of a wait as it would take at that rate, and all together at most busyFor.
const (
	busyRate = 5 << 20 // bytes a second
	busyFor  = 1e9     // ns
)

// stream is where and when a file's writer has last filled a whole block.
type stream struct {
	index, end uint32 // the chunk, and where the block ends in it
	filled     int64  // 0: never
}

// wholeBlocks lends a file's buffers as whole blocks.
type wholeBlocks File

func (f *wholeBlocks) Get(int) *Buffer { return f.memory.Get(BlockSize) }
func (f *wholeBlocks) Put(b *Buffer)   { f.memory.Put(b) }

// memoryAt lends the buffer for a write. A stream will fill its next block, too: that is not copied as it grows.
func (f *File) memoryAt(now int64, index, off uint32) Memory {
	if s := &f.stream; s.index == index && s.end == off && s.goesOn(now) {
		return (*wholeBlocks)(f)
	}
	return f.memory
}

func (s *stream) goesOn(now int64) bool { return s.filled != 0 && now-s.filled < streamPause }

// run is how many accepted bytes of a chunk are made durable at once.
func (c *Config) run() int64 {
	if c.Runs == nil {
		return RunMost
	}
	return c.Runs.Run()
}

// answered is how many bytes are kept that are no longer in flight.
func (w *Chunk) answered() int64 { return w.heavy - w.bytes + int64(w.flying)*extentCost }

// harden asks for the chunk to be made durable if it has a run, or a stream has passed through it.
func (w *Chunk) harden() {
	waits := w.answered()
	if w.syncs > 0 || waits < fullEnough {
		return
	}
	if waits >= w.f.cfg.run() || w.flying == 0 && len(w.dirty) == 0 && w.sent[len(w.sent)-1].end() == chunk.Size {
		w.f.out = append(w.f.out, Effect{Do: Harden, Chunk: w})
	}
}

// progressed notes that the replicas have accepted an extent.
func (w *Chunk) progressed(now int64, e *Extent) {
	if e.kind == written && e.Len == BlockSize {
		w.busyUntil = min(max(w.busyUntil, now)+BlockSize*1e9/busyRate, now+busyFor)
	}
}

// filling says whether a stream is writing to the chunk, and has the memory for long runs.
func (w *Chunk) filling(now int64) bool {
	return w.f.stream.index == w.index && w.f.stream.goesOn(now) && w.f.cfg.run() > BlockSize
}

// draining says whether whole blocks are in flight to the chunk, or are being made durable.
func (w *Chunk) draining() bool {
	return (w.flying > 0 || w.syncs > 0) && len(w.sent) > 0 && w.sent[len(w.sent)-1].Len == BlockSize
}

// weak says whether the background has to make what the replicas have accepted durable. most: the age that it may have.
func (w *Chunk) weak(now, most int64, pressed, filling bool) bool {
	switch {
	case w.flying >= len(w.sent):
		return false
	case filling || w.draining(): // runs get shorter when more streams share the memory
		return w.syncs == 0 && (now-w.sent[0].left > most || w.answered() >= w.f.cfg.run())
	}
	return pressed || w.heavy > heavyBytes || now-w.sent[0].born > most
}
