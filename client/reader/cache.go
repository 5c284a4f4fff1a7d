package reader

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/client/internal/readahead"
	"github.com/varvefs/varve/client/lru"
)

// unreadFor is how long a block that was read ahead is kept in preference to others: its program may have paused for good.
const unreadFor = 10 * time.Second

// cache holds blocks of files that were read ahead. A block is good as long as
// nothing in it may have been written, on any mount: the owner then drops it.
// No block is made where unwritten data lies, so that none can miss it later.
//
// Every block counts until its memory is free, also when nobody wants it any more: one
// that is being loaded or read cannot go. If they leave no room, no other block is made,
// and what it was for is read without one.
//
// Blocks that wait for their stream go last: the streams that have any share three quarters of the memory equally.
type cache struct {
	unit   uint64       // bytes of the file that a block stands for
	window atomic.Int64 // most to be read ahead of one reader, bytes
	each   atomic.Int64 // memory for each of the streams

	mu     sync.Mutex
	limit  int64
	ahead  int64 // what window can grow to
	bytes  int64 // of all blocks that have memory
	files  map[File]map[uint64]*block
	byUse  lru.List[block] // those that nobody uses
	unread lru.List[block] // instead, if they wait for their stream

	streams int64 // that have unread blocks, or wait for some
	slices  int   // blocks in files that are slices
}

// block is unit bytes of a file, or up to its end. What it holds is their data, or the
// places where a chunkserver of this host has them.
type block struct {
	file  File
	index uint64 // file offset / unit; but see sliceKey
	size  int64  // bytes that count against the limit

	// Guarded by cache.mu.
	lru.Links[block]
	users   int
	dropped bool
	once    bool      // it goes when all of it was read
	kept    bool      // see keep
	taken   int64     // bytes that were read of it
	aheadOf *Stream   // it was made ahead of this one, and was not read yet
	since   time.Time // when it began to wait for it

	ready  chan struct{} // closed when the following are set
	piece  piece
	places *placeMap
	err    error
}

func newCache(unit uint64) *cache {
	links := func(b *block) *lru.Links[block] { return &b.Links }
	return &cache{unit: unit, files: make(map[File]map[uint64]*block), byUse: lru.List[block]{Of: links}, unread: lru.List[block]{Of: links}}
}

// resize sets how much memory blocks may have, and how much of it one reader's at most that
// are read ahead.
func (c *cache) resize(limit, ahead int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limit, c.ahead = limit, ahead
	c.window.Store(ahead)
	c.count(0)
	c.makeRoom(0)
}

// size is the memory in use, in bytes.
func (c *cache) size() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}

// get returns a block for one use. With size > 0 it is made if need be, and if there is
// room: made then tells the caller to load it. f is locked.
func (c *cache) get(f File, index uint64, size int64) (b *block, made bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if b = c.files[f][index]; b != nil {
		if b.users == 0 {
			c.listOf(b).Unlink(b)
		}
		b.users++
		if b.aheadOf != nil {
			c.expect(b, nil)
			c.widen(blockSize)
		}
		return b, false
	}
	b = c.create(f, index, size)
	return b, b != nil
}

// makeAhead makes a block ahead of a stream and returns it for one use; nil: it is there, or there is no room. f is locked.
func (c *cache) makeAhead(f File, index uint64, size int64, s *Stream) *block {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.files[f][index] != nil {
		return nil
	}
	b := c.create(f, index, size)
	if b != nil {
		c.expect(b, s)
	}
	return b
}

// create makes a block that has one use; nil: there is no room. mu is held.
func (c *cache) create(f File, index uint64, size int64) *block {
	if size == 0 || !c.makeRoom(size) {
		return nil
	}
	b := &block{file: f, index: index, size: size, users: 1, ready: make(chan struct{})}
	if c.files[f] == nil {
		c.files[f] = make(map[uint64]*block)
	}
	c.files[f][index] = b
	if c.bytes += size; b.isSlice() {
		c.slices++
	}
	return b
}

