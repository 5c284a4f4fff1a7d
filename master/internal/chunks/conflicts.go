package chunks

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// conflictKept is how long a refused chunkserver is a problem: it tries again every few seconds.
const conflictKept = 10 * time.Second

// conflicts has the reasons for which chunkservers were refused, each with when it was last true.
type conflicts map[string]time.Time

func (c conflicts) expire(now time.Time) {
	maps.DeleteFunc(c, func(_ string, at time.Time) bool { return now.Sub(at) > conflictKept })
}

// add notes a reason, and reports whether it is new.
func (c conflicts) add(reason string, now time.Time) bool {
	c.expire(now)
	_, known := c[reason]
	c[reason] = now
	return !known
}

// Conflicts says why chunkservers are being refused that have the identity or the address of another, or are too old.
func (r *Registry) Conflicts() []string {
	r.conflicts.expire(r.host.Now())
	return slices.Sorted(maps.Keys(r.conflicts))
}

// checkConflicts calls next unless a chunkserver that registers conflicts with another one that answers a ping. Either
// the answer comes or the connection ends, since a silent connection times out.
func (r *Registry) checkConflicts(q *registration, next func(*registration)) {
	other, reason := r.conflict(q)
	if other == nil {
		next(q)
		return
	}
	conn := other.conn
	conn.Start(&wire.Ping{}, &wire.Empty{}, func(error) { // any answer will do, even that it does not know the request
		r.host.Post(func() {
			switch {
			case r.ended:
				q.refuse(pipeline.ErrDeposed)
			case conn.Err() != nil:
				r.checkConflicts(q, next)
			default:
				if r.conflicts.add(reason, r.host.Now()) {
					r.log.Error("chunkserver refused: " + reason)
				}
				q.refuse(status.Errorf(status.Busy, "%s", reason))
			}
		})
	})
}

// conflict finds a connected chunkserver with the identity or the address of one that registers; nil: there is none.
func (r *Registry) conflict(q *registration) (other *server, reason string) {
	addr := r.servers.advertised(q.conn, q.Register)
	if other = r.servers.byID[q.Server]; other.alive() && !other.sameProcess(q) {
		reason = fmt.Sprintf("Two chunkservers have the identity %v: the one at %s, and another one at %s, which is "+
			"refused. ", q.Server, other.addr, addr)
		if other.lacksDisk(q.Disks) {
			return other, reason + "It has other disks of the same chunkserver, and their data is still needed: " +
				"put them back, or give them to a chunkserver that has a disk of its own"
		}
		return other, reason + "The directories of one are a copy of the other's: " +
			"stop the copy and start it with empty directories"
	}
	if other = r.servers.otherAt(addr, q.Server); other == nil {
		return nil, ""
	}
	return other, fmt.Sprintf("Two chunkservers have the address %s: %v, and %v, which is refused. "+
		"Give each an address of its own with chunkd.listen or chunkd.advertise", addr, other.id, q.Server)
}

// sameProcess reports whether a registration comes from s itself, which has lost its connection.
func (s *server) sameProcess(q *registration) bool {
	return s.reg.Pid == q.Pid && SameHost(s.conn, q.conn)
}

// lacksDisk reports whether one of the disks is working, and not served by s.
func (s *server) lacksDisk(disks []wire.Disk) bool {
	return slices.ContainsFunc(disks, func(d wire.Disk) bool {
		serves := func(own wire.Disk) bool { return own.ID == d.ID && !own.Failed }
		return !d.Failed && !slices.ContainsFunc(s.beat.Disks, serves)
	})
}
