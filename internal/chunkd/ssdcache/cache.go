// Package ssdcache is the second level of a chunkserver's read cache: one file on an SSD. Package ssd has one [Cache],
// which it connects to that file while the SSD works. The stores of all hard disks share it, each through its own [View].
//
// Like package blockcache it holds bytes that never change, by their place. The file is a ring of blocks, which is
// written in order and in large regions, within a budget. It has no format: the index is in memory only (index.go), so
// the cache starts empty. policy.go decides what is written, and connection.go gives up on an SSD that fails or hangs.
//
// Cache.mu guards all state. It is not held for I/O, and only the lock of a context is taken under it. One goroutine
// writes the file.
package ssdcache

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/blockcache"
)

const (
	// BlockSize is the unit of the cache.
	BlockSize = blockcache.BlockSize
	// BytesPerMemory is how many bytes of the SSD one byte of memory can index.
	BytesPerMemory = BlockSize / indexPerSlot
	// RegionSize is the bytes of one write.
	RegionSize = regionSlots * BlockSize
	// MinSize is the size of the smallest cache file.
	MinSize = 2 * RegionSize

	regionSlots = 64
	mostWaiting = 16 // the most regions in memory; at this limit no block is admitted
)

// Config describes the file of a cache.
type Config struct {
	File  engine.File // its size is a multiple of RegionSize, and at least MinSize
	Same  bool        // File is that of the last Connect, so its blocks may still be valid
	Daily int64       // bytes that may be written in a day
}

// Cache is a read cache in a file on an SSD. The zero value finds nothing until Connect. Its methods, and those of its
// views, may be called from several goroutines.
type Cache struct {
	views atomic.Uint32

	mu      sync.Mutex
	conn    *connection // nil: there is no file
	index   index
	policy  policy
	waiting []*region // not on the SSD yet, the oldest first
	written uint64
	damaged uint64
}

// region is the bytes of consecutive slots on their way to the SSD.
type region struct {
	number uint32
	buf    []byte
}

// Connect gives the cache a file, which stays the caller's and is in use until ctx ends. The cache calls fail, which must
// end ctx, when it meets a fault. Disconnect must come before the next Connect.
func (c *Cache) Connect(ctx context.Context, fail context.CancelCauseFunc, cfg Config) {
	slots := int(cfg.File.Size() / BlockSize)
	c.mu.Lock()
	x, p := c.index, c.policy
	c.index, c.policy = index{}, policy{}
	c.mu.Unlock()
	if !cfg.Same || len(x.entries) != slots { // without mu: a large index takes a while
		x, p = newIndex(slots), newPolicy(slots, cfg.Daily, time.Now())
	}
	conn := &connection{
		ctx: ctx, fail: fail, file: cfg.File, inherited: x.added,
		full: make(chan *region, mostWaiting), reads: make(chan struct{}, mostReads),
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conn, c.index, c.policy = conn, x, p
	conn.writer.Go(func() { c.write(conn) })
}

// Disconnect ends the use of the file; the views find nothing from then on. The index stays for the next Connect.
func (c *Cache) Disconnect() {
	c.mu.Lock()
	conn := c.conn
	c.conn = nil
	c.mu.Unlock()
	if conn == nil {
		return
	}
	conn.fail(engine.ErrClosed)
	conn.writer.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.waiting {
		c.index.clear(slot(r.number * regionSlots))
	}
	c.waiting = nil
	c.index.added += -c.index.added % regionSlots
}

// Stats is the state of a cache, in bytes.
type Stats struct {
	Size, Used uint64 // 0 without a file
	Written    uint64 // to the SSD
	Queued     uint64 // of full regions that wait to be written
	Damaged    uint64 // blocks that have failed their checksum
}

// Stats returns the present state.
func (c *Cache) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	st := Stats{Written: c.written, Damaged: c.damaged}
	if c.connected() {
		st.Size, st.Used = uint64(len(c.index.entries))*BlockSize, uint64(c.index.used)*BlockSize
		st.Queued = (uint64(len(c.waiting)) - min(c.index.added%regionSlots, 1)) * RegionSize
	}
	return st
}

