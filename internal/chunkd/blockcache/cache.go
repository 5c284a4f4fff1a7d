// Package blockcache is the read cache in a chunkserver's memory. chunkd makes and sizes one, and the stores of all its
// hard disks share it.
//
// It holds bytes by their place in one incarnation of a segment, where they never change. It does no I/O and checks
// nothing: a store puts in what it has read, and verifies what it copies out. Any block may be evicted at any time.
//
// The bytes lie outside the Go heap, and the index has no pointers, so the garbage collector scans neither. The index
// takes about 0.5 % of the size of the cache. shard.go has the eviction policy.
//
// Blocks are spread over up to 64 shards, each of which owns its state under its own lock. A caller holds one such lock
// at a time, for one block, and takes no other lock meanwhile.
package blockcache

import (
	"fmt"
	"iter"
	"runtime"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

const (
	// BlockSize is the unit of memory and of eviction. A hard disk reads it in a fiftieth of the time of a seek.
	BlockSize = 8 * PageSize
	// PageSize is the unit in which a block is filled.
	PageSize = 4096

	maxShards  = 64
	shardLeast = 64 << 20 // the fewest bytes per shard, if there are several
	hugePage   = 2 << 20
)

// Segment names one incarnation of a segment.
type Segment struct {
	Disk        uint32 // from NewDisk
	Number      uint32
	Incarnation uint64
}

// key names a block.
type key struct {
	Segment
	block uint64
}

func (k key) hash() uint64 {
	h := k.Incarnation
	for _, v := range [...]uint64{uint64(k.Disk)<<32 | uint64(k.Number), k.block, 0} {
		h = (h ^ h>>31) * 0x9e3779b97f4a7c15
		h = h ^ h>>29 + v
	}
	return h
}

// Cache is a read cache. Its methods may be called from several goroutines.
type Cache struct {
	shards []shard
	size   int64
	limit  atomic.Int64
	disks  atomic.Uint32

	sizing   sync.Mutex // held to change limit or reserved, before the lock of a shard
	reserved atomic.Int64
}

// New makes a cache of size bytes. It takes its memory as it fills.
func New(size int64) (*Cache, error) {
	c := &Cache{size: size, shards: make([]shard, min(max(size/shardLeast, 1), maxShards))}
	each := (int(size)/len(c.shards)/hugePage + 1) * hugePage
	mem, err := unix.Mmap(-1, 0, each*len(c.shards), unix.PROT_READ|unix.PROT_WRITE,
		unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
	if err != nil {
		return nil, fmt.Errorf("read cache of %d bytes: %w", size, err)
	}
	if size >= 4*shardLeast {
		_ = unix.Madvise(mem, unix.MADV_HUGEPAGE) // small pages work, too
	}
	// A caller touches the memory only under the lock of a shard, which keeps the shards reachable.
	runtime.AddCleanup(&c.shards[0], func(mem []byte) { _ = unix.Munmap(mem) }, mem)
	for i := range c.shards {
		c.shards[i].init(mem[i*each:][:each], int(size/BlockSize)/len(c.shards))
	}
	c.SetLimit(size)
	return c, nil
}

// NewDisk returns the Segment.Disk for a store that is being opened. So a store never finds the blocks of an earlier
// one, whatever has happened to the disk in between.
func (c *Cache) NewDisk() uint32 { return c.disks.Add(1) }

// Limit is how many bytes the cache may hold now.
func (c *Cache) Limit() int64 { return c.limit.Load() }

// SetLimit sets how many bytes the cache may hold, up to its size. Memory beyond the limit goes back to the kernel,
// whichever blocks lie there.
func (c *Cache) SetLimit(bytes int64) {
	c.sizing.Lock()
	defer c.sizing.Unlock()
	c.limit.Store(min(max(bytes, 0), c.size))
	c.resize()
}

// Reserve adds bytes, which may be negative, to the amount of read-ahead that the cache should keep until it is read.
func (c *Cache) Reserve(bytes int) {
	c.sizing.Lock()
	defer c.sizing.Unlock()
	c.reserved.Add(int64(bytes))
	c.resize()
}

// Needed is the lowest limit at which all read-ahead reservations are granted in full. They get at most four fifths of
// the limit.
func (c *Cache) Needed() int64 { return c.reserved.Load() / 4 * 5 }

// Granted returns how much of a reservation of bytes the cache keeps now. If the cache is too small for all
// reservations, each gets the same fraction.
func (c *Cache) Granted(bytes int) int {
	if limit, needed := c.Limit(), c.Needed(); limit < needed {
		return int(float64(bytes) * float64(limit) / float64(needed))
	}
	return bytes
}

// resize divides the limit and the reservations among the shards. sizing is held.
func (c *Cache) resize() {
	slots, ahead := int(c.Limit()/BlockSize)/len(c.shards), int(c.reserved.Load()/BlockSize)/len(c.shards)
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		s.limit, s.ahead = slots, min(ahead, slots*4/5)
		release(s.truncate(s.limit))
		s.mu.Unlock()
	}
}

// Clear removes all blocks, and gives their memory back to the kernel.
func (c *Cache) Clear() {
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		release(s.truncate(0))
		s.mu.Unlock()
	}
}

