package saved

import (
	"cmp"
	"encoding/binary"
	"hash/maphash"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/varvefs/varve/clock"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/memtable"
)

const (
	maxBlocks  = 16 << 10 // 64 MiB, for two million names within one lease
	nameHeader = 9        // the directory and the length
)

// Names is a log of the names that the kernel may have cached. The kernel can only be told to forget them one by one.
type Names struct {
	table *memtable.Table[block]
	seed  maphash.Seed

	mu     sync.Mutex
	blocks []*block        // the oldest first
	recent [1 << 12]uint64 // hashes of what is in the log
}

type block struct {
	until int64
	used  uint32
	text  [4068]byte
}

func (l *Names) load() {
	l.seed = maphash.MakeSeed()
	for _, b := range l.table.All() {
		l.blocks = append(l.blocks, b)
	}
	slices.SortFunc(l.blocks, func(a, b *block) int { return cmp.Compare(a.until, b.until) })
}

// Add notes that the kernel may keep a name until a time of clock.Boot. It returns false if there is no room.
func (l *Names) Add(dir inode.Ino, name string, until int64) bool {
	if len(name) > math.MaxUint8 {
		return false
	}
	hash := maphash.String(l.seed, name) ^ maphash.Comparable(l.seed, [2]uint64{uint64(dir), uint64(until)})
	l.mu.Lock()
	defer l.mu.Unlock()
	recent := &l.recent[hash%uint64(len(l.recent))]
	if *recent == hash {
		return true
	}
	b := l.blockFor(nameHeader+len(name), until)
	if b == nil {
		return false
	}
	text := binary.LittleEndian.AppendUint64(b.text[:b.used], uint64(dir))
	text = append(append(text, byte(len(name))), name...)
	atomic.StoreUint32(&b.used, uint32(len(text)))
	*recent = hash
	return true
}

// blockFor returns a block with room that lasts long enough, or nil. mu is held.
func (l *Names) blockFor(size int, until int64) (b *block) {
	n := len(l.blocks)
	if n > 0 {
		if b = l.blocks[n-1]; b.until >= until && int(b.used)+size <= len(b.text) {
			return b
		}
	}
	switch {
	case n > 0 && l.blocks[0].until < int64(clock.Boot()):
		b, l.blocks = l.blocks[0], l.blocks[1:]
		atomic.StoreUint32(&b.used, 0)
	case n < maxBlocks:
		_, b = l.table.Add(block{})
	default:
		return nil
	}
	b.until = until
	l.blocks = append(l.blocks, b)
	return b
}

// Cached returns the names that have not expired, by directory. Some may be there twice.
func (l *Names) Cached(now int64) map[inode.Ino][]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	names := make(map[inode.Ino][]string)
	for _, b := range l.blocks {
		if b.until < now {
			continue
		}
		for text := b.text[:min(int(b.used), len(b.text))]; len(text) >= nameHeader; {
			dir, end := inode.Ino(binary.LittleEndian.Uint64(text)), min(nameHeader+int(text[nameHeader-1]), len(text))
			names[dir], text = append(names[dir], string(text[nameHeader:end])), text[end:]
		}
	}
	return names
}
