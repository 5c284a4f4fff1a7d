package history

import (
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/past"
	"github.com/varvefs/varve/wire"
)

// Sample is what a master knows in one second. Nothing that it points to may change later.
type Sample struct {
	Now     time.Time
	Leads   bool
	Masters []string // where the others serve tools; of a master that does not lead, only the leader
	Cluster Cluster
	Servers []Server // those that are connected
}

// Cluster is what the leader knows of the whole cluster.
type Cluster struct {
	Complete bool // else chunkservers are still reporting their chunks: the sums would look like a loss

	Reads, Changes, Operations float64 // per second; operations are the calls of programs on all mounts
	Trash, Inodes, Chunks      float64
	Under, Missing, Copying    float64
	Mounts, Chunkservers       float64
	Busy, Memory               float64 // of the master
}

// Server is a chunkserver with its last reports.
type Server struct {
	ID   chunk.Server
	Beat wire.Beat
	Load *wire.DiskLoad // nil: none that is younger than LoadValid
}

// LoadValid is how long a chunkserver's report of the work of its disks counts: one comes every ten seconds.
const LoadValid = 15 * time.Second

// things converts a sample to the rows of package past.
func (m *Sample) things() []past.Thing {
	list := make([]past.Thing, 1, 1+8*len(m.Servers))
	var read, written, used, free, total float64
	for i := range m.Servers {
		s := &m.Servers[i]
		b, id := &s.Beat, s.ID.String()
		var serverUsed, serverTotal float64
		for k := range b.Disks {
			d := &b.Disks[k]
			values := append([]float64{float64(d.Used), float64(d.Total)}, workOf(s.Load, d.ID)...)
			list = append(list, past.Thing{Class: past.Disk, Name: id + "/" + d.Path, Values: values})
			if !d.Failed {
				serverUsed += float64(d.Used)
				serverTotal += float64(d.Total)
				free += float64(d.Free)
			}
		}
		list = append(list, past.Thing{Class: past.Server, Name: id, Values: []float64{
			float64(b.ReadBytes), float64(b.WriteBytes), float64(b.ReadOps), float64(b.WriteOps),
			serverUsed, serverTotal, float64(b.Queue), float64(b.Errors),
		}})
		read, written = read+float64(b.ReadBytes), written+float64(b.WriteBytes)
		used, total = used+serverUsed, total+serverTotal
	}
	c := m.Cluster
	if !c.Complete {
		no := past.Unknown()
		used, free, total, c.Under, c.Missing, c.Copying, c.Chunkservers = no, no, no, no, no, no, no
	}
	list[0] = past.Thing{Class: past.Cluster, Values: []float64{
		read, written, c.Reads, c.Changes, used, free, total, c.Trash, c.Inodes, c.Chunks,
		c.Under, c.Missing, c.Copying, c.Mounts, c.Chunkservers, c.Busy, c.Memory, c.Operations,
	}}
	return list
}

// workOf gives the rates and latencies of a disk, in the order of package past, where they follow its size;
// none: they are not known.
func workOf(load *wire.DiskLoad, disk uint64) []float64 {
	if load == nil || load.Nanos == 0 {
		return nil
	}
	i := slices.IndexFunc(load.Disks, func(d wire.DiskCalls) bool { return d.ID == disk })
	if i < 0 {
		return nil
	}
	d, seconds := &load.Disks[i], time.Duration(load.Nanos).Seconds()
	each := func(c *wire.Calls) float64 { // took so long; none: no number
		return time.Duration(c.Nanos).Seconds() / float64(c.Count)
	}
	return []float64{
		float64(d.Reads.Bytes) / seconds, float64(d.Writes.Bytes) / seconds,
		float64(d.Reads.Count) / seconds, float64(d.Writes.Count) / seconds, float64(d.Syncs.Count) / seconds,
		each(&d.Reads), each(&d.Writes), each(&d.Syncs),
	}
}
