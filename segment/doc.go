// Package segment stores chunks in append-only segments on one disk.
//
// A [Store] turns writes, deletions and version changes into entries of frames.
// A frame is one I/O: a 4 KiB header that validates itself, and its payload.
// Frames fill segments, segments lie in preallocated container files. FORMAT.md
// says what every byte means. While frames are in flight the next one fills, so
// that many writers share one sync; nothing is acknowledged before its frame, and
// all older frames of the same head, are on the medium. Which bytes of a chunk lie
// where is known to the index, all of which can be made again from the log.
//
// chunkd calls it, one Store for each disk; cmd and tests call [Inspect], [InspectIndex]
// and [Check], which open a store on an overlay and change nothing on disk. It calls
// engine and imports the nouns chunk and status.
//
// The index is a cache. Resident are the directory, with one record for each chunk, and the table of
// segments. The extent maps, with the checksums, are read when they are needed (load.go) and evicted
// within a budget (cache.go). A checkpoint saves what has changed, while writes go on (checkpoint.go);
// Open reads the directory and replays the segments that have changed since (start.go, spare.go).
//
// Clones. A chunk can be made of another one's bytes without copying them: extents of several chunks then
// name the same places, share.go counts them, and the cleaner keeps them together.
//
// Heads. There are three places where the log grows: one for small writes and
// everything that is not data, one for bulk data, one for what the cleaner keeps.
// Each is a sequence of its own. Entries of one chunk stay in one head as long as
// one of them is not durable, so that after a crash a chunk is a prefix of what was
// done to it.
//
// Disk time. An SSD gets every operation at once. For a hard disk (Config.Medium) the store gathers the writes of
// streams, shares flushes and reads ahead, and a scheduler gives these jobs the disk in turn: see sched.go.
// What it reads stays in the read cache (package blockcache), which all its readers but the scrubber use: readshared.go.
//
// With an SSD (Config.WAL) a hard disk acknowledges small writes from a write-ahead log: walwrite.go.
//
// Parts. The index (index.go), the writing end of the log (log.go), the free segments (pool.go), the
// scheduler (sched.go), the picker of victims, the cleaner, the merger, the defragmenter, the scrubber and the checkpointer each have their own state.
//
// State and locks. Store.mu guards everything that is not said to be constant:
// index, segment table, heads, open frames. It is held for memory work only, never
// for I/O and never while a caller's function runs; functions that want it held say
// so in their comment. Store.superMu orders changes of the superblock and is
// taken before mu. What must happen outside of mu (handing frames to the engine,
// calling back those who wait, giving back buffers that were on loan) is queued and done by Store.unlock.
//
// Goroutines. keeper grows the store, cleans, defragments and trims; preparer fills new
// segments of an SSD with zeros; the checkpointer saves the index; scrubLoop checks what
// is stored; watch looks how quick the disk is, and sends off what has waited
// long enough for company. Everything else runs in the callers'
// goroutines and in the engine's completions.
//
// # Files
//
//	the store    store.go identify.go readonly.go manual.go ticker.go metrics.go work.go
//	operations   write.go read.go readmany.go change.go places.go maprange.go ledger.go import.go repair.go lost.go
//	             empty.go verify*.go
//	the format   format.go super.go mark.go seal.go pages.go saved.go legacy.go
//	the log      log.go frame.go batch.go gather.go
//	on an SSD    walwrite.go walattach.go walreplay.go walformat.go
//	segments     segs.go chunklist.go pool.go free.go spare.go containers.go room.go
//	the index    index.go directory.go filter.go extent.go packed.go cache.go load.go rebuild.go slab.go bitset.go
//	checkpoints  checkpoint.go snapshot.go rows.go
//	recovery     recover.go start.go restore.go replay.go walk.go spill.go
//	clones       clone.go share.go reshare.go rehouse.go kin.go
//	disk time    sched.go readahead.go readshared.go readssd.go
//	cleaning     keep.go victim.go clean.go move.go pace.go wear.go merge.go defrag.go
//	disk health  scrub.go sweep.go health.go fault.go
//	tools        check.go inspect*.go origin.go overlay.go
package segment
