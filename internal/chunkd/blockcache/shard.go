package blockcache

import (
	"slices"
	"sync"
)

// The policy is S3-FIFO (Yang et al., SOSP 2023). A block that is read once passes through the small queue, and leaves
// its hash in the ghost table. One that is read again, while it is in either of them, gets into the main queue. That
// loses blocks only while the small queue is within its share, so a scan does not displace them.
//
// There are two additions. Read-ahead waits for its first reader in a queue of its own, so that a fast scan does not
// evict what a slow one is about to read. And only a read of the same bytes counts as a second one, since a scan may
// go through a block in pieces.

// slot is an index of shard.entries. The first ones are the heads of the queues, which are circular lists.
type slot uint32

const (
	freeQueue slot = iota
	aheadQueue
	smallQueue
	mainQueue
	queues
)

const (
	smallShare = 10 // the small queue may take 1/smallShare of the cache from the main queue
	aheadShare = 4  // read-ahead may take 1/aheadShare, unless the stores have reserved more
	maxUses    = 3
)

// entry describes the block in a slot.
type entry struct {
	key        key
	read       uint64 // see part.sectors: what clients have read
	prev, next slot
	queue      slot
	born       uint32 // shard.clock when the block was inserted
	pages      uint8  // see part.pages: the pages that are filled
	uses       uint8  // repeated reads, minus the block's rounds through the main queue
	ghost      bool   // the block was in the ghost table, and no client has read it since
}

// ghostBucket has the hashes of evicted blocks, the newest first.
type ghostBucket [16]uint32

// shard is an independent part of the cache. Its methods want mu held.
type shard struct {
	mu      sync.Mutex
	mem     []byte
	limit   int // slots
	ahead   int // slots that are reserved for read-ahead
	index   map[key]slot
	entries []entry
	length  [queues]int
	clock   uint32        // counts insertions
	ghosts  []ghostBucket // with about as many hashes as there are slots
}

func (s *shard) init(mem []byte, slots int) {
	s.mem, s.index, s.ghosts = mem, make(map[key]slot), make([]ghostBucket, slots/len(ghostBucket{})+1)
	for q := range queues {
		s.entries = append(s.entries, entry{prev: q, next: q})
	}
}

func (s *shard) slots() int { return len(s.entries) - int(queues) }

func (s *shard) bytes(i slot) []byte { return s.mem[int(i-queues)*BlockSize:][:BlockSize] }

func (s *shard) oldest(queue slot) slot { return s.entries[queue].next }

func (s *shard) link(i, queue slot) {
	e, head := &s.entries[i], &s.entries[queue]
	e.queue, e.prev, e.next = queue, head.prev, queue
	s.entries[e.prev].next, head.prev = i, i
	s.length[queue]++
}

func (s *shard) unlink(i slot) {
	e := &s.entries[i]
	s.entries[e.prev].next, s.entries[e.next].prev = e.next, e.prev
	s.length[e.queue]--
}

// move makes a slot the newest of a queue.
func (s *shard) move(i, queue slot) {
	s.unlink(i)
	s.link(i, queue)
}

func (s *shard) remove(i slot) {
	delete(s.index, s.entries[i].key)
	s.move(i, freeQueue)
}

// find returns the slot that has all of a part.
func (s *shard) find(p part) (slot, bool) {
	i, ok := s.index[p.key]
	return i, ok && p.pages()&^s.entries[i].pages == 0
}

// ghostOf returns a block's bucket in the ghost table, and the hash that stands for the block there.
func (s *shard) ghostOf(k key) (bucket *ghostBucket, hash uint32) {
	h := k.hash()
	return &s.ghosts[uint32(h)%uint32(len(s.ghosts))], uint32(h>>32) | 1
}

// insert returns the slot of a block, which gets one if it has none; false: the limit allows no slot.
func (s *shard) insert(k key) (slot, bool) {
	if i, ok := s.index[k]; ok || s.limit == 0 {
		return i, ok
	}
	if s.length[freeQueue] == 0 && s.slots() < s.limit {
		s.entries = append(s.entries, entry{})
		s.link(slot(len(s.entries)-1), freeQueue)
	} else if s.length[freeQueue] == 0 {
		s.remove(s.victim())
	}
	i := s.oldest(freeQueue)
	s.unlink(i)
	s.clock++
	bucket, hash := s.ghostOf(k)
	s.index[k], s.entries[i] = i, entry{key: k, born: s.clock, ghost: slices.Contains(bucket[:], hash)}
	s.link(i, aheadQueue)
	return i, true
}

// touch notes a read of some sectors, and reports whether a client has read one of them before.
func (s *shard) touch(i slot, sectors uint64, background bool) (again bool) {
	e := &s.entries[i]
	if e.queue == aheadQueue {
		s.move(i, smallQueue)
	}
	if again = e.read&sectors != 0; background {
		return again
	}
	if again || e.ghost {
		e.uses = min(e.uses+1, maxUses)
	}
	e.read, e.ghost = e.read|sectors, false
	return again
}

// victim chooses the block that a full shard evicts.
func (s *shard) victim() slot {
	if i := s.oldest(aheadQueue); i != aheadQueue && int(s.clock-s.entries[i].born) > s.limit {
		return i // the block was read ahead in vain
	}
	for s.length[smallQueue] > s.limit/smallShare {
		i := s.oldest(smallQueue)
		e := &s.entries[i]
		if e.uses == 0 {
			if bucket, hash := s.ghostOf(e.key); e.read != 0 {
				copy(bucket[1:], bucket[:])
				bucket[0] = hash
			}
			return i
		}
		s.move(i, mainQueue)
	}
	if s.length[aheadQueue] > max(s.limit/aheadShare, s.ahead) {
		return s.oldest(aheadQueue)
	}
	for {
		i := s.oldest(mainQueue)
		if s.entries[i].uses == 0 {
			return i
		}
		s.entries[i].uses--
		s.move(i, mainQueue)
	}
}

// truncate leaves at most n slots. If it takes any away, it returns the memory behind the remaining ones.
func (s *shard) truncate(n int) (spare []byte) {
	for s.slots() > n {
		last := slot(len(s.entries) - 1)
		if s.entries[last].queue != freeQueue {
			s.remove(last)
		}
		s.unlink(last)
		s.entries, spare = s.entries[:last], s.mem[n*BlockSize:]
	}
	return spare
}
