package master

import (
	"math"

	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// ping answers wire.Ping with what the mount has to know of free space.
func (l *loop) ping(q *request, _ *wire.Ping) {
	reply := &wire.PingReply{Unreserved: math.MaxInt64} // without chunkservers nothing is known
	reply.Lacking, reply.TLSOnly = wire.Supported&^l.masterFeatures(), state.TLSRequired(l.st)
	reply.Sessions = uint32(len(l.sessions))
	room := l.chunks.Servers.Headroom()
	if room.Known {
		reply.Short, reply.Unreserved = room.Short, l.shareUnreserved(q.s, room.Unreserved)
	}
	if reply.Memory = l.memoryLevel(); reply.Memory != wire.MemoryFree {
		reply.Unreserved = 0 // mounts of all versions then get the lease before they accept a write
	}
	for _, c := range state.ClassesOf(l.st).Named() {
		part := reply.Unreserved
		if has := l.chunks.Capacity.Unreserved(c, room.Unreserved); room.Known && has < room.Unreserved {
			part = uint64(float64(part) / float64(room.Unreserved) * float64(has))
		}
		reply.Classes = append(reply.Classes, wire.ClassRoom{Class: c.Number, Unreserved: part})
	}
	l.reply(q, reply)
}

// shareUnreserved gives s its part of all bytes that may be accepted without a reservation. Others keep theirs until their
// next Ping: so a quarter is spared for when there is less, and s gets half of the rest at most, for mounts that come after it.
func (l *loop) shareUnreserved(s *session, all uint64) uint64 {
	rest := all - min(all, l.unreserved-s.unreserved)
	part := min(all/4*3/uint64(max(1, len(l.sessions))), rest/2)
	s.setUnreserved(l, part)
	return part
}

func (s *session) setUnreserved(l *loop, bytes uint64) {
	l.unreserved += bytes - s.unreserved
	s.unreserved = bytes
}