// makeRoom drops the blocks that were not used for longest until size bytes fit. mu is held.
func (c *cache) makeRoom(size int64) bool {
	for b := c.unread.Oldest; b != nil && time.Since(b.since) > unreadFor; b = c.unread.Oldest {
		c.demote(b)
	}
	for c.bytes+size > c.limit {
		b := c.byUse.Oldest
		if b == nil {
			c.widen(-blockSize)
			if b = c.unread.Oldest; b == nil {
				return false
			}
		}
		c.remove(b)
	}
	return true
}

// widen changes how far ahead is read: as far as what comes of it stays until it is wanted.
// mu is held.
func (c *cache) widen(n int64) {
	c.window.Store(max(min(c.window.Load()+n, c.ahead), min(readahead.FirstWindow, c.ahead)))
}

// share is the most that one stream may read ahead.
func (c *cache) share() int64 { return min(c.window.Load(), c.each.Load()) }

// count changes the number of streams. mu is held.
func (c *cache) count(by int64) {
	c.streams += by
	c.each.Store(max(c.limit/4*3/max(c.streams, 1), readahead.FirstWindow))
}

// listOf is where a block is while it has no use. mu is held.
func (c *cache) listOf(b *block) *lru.List[block] {
	if b.aheadOf != nil {
		return &c.unread
	}
	return &c.byUse
}

// expect sets the stream for which a block waits, or nil. The block is in no list. mu is held.
func (c *cache) expect(b *block, s *Stream) {
	if old := b.aheadOf; old != nil {
		c.track(old, -1)
	}
	if b.aheadOf = s; s != nil {
		c.track(s, 1)
	}
}

// track changes Stream.unread by one. mu is held.
func (c *cache) track(s *Stream, by int) {
	if s.unread += by; s.unread == 0 || s.unread == by {
		c.count(int64(by))
	}
}

// awaits notes that a read of n bytes begins to wait for a block (by 1), or ends that (-1).
func (c *cache) awaits(s *Stream, n int64, by int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.awaited.Add(n * int64(by))
	c.track(s, by)
}

// demote makes an unread block one like any other. mu is held.
func (c *cache) demote(b *block) {
	if b.users == 0 {
		c.unread.Unlink(b)
		c.byUse.Front(b)
	}
	c.expect(b, nil)
}

// release demotes what was read ahead of a stream that has ended.
func (c *cache) release(f File, s *Stream) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, b := range c.files[f] {
		if s.unread == 0 {
			return
		}
		if b.aheadOf == s {
			c.demote(b)
		}
	}
}

// retire has the blocks of a file with an index in first..end go before all others: the kernel has their bytes.
func (c *cache) retire(f File, first, end int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := first; i < end; i++ {
		if b := c.files[f][uint64(i)]; b != nil && b.users == 0 && b.aheadOf == nil {
			c.byUse.Unlink(b)
			c.byUse.Back(b)
		}
	}
}

// needed says whether a reader can still get any of some blocks, of which the caller has one use each.
func (c *cache) needed(blocks []*block) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(blocks, func(b *block) bool { return !b.dropped || b.users > 1 })
}

// abandon drops blocks that were never loaded and ends the use that made them; false: a reader waits for one of them.
func (c *cache) abandon(blocks []*block) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.ContainsFunc(blocks, func(b *block) bool { return b.users > 1 }) {
		return false
	}
	for _, b := range blocks {
		if !b.dropped {
			c.remove(b)
		}
		b.users = 0
		c.free(b)
	}
	return true
}

// hold adds a use to a block that is in use.
func (c *cache) hold(b *block) {
	c.mu.Lock()
	b.users++
	c.mu.Unlock()
}