// connected reports whether the cache has a file that works. mu is held.
func (c *Cache) connected() bool { return c.conn != nil && c.conn.ctx.Err() == nil }

// usable reports whether readers may turn to the cache now. mu is held.
func (c *Cache) usable() bool { return c.connected() && c.conn.late == 0 }

// View is a name space in a cache, whose blocks no other view finds. A nil View has no blocks and takes none.
type View struct {
	c      *Cache
	number uint32
}

// NewView returns an empty view; nil for a nil cache.
func (c *Cache) NewView() *View {
	if c == nil {
		return nil
	}
	return &View{c, c.views.Add(1)}
}

// Object names bytes that may grow at their end and never change: one incarnation of a segment, or a file.
type Object struct {
	Number      uint32
	Incarnation uint64
}

// blocks yields the offsets of the blocks that have any of the bytes from..to.
func blocks(from, to uint32) iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		for off := from - from%BlockSize; off < to && yield(off); off += BlockSize {
		}
	}
}

// key is the hash of a block's name.
func (v *View) key(o Object, off uint32) (h key) {
	for _, word := range [...]uint64{uint64(v.number)<<32 | uint64(o.Number), o.Incarnation, uint64(off)} {
		h ^= key(word)
		h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
		h = (h ^ h>>27) * 0x94d049bb133111eb
		h ^= h >> 31
	}
	return h
}

// checksum returns the checksum of a block and its whole key, of which the index stores only a part.
func checksum(k key, block []byte) uint32 { return chunk.SumUpdate(uint32(k)^uint32(k>>32), block) }

// Has reports whether Read is likely to get the bytes from..to. It does not wait for the SSD.
func (v *View) Has(o Object, from, to uint32) bool {
	if v == nil {
		return false
	}
	c := v.c
	c.mu.Lock()
	defer c.mu.Unlock()
	for off := range blocks(from, to) {
		if _, ok := c.index.find(v.key(o, off), min(to-off, BlockSize)); !ok {
			return false
		}
	}
	return c.usable()
}

// located is a block that a reader has found in the index.
type located struct {
	key   key
	slot  slot
	entry entry
}

// Read fills buf with the bytes from off on, and reports whether the cache had all of them, undamaged and in time. With
// keep, the read counts as a use of them.
func (v *View) Read(o Object, off uint32, buf []byte, keep bool) bool {
	if v == nil {
		return false
	}
	c, to := v.c, off+uint32(len(buf))
	mem := engine.Alloc(int((off%BlockSize + uint32(len(buf)) + BlockSize - 1) / BlockSize * BlockSize))
	conn, found, spans := v.locate(o, off, to, mem)
	if found != nil && !c.read(conn, spans) {
		return false // the SSD may still write to mem
	}
	defer engine.Free(mem)
	for i, b := range found {
		block := mem[i*BlockSize:][:b.entry.length()]
		if checksum(b.key, block) != b.entry.sum {
			c.mismatch(conn, b)
			return false
		}
		if keep {
			c.put(b.key, block, reused)
		}
	}
	return found != nil && copy(buf, mem[off%BlockSize:]) == len(buf)
}

// locate finds the blocks of the bytes from..to, or returns nil. It copies those that wait for the writer to their
// places in mem, and returns the reads for the others.
func (v *View) locate(o Object, from, to uint32, mem []byte) (conn *connection, found []located, spans []span) {
	c := v.c
	c.mu.Lock()
	defer c.mu.Unlock()
	var last *span
	for off := range blocks(from, to) {
		k := v.key(o, off)
		i, ok := c.index.find(k, min(to-off, BlockSize))
		if !ok || !c.usable() {
			return nil, nil, nil
		}
		target, at := mem[len(found)*BlockSize:][:BlockSize], int64(i)*BlockSize
		found = append(found, located{k, i, c.index.entries[i]})
		if w := slices.IndexFunc(c.waiting, func(r *region) bool { return r.number == uint32(i)/regionSlots }); w >= 0 {
			copy(target, c.waiting[w].buf[at%RegionSize:])
			last = nil
		} else if last != nil && last.off+int64(len(last.buf)) == at {
			last.buf = last.buf[:len(last.buf)+BlockSize]
		} else {
			spans = append(spans, span{target, at})
			last = &spans[len(spans)-1]
		}
	}
	return c.conn, found, spans
}

