package reader

import (
	"math"
	"sync"

	"github.com/varvefs/varve/inode"
)

// Programs such as S3 gateways and parallel copiers read a file in adjacent ranges, each through a descriptor of its own.
// What follows a range has then been read already, and only the kernel still has it. So the read-ahead of a stream stops
// where the next one has begun. A stream that reads on past that place waits once, and is not stopped again.

// starts remembers where the latest streams have begun. Its zero value is ready for use.
type starts struct {
	mu   sync.Mutex
	ring [64]start
	next int
}

type start struct {
	ino inode.Ino
	off int64
}

// note adds the start of a stream, and returns the nearest later one in the same file, or math.MaxInt64.
func (t *starts) note(ino inode.Ino, off int64) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	nearest, known := int64(math.MaxInt64), off == 0 // no stream comes before 0
	for _, s := range &t.ring {
		if s.ino == ino {
			if known = known || s.off == off; s.off > off {
				nearest = min(nearest, s.off)
			}
		}
	}
	if !known {
		t.ring[t.next], t.next = start{ino, off}, (t.next+1)%len(t.ring)
	}
	return nearest
}