// release returns the whole pages of mem, the end of a shard's memory, to the kernel.
func release(mem []byte) {
	if len(mem) > 0 {
		_ = unix.Madvise(mem[len(mem)%unix.Getpagesize():], unix.MADV_DONTNEED) // fails for locked memory only
	}
}

// Memory is how many bytes the cache has taken for blocks.
func (c *Cache) Memory() (bytes int64) {
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		bytes += int64(s.slots()) * BlockSize
		s.mu.Unlock()
	}
	return bytes
}

// part is the bytes from..to of a block.
type part struct {
	key
	from, to uint32
}

// pages has a bit for each page that p touches.
func (p part) pages() uint8 {
	return uint8(uint(1)<<((p.to+PageSize-1)/PageSize) - uint(1)<<(p.from/PageSize))
}

// sectors has a bit for each 64th of the block that begins in p, so that parts that follow each other have none in
// common. A part in which none begins gets the one that it lies in.
func (p part) sectors() uint64 {
	const size = BlockSize / 64
	end := (p.to + size - 1) / size
	return uint64(1)<<end - uint64(1)<<min((p.from+size-1)/size, end-1)
}

// parts yields the parts of the bytes from..to of a segment, each with its shard, which is locked meanwhile.
func (c *Cache) parts(g Segment, from, to uint32) iter.Seq2[*shard, part] {
	return func(yield func(*shard, part) bool) {
		for at, more := from, true; at < to && more; {
			n := min(to-at, BlockSize-at%BlockSize)
			p := part{key{g, uint64(at / BlockSize)}, at % BlockSize, at%BlockSize + n}
			s := &c.shards[p.hash()>>48%uint64(len(c.shards))]
			s.mu.Lock()
			more = yield(s, p)
			s.mu.Unlock()
			at += n
		}
	}
}

// Put copies whole pages into the cache. They count as read-ahead until Touch is called for them.
func (c *Cache) Put(g Segment, off uint32, data []byte) {
	if off%PageSize != 0 || len(data)%PageSize != 0 {
		panic("BUG: part of a page for the read cache")
	}
	for s, p := range c.parts(g, off, off+uint32(len(data))) {
		if i, ok := s.insert(p.key); ok {
			copy(s.bytes(i)[p.from:p.to], data)
			s.entries[i].pages |= p.pages()
		}
		data = data[p.to-p.from:]
	}
}

// Has reports whether the cache has all of the bytes from..to.
func (c *Cache) Has(g Segment, from, to uint32) bool {
	for s, p := range c.parts(g, from, to) {
		if _, ok := s.find(p); !ok {
			return false
		}
	}
	return true
}

// Get fills buf with the bytes from off on, and reports whether the cache had all of them.
func (c *Cache) Get(g Segment, off uint32, buf []byte) bool {
	for s, p := range c.parts(g, off, off+uint32(len(buf))) {
		i, ok := s.find(p)
		if !ok {
			return false
		}
		buf = buf[copy(buf, s.bytes(i)[p.from:p.to]):]
	}
	return true
}

// Touch records a read of the bytes from..to for the eviction policy. A read by background work makes no block hot.
// Touch returns how many of the bytes no client has read since they were put.
func (c *Cache) Touch(g Segment, from, to uint32, background bool) (fresh int) {
	for s, p := range c.parts(g, from, to) {
		if i, ok := s.find(p); ok && !s.touch(i, p.sectors(), background) {
			fresh += int(p.to - p.from)
		}
	}
	return fresh
}

// Drop removes the blocks that have any of the bytes from..to.
func (c *Cache) Drop(g Segment, from, to uint32) {
	for s, p := range c.parts(g, from, to) {
		if i, ok := s.index[p.key]; ok {
			s.remove(i)
		}
	}
}
