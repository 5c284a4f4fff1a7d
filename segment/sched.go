package segment

import (
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/segment/internal/iosched"
)

// modelOf is what operations cost on a medium.
func modelOf(m engine.Medium) iosched.Model {
	if m == engine.HDD {
		return iosched.HDD
	}
	return iosched.SSD
}

// Load estimates the disk time of the reads under way and of the writes that are accepted and not yet durable. It is
// cheap and never waits for the disk.
func (s *Store) Load() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	m, load := modelOf(s.medium), iosched.Nanos(0)
	for i := range s.heads {
		for _, f := range s.heads[i].flight {
			load += m.Cost(int(f.size))
		}
	}
	for _, r := range s.health.reads {
		load += m.Cost(len(r.buf))
	}
	return time.Duration(load)
}
