package client

import (
	"sync/atomic"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// space is what this mount may accept from programs without knowing that the chunkservers
// have space for it. The master says so with each answer to a Ping. Near the end of space
// nothing is left of it: then a write reserves its space first (reserve.go), so that the
// program learns from write(2) that there is none.
type space struct {
	taken atomic.Int64                   // bytes since the mount began
	none  atomic.Bool                    // nothing may be accepted without a reservation, as the master last said
	limit atomic.Int64                   // up to which taken may rise until the master is heard again
	short atomic.Pointer[[]chunk.Server] // chunkservers with a disk that is nearly full; nil: none

	classes atomic.Pointer[map[uint8]int64] // limit for the files of each storage class with a name

	memory atomic.Uint32 // a wire.MemoryLevel

	freeing atomic.Int64 // monotonic time until which space that was given back here may still become free
}

// take accepts n bytes; false: only with a reservation.
func (s *space) take(n int) bool { return s.taken.Add(int64(n)) <= s.limit.Load() }

// roomIn says whether what was taken may be accepted without a reservation for a file of an inode.Attr.Class, too.
func (s *space) roomIn(class uint8) bool {
	if class == 0 {
		return true
	}
	limits := s.classes.Load()
	return limits != nil && s.taken.Load() <= (*limits)[class]
}

// scarce says whether the file system is nearly full, as far as is known.
func (s *space) scarce() bool { return s.none.Load() }

// memoryLevel is that of the masters, as far as is known.
func (s *space) memoryLevel() wire.MemoryLevel { return wire.MemoryLevel(s.memory.Load()) }

// isShort says whether one of the replicas is on a chunkserver that is nearly full.
func (s *space) isShort(at []wire.Replica) bool {
	short := s.short.Load()
	if short == nil {
		return false
	}
	for _, r := range at {
		for _, id := range *short {
			if r.Server == id {
				return true
			}
		}
	}
	return false
}

// told takes over what the master says; delivered is how much of taken the chunkservers had
// when it was asked: the rest still needs space.
func (s *space) told(m *wire.PingReply, delivered int64) {
	if len(m.Short) == 0 {
		s.short.Store(nil)
	} else {
		s.short.Store(&m.Short)
	}
	limits := make(map[uint8]int64, len(m.Classes))
	for _, c := range m.Classes {
		limits[c.Class] = delivered + int64(min(c.Unreserved, 1<<62))
	}
	s.classes.Store(&limits)
	s.memory.Store(uint32(m.Memory))
	s.none.Store(m.Unreserved == 0)
	s.limit.Store(delivered + int64(min(m.Unreserved, 1<<62)))
}

// heard reads the answer to a Ping. Masters of older versions say nothing of space: they
// are asked for it, and what is left of it is not known for each chunkserver.
func (s *space) heard(c *Client, r *link.Reply, delivered int64) {
	var m wire.PingReply
	if r.Kind == wire.KindPingReply {
		if r.Decode(&m) == nil {
			s.told(&m, delivered)
		}
		return
	}
	c.spawn(func() {
		if fs, err := c.StatFS(c.ctx); err == nil {
			if fs.Free > fs.Total/16 {
				m.Unreserved = fs.Total / 256
			}
			s.told(&m, delivered)
		}
	})
}
