package master

import (
	"math"

	"github.com/varvefs/varve/wire"
)

// ping answers wire.Ping with what the mount has to know of free space.
func (l *loop) ping(q *request, _ *wire.Ping) {
	reply := &wire.PingReply{Unreserved: math.MaxInt64} // without chunkservers nothing is known
	reply.Lacking = wire.Supported &^ l.masterFeatures()
	all, up, roomy := uint64(math.MaxInt64), 0, 0
	for _, s := range l.chunks.servers {
		if s.conn == nil {
			continue
		}
		up++
		var most uint64 // of a disk where a new chunk may go
		short := false
		for i := range s.beat.Disks {
			d := &s.beat.Disks[i]
			most = max(most, d.Unreserved())
			short = short || !d.Failed && d.Free < d.Total/wire.NearlyFull
		}
		if short {
			reply.Short = append(reply.Short, s.id)
		}
		if most > 0 {
			roomy++
			all = min(all, most)
		}
	}
	if roomy < min(l.cfg.MinCopies, up) {
		all = 0
	}
	if up > 0 {
		reply.Unreserved = l.shareUnreserved(q.s, all)
	}
	l.reply(q, reply)
}

// shareUnreserved gives s its part of all bytes that may be accepted without a reservation. Others keep theirs until their
// next Ping: so a quarter is spared for when there is less, and s gets half of the rest at most, for mounts that come after it.
func (l *loop) shareUnreserved(s *session, all uint64) uint64 {
	rest := all
	for _, other := range l.sessions {
		if other != s {
			rest -= min(rest, other.unreserved)
		}
	}
	part := min(all/4*3/uint64(max(1, len(l.sessions))), rest/2)
	if s != nil {
		s.unreserved = part
	}
	return part
}
