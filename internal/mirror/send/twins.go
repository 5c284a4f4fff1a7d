package send

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/delta"
)

const (
	// leastTwin is the length from which a chunk is worth a delta.Share, for which the receiver waits until the first
	// file is durable.
	leastTwin = 1 << 20
	maxTwins  = 1 << 17 // 8 TiB of full chunks, in about 10 MiB
)

// twins finds the chunks that come several times in one delta, as those of a new file and its clones do. The master
// finds those that the base has.
type twins map[chunkBytes]delta.Origin

// chunkBytes is equal for chunks of a snapshot that have the same bytes.
type chunkBytes struct {
	id            chunk.ID
	version       chunk.Version
	valid, length uint32
}

// find returns where another file has had the chunk of a located item, or else remembers the item.
func (t twins) find(it *item) (first delta.Origin, found bool) {
	p, length := it.place.Load(), it.within(it.Size)
	if p == nil || len(p.now) == 0 || length < leastTwin {
		return first, false
	}
	loc, err := p.now.Peek()
	if err != nil {
		return first, false // its request meets the same error
	}
	key := chunkBytes{loc.Chunk, loc.Version, loc.Valid, length}
	if first, found = t[key]; !found {
		if len(t) == maxTwins {
			clear(t)
		}
		t[key] = delta.Origin{ID: it.ID, Index: it.Index, New: true}
	}
	return first, found && first.ID != it.ID
}