// put ends a use.
func (c *cache) put(b *block) {
	c.mu.Lock()
	defer c.mu.Unlock()
	b.users--
	switch {
	case b.users > 0:
	case b.dropped:
		c.free(b)
	case b.aheadOf != nil:
		b.since = time.Now()
		c.unread.Front(b)
	default:
		c.byUse.Front(b)
	}
}

// consume notes that n bytes were read of a block that is in use. Of a file that is larger than the cache a block goes when all of
// it was read: it would be gone before the next pass, and meanwhile displace others. Its buffer serves the next one.
// A slice is read once.
func (c *cache) consume(b *block, n, fileSize int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if b.taken += n; (b.isSlice() || b.taken >= b.size && (b.once || fileSize > c.limit)) && !b.dropped {
		c.remove(b)
	}
}

// readOnce has a block that is in use go when all of it was read. It would displace those that are still to be read.
func (c *cache) readOnce(b *block) {
	c.mu.Lock()
	defer c.mu.Unlock()
	b.once = true
}

// keptCost is the memory of a block beside its bytes, with its place in cache.files.
const keptCost = 512

// keep caches a copy of all bytes of a small file, and counts keptCost for it: there may be very many. f is locked.
func (c *cache) keep(f File, p []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.files[f][0] != nil || len(p) == 0 || !c.makeRoom(int64(len(p))+keptCost) {
		return
	}
	b := c.create(f, 0, int64(len(p)))
	b.piece.data, b.users, b.kept = slices.Clone(p), 0, true
	close(b.ready)
	c.bytes += keptCost
	c.byUse.Front(b)
}

// grow changes what a block counts for.
func (c *cache) grow(b *block, size int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !b.dropped || b.users > 0 {
		c.bytes += size - b.size
	}
	b.size = size
}

// failed drops a block that could not be loaded.
func (c *cache) failed(b *block) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !b.dropped {
		c.remove(b)
	}
}

// drop forgets the blocks that overlap off..end of a file. f is locked.
func (c *cache) drop(f File, off, end uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	blocks := c.files[f]
	if len(blocks) == 0 || end <= off {
		return
	}
	c.dropAll(blocks, off/c.unit, (end-1)/c.unit)
	if c.slices > 0 {
		c.dropAll(blocks, sliceKey|(off-off%blockSize)/pageSize, sliceKey|(end-1)/pageSize)
	}
}

// dropAll removes the blocks of a file with an index from first to last. mu is held.
func (c *cache) dropAll(blocks map[uint64]*block, first, last uint64) {
	if last-first > uint64(len(blocks)) {
		for i, b := range blocks {
			if i >= first && i <= last {
				c.remove(b)
			}
		}
		return
	}
	for i := first; i <= last; i++ {
		if b := blocks[i]; b != nil {
			c.remove(b)
		}
	}
}

// forget drops all blocks of a file.
func (c *cache) forget(f File) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, b := range c.files[f] {
		c.remove(b)
	}
}

// forgetBusy drops the blocks of a file that may still be loading.
func (c *cache) forgetBusy(f File) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, b := range c.files[f] {
		if b.users > 0 {
			c.remove(b)
		}
	}
}

// remove drops a block; its memory goes when nobody uses it. mu is held.
func (c *cache) remove(b *block) {
	blocks := c.files[b.file]
	delete(blocks, b.index)
	if len(blocks) == 0 {
		delete(c.files, b.file)
	}
	if b.dropped = true; b.isSlice() {
		c.slices--
	}
	if b.users == 0 {
		c.listOf(b).Unlink(b)
		c.free(b)
	}
	c.expect(b, nil)
}

// free ends what a dropped block counts for. Blocks that share memory count until the last of them goes. mu is held.
func (c *cache) free(b *block) {
	if s := b.piece.shared; s != nil {
		c.bytes -= s.leave(b.size)
	} else {
		c.bytes -= b.size
	}
	if b.kept {
		c.bytes -= keptCost
	}
	b.piece.free()
}
