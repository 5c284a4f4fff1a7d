package chunks

import (
	"math"
	"slices"
	"time"

	"github.com/varvefs/varve/internal/data/topology"
	"github.com/varvefs/varve/wire"
)

// mountSite is where a mount is.
type mountSite struct{ host, rack string }

// mountSites caches the sites of mounts.
type mountSites struct {
	byConn  map[Conn]mountSite
	cleared time.Time
}

// mountSitesKept is how long the cache may refer to a connection that has ended.
const mountSitesKept = time.Minute

func (m *mountSites) expire(now time.Time) {
	if now.Sub(m.cleared) > mountSitesKept {
		m.cleared = now
		clear(m.byConn)
	}
}

// mountAt locates a mount by the address that it comes from: it is on the host of the chunkservers with that address,
// or else in the rack that the map has for it.
func (l *locator) mountAt(c Conn) mountSite {
	at, ok := l.mounts.byConn[c]
	if ok {
		return at
	}
	local, remote := c.Ends()
	addr := addressOf(remote.String())
	if _, known := l.racks[l.hostAt(addr)]; !known && remote == local {
		addr = loopback // it may have come by a virtual address
	}
	at.host = l.hostAt(addr)
	if rack, known := l.racks[at.host]; known {
		at.rack = rack.name
	} else {
		at.rack = l.mapped(addr, remote)
	}
	l.mounts.byConn[c] = at
	return at
}

// distances is wire.ChunkLoc.Distances for a mount, which may be nil.
func (l *locator) distances(mount Conn, replicas []wire.Replica) []uint8 {
	if mount == nil || len(replicas) < 2 {
		return nil
	}
	from, list := l.mountAt(mount), make([]uint8, 0, 16)
	for _, r := range replicas {
		d := math.MaxUint8
		if to := l.sites[r.Server]; to != nil && to.host == from.host {
			d = topology.SameHost
		} else if to != nil {
			d = min(d, topology.Distance(from.rack, to.rack.name))
		}
		list = append(list, uint8(d))
	}
	if slices.Min(list) == slices.Max(list) {
		return nil
	}
	return slices.Clone(list)
}

// nearestFirst serves the mounts of releases, which know no distances. They read the first block of a chunk, and so all
// of a small file, from the replica whose index is the chunk's number modulo that of the replicas. The nearest one is
// put there.
func nearestFirst(loc *wire.ChunkLoc) {
	if d := loc.Distances; d != nil {
		first, nearest := uint64(loc.Chunk)%uint64(len(d)), slices.Index(d, slices.Min(d))
		if d[first] > d[nearest] {
			d[first], d[nearest] = d[nearest], d[first]
			loc.Replicas[first], loc.Replicas[nearest] = loc.Replicas[nearest], loc.Replicas[first]
		}
	}
}
