package reader

import (
	"cmp"
	"math"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/servers"
	"github.com/varvefs/varve/internal/data/topology"
	"github.com/varvefs/varve/wire"
)

// neighbours is how many chunks that were made one after the other are read from the same replicas.
const neighbours = 4096

// affinity orders the chunkservers for the beginning of a chunk (rendezvous hashing). The order is the same for files
// that were written together, whichever of the servers each of them is on: they lie together in the log, and a store
// that is asked for one reads its neighbours along.
func affinity(id chunk.ID, server chunk.Server) uint64 {
	h := (uint64(id)/neighbours*0x9e3779b97f4a7c15 ^ uint64(server)) * 0xbf58476d1ce4e5b9
	return (h ^ h>>29) * 0x94d049bb133111eb
}

// byAffinity compares replicas so that the highest affinity comes first.
func byAffinity(id chunk.ID, a, b wire.Replica) int {
	return cmp.Compare(affinity(id, b.Server), affinity(id, a.Server))
}

// turnOf counts the pieces of a file for which hard disks take turns, in the order of their affinity. So all mounts ask
// the same replica for the byte at off of a chunk, in streams and at random, and only one chunkserver caches it.
func turnOf(index, off uint32) uint32 { return index*(chunk.Size/runLong) + off/runLong }

// distance is how far the i-th replica is from this mount.
func distance(loc *wire.ChunkLoc, i int) int {
	if len(loc.Distances) != len(loc.Replicas) {
		return topology.SameRack
	}
	return int(loc.Distances[i])
}

// standsIn reports whether a replica at distance d may take over from the nearest when that is merely busy. One in the
// rack does so for one on this host. The links between racks are kept for when the nearer replicas fail or are late.
func standsIn(d, nearest int) bool { return d <= max(nearest, topology.SameRack) }

// equallyNear reports whether all replicas that stand in for the nearest are as near as that.
func equallyNear(loc *wire.ChunkLoc) bool {
	nearest := nextDistance(loc, -1)
	return !standsIn(nextDistance(loc, nearest), nearest)
}

// rank orders the replicas for a part of a chunk: the nearest come first, and the parts are spread over those that are
// equally near. A server with much less to do comes before them if it stands in for them, and suspects come last.
func (r *Reader) rank(loc *wire.ChunkLoc, part uint32) []*servers.Server {
	return r.rankBy(loc, part, 4*blockSize)
}

// rankRun is rank for a stream. It stays on a replica for a run, and its own blocks are no reason to change.
// SSDs have no cache to agree on, and take shorter turns.
func (r *Reader) rankRun(loc *wire.ChunkLoc, s *Stream, off uint32) []*servers.Server {
	if s != nil && s.hdd.Load() {
		return r.rankBy(loc, turnOf(loc.Index, off), 4*runShort)
	}
	return r.rankBy(loc, off/runShort, 4*runShort)
}

// rankFor is rankRun for the bytes at off of a stream, and rank if s is nil.
func (r *Reader) rankFor(loc *wire.ChunkLoc, s *Stream, off uint32) []*servers.Server {
	switch {
	case s != nil:
		return r.rankRun(loc, s, off)
	case r.onHardDisk(loc):
		return r.rank(loc, turnOf(loc.Index, off))
	}
	return r.rank(loc, off/blockSize)
}

// onHardDisk guesses whether one of the nearest replicas is on a hard disk, from the last answers of their servers.
func (r *Reader) onHardDisk(loc *wire.ChunkLoc) bool {
	nearest := nextDistance(loc, -1)
	for i, at := range loc.Replicas {
		if distance(loc, i) == nearest && r.cfg.Servers.Get(at).Rotational.Load() {
			return true
		}
	}
	return false
}

// rankBy is rank where much is so many bytes.
func (r *Reader) rankBy(loc *wire.ChunkLoc, part uint32, much int64) []*servers.Server {
	k := len(loc.Replicas)
	order, near, nearest := make([]*servers.Server, 0, k), 0, nextDistance(loc, -1)
	for d := nearest; len(order) < k; d = nextDistance(loc, d) {
		if order = r.appendAt(order, loc, d, part); standsIn(d, nearest) {
			near = len(order)
		}
	}
	best := 0
	for i, v := range order[:near] {
		if v.Load()+much < order[best].Load() {
			best = i
		}
	}
	order[0], order[best] = order[best], order[0]
	for i, well := 0, 0; i < k; i++ {
		if !order[i].Suspect() {
			order[well], order[i] = order[i], order[well]
			well++
		}
	}
	return order
}

// nextDistance is the least distance of a replica that is greater than d.
func nextDistance(loc *wire.ChunkLoc, d int) int {
	next := math.MaxInt
	for i := range loc.Replicas {
		if its := distance(loc, i); its > d {
			next = min(next, its)
		}
	}
	return next
}

// appendAt appends the replicas at a distance, beginning with the one whose turn it is for a part of the chunk.
func (r *Reader) appendAt(order []*servers.Server, loc *wire.ChunkLoc, d int, part uint32) []*servers.Server {
	group := make([]int, 0, 16)
	for i := range loc.Replicas {
		if distance(loc, i) == d {
			group = append(group, i)
		}
	}
	slices.SortFunc(group, func(a, b int) int { return byAffinity(loc.Chunk, loc.Replicas[a], loc.Replicas[b]) })
	for i := range group {
		order = append(order, r.cfg.Servers.Get(loc.Replicas[group[(int(part)+i)%len(group)]]))
	}
	return order
}