// mismatch removes a block that has failed its checksum, unless its slot was written again during the read.
func (c *Cache) mismatch(conn *connection, b located) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if conn != c.conn {
		return
	}
	if now := c.index.entries[b.slot]; now.name == b.entry.name && now.sum == b.entry.sum {
		c.index.remove(b.slot)
		c.damaged++
		if c.index.addedSince(b.slot, conn.inherited) && conn.wrong.add() {
			conn.fail(fmt.Errorf("%w: %d blocks of the read cache have failed their checksums", ErrDamaged, mostStrikes))
		}
	}
}

// Offer passes the cache bytes that were read from a hard disk for a client. The cache stores those blocks that begin
// in data and were offered before.
func (v *View) Offer(o Object, off uint32, data []byte) {
	for skip := -off % BlockSize; v != nil && int(skip) < len(data); skip += BlockSize {
		v.c.put(v.key(o, off+skip), data[skip:min(int(skip)+BlockSize, len(data))], offered)
	}
}

// Keep records that a client has read the bytes from..to again, from memory. It calls get for each of their blocks that
// the cache wants to store.
func (v *View) Keep(o Object, from, to uint32, get func(off uint32, block []byte) bool) {
	if v == nil {
		return
	}
	for off := range blocks(from, to) {
		if k := v.key(o, off); v.c.wants(k, BlockSize, reused) {
			block := engine.Alloc(BlockSize)
			if get(off, block) {
				v.c.put(k, block, reused)
			}
			engine.Free(block)
		}
	}
}

// Drop removes the blocks that have any of the bytes from..to.
func (v *View) Drop(o Object, from, to uint32) {
	if v == nil {
		return
	}
	v.c.mu.Lock()
	defer v.c.mu.Unlock()
	for off := range blocks(from, to) {
		if i, ok := v.c.index.find(v.key(o, off), 1); ok {
			v.c.index.remove(i)
		}
	}
}

// wants reports whether put would write a block now.
func (c *Cache) wants(k key, length int, why cause) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, ok := c.admits(k, length, why)
	return ok
}

// admits reports whether put would write a block now (ok), and whether the cache already has it (again). mu is held.
func (c *Cache) admits(k key, length int, why cause) (again, ok bool) {
	i, again := c.index.find(k, uint32(length))
	switch {
	case !c.connected(), again && !c.index.old(i), !again && why == offered && !c.policy.seen(k):
		return again, false
	case c.index.added%regionSlots == 0 && len(c.waiting) == min(mostWaiting, len(c.index.entries)/regionSlots/2):
		return again, false
	}
	return again, c.policy.affords(again, time.Now())
}

// put appends a block to the ring, if the policy admits it.
func (c *Cache) put(k key, block []byte, why cause) {
	if !c.wants(k, len(block), why) {
		return
	}
	sum := checksum(k, block)
	c.mu.Lock()
	defer c.mu.Unlock()
	again, ok := c.admits(k, len(block), why)
	if !ok {
		return
	}
	c.policy.spend(again)
	i := c.index.add(k, len(block), sum)
	if i%regionSlots == 0 {
		c.waiting = append(c.waiting, &region{uint32(i) / regionSlots, engine.Alloc(RegionSize)})
	}
	r := c.waiting[len(c.waiting)-1]
	target := r.buf[i%regionSlots*BlockSize:][:BlockSize]
	clear(target[copy(target, block):])
	if i%regionSlots == regionSlots-1 {
		c.conn.full <- r // never blocks: the channel has room for all waiting regions
	}
}
