package reader

import (
	"math"
	"sync"
	"time"

	"github.com/varvefs/varve/inode"
)

// starts remembers where the mount's latest streams have begun, for readahead.Conditions.NextStart. Programs read adjacent
// ranges through several descriptors, and only the kernel still has what follows a range. Its zero value is ready for use.
type starts struct {
	mu   sync.Mutex
	ring [64]start
	next int
}

type start struct {
	ino inode.Ino
	off int64
	at  time.Duration // when its stream last read ahead
}

// startsLast is how long a start counts. An older one is of another download, and may hide the end of a range.
const startsLast = 10 * time.Second

// note adds the start of a stream, and returns the nearest later one in the same file, or math.MaxInt64.
func (t *starts) note(ino inode.Ino, off int64, now time.Duration) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	nearest, known := int64(math.MaxInt64), off == 0 // no stream comes before 0
	for i := range t.ring {
		switch s := &t.ring[i]; {
		case s.ino != ino:
		case s.off == off:
			s.at, known = now, true
		case s.off > off && now-s.at < startsLast:
			nearest = min(nearest, s.off)
		}
	}
	if !known {
		t.ring[t.next], t.next = start{ino, off, now}, (t.next+1)%len(t.ring)
	}
	return nearest
}
